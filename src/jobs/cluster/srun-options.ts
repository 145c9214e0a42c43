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
