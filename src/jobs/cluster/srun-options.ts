// Reads and edits lists of command-line options for Slurm's `srun`.
/**
 * Login variables that srun reads as options. They become real options, so one list has all that a
 * job asks for.
 */
const OPTION_BY_VARIABLE = {
  SLURM_PARTITION: '--partition',
  SLURM_CLUSTERS: '--clusters',
  SLURM_RESERVATION: '--reservation',
  SLURM_CONSTRAINT: '--constraint',
  SLURM_GRES: '--gres',
  SLURM_TIMELIMIT: '--time',
  SLURM_WCKEY: '--wckey',
};

/**
 * Puts the options from login variables before those of the settings, so that the settings override
 * them.
 */
export const withLoginOptions = (
  login: Readonly<Record<string, string>>,
  options: readonly string[],
): string[] => [
  ...Object.entries(OPTION_BY_VARIABLE).flatMap(([name, option]) =>
    login[name] ? `${option}=${login[name]}` : [],
  ),
  ...options,
];

/**
 * The value of the last option of srun that has one of these names, as in `--partition=a`, `-p a`
 * or `-pa`.
 * @param short for an option without a short name, the default only repeats the long one
 */
export function optionIn(
  options: readonly string[],
  long: string,
  short = `${long}=`,
): string | null {
  const values = options.flatMap((word, at) => {
    if (word === long || word === short) return options[at + 1] ?? [];
    if (word.startsWith(`${long}=`)) return word.slice(long.length + 1);
    return word.startsWith(short) ? word.slice(short.length) : [];
  });
  return values.at(-1) ?? null;
}

/** Leaves out the options with these long names, and their values. */
export const withoutOptions = (options: readonly string[], names: readonly string[]): string[] =>
  options.filter((word, at) => {
    const isUnwantedOption = names.includes(word.split('=')[0] ?? '');
    const isValueOfUnwanted = names.includes(options[at - 1] ?? '');
    return !isUnwantedOption && !isValueOfUnwanted;
  });
