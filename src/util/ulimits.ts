// Carries the resource limits (`ulimit`) of the submitter's shell over to a command that runs on
// another node.
import { KIB, MIB } from './units.ts';

/** Stands for no limit, since JSON has no infinity. */
export const UNLIMITED = Number.MAX_SAFE_INTEGER;
/** The unit of file sizes in `ulimit` of sh(1), in bytes. */
const BLOCK = 512;
/**
 * Shell code that sets `mw_block` to that unit. Bash uses 1,024, except in POSIX mode from version
 * 4 (macOS: 3.2).
 */
const BLOCK_OF_SHELL = `case \${BASH_VERSION-}:\${SHELLOPTS-} in :* | [!3]*:posix*) mw_block=${BLOCK};; *) mw_block=${KIB};; esac; `;
const MAC_STACK_BYTES = 8176 * KIB;

interface LimitKind {
  /** The limit's name in /proc/PID/limits. */
  readonly name: string;
  /** The beginning of the limit's key in the diagnostic report of Node.js. */
  readonly reported: string;
  /** The unit in which `ulimit` of sh(1) counts: a number of bytes, or 1 for seconds and counts. */
  readonly unit: number;
  /** The default soft limits of systems; null if each machine has its own number. */
  readonly usual: readonly number[] | null;
}

/** The limits of getrlimit(2) that go along with a command, by their option of bash's `ulimit`. */
export const ULIMITS: Readonly<Record<string, LimitKind>> = {
  c: { name: 'core file size', reported: 'core_file_size', unit: BLOCK, usual: [0, UNLIMITED] },
  f: { name: 'file size', reported: 'file_size', unit: BLOCK, usual: [UNLIMITED] },
  l: { name: 'locked memory', reported: 'max_locked_memory', unit: KIB, usual: null },
  m: { name: 'resident set', reported: 'max_memory_size', unit: KIB, usual: [UNLIMITED] },
  s: { name: 'stack size', reported: 'stack_size', unit: KIB, usual: [8 * MIB, MAC_STACK_BYTES] },
  t: { name: 'cpu time', reported: 'cpu_time', unit: 1, usual: [UNLIMITED] },
  u: { name: 'processes', reported: 'max_user_processes', unit: 1, usual: null },
  d: { name: 'data size', reported: 'data_seg_size', unit: KIB, usual: [UNLIMITED] },
  v: { name: 'address space', reported: 'virtual_memory', unit: KIB, usual: [UNLIMITED] },
  // This comes last, because a shell needs descriptors above 9 for its redirections.
  n: { name: 'open files', reported: 'open_files', unit: 1, usual: null },
};

export type Limits = Readonly<Record<string, { readonly soft: number; readonly hard: number }>>;
/** Without `hard`, a command keeps the hard limit of the node that runs it. */
export type CarriedLimits = Record<string, { soft: number; hard?: number | undefined }>;

/**
 * Picks from this process's limits (`own`) those that the user has set, as opposed to the machine's
 * defaults.
 * @param parent the parent's limits. They have the soft limit of open files, which Node.js has
 *   raised in `own`
 * @param session the limits with which the session began. If null, a limit counts as set if soft
 *   and hard are equal
 */
export function limitsToCarry(
  own: Limits,
  parent: Limits | null,
  session: Limits | null,
): CarriedLimits {
  const carried: CarriedLimits = {};
  for (const [option, { soft: ownSoft, hard }] of Object.entries(own)) {
    const isOpenFiles = option === 'n';
    const soft = isOpenFiles && parent?.['n']?.hard === hard ? parent['n'].soft : ownSoft;
    const ofSession = session?.[option];
    const isHardSet =
      ofSession === undefined ? soft === hard && hard !== UNLIMITED : hard !== ofSession.hard;
    // Programs such as npm raise the limit of open files as far as they can, as the runner does. No
    // user chose that.
    const isRaised = isOpenFiles && soft === hard;
    const isSoftSet = ofSession !== undefined && soft !== ofSession.soft && !isRaised;
    const isUnusual = ULIMITS[option]?.usual?.includes(soft) === false;
    if (isHardSet) carried[option] = { soft, hard };
    else if (isSoftSet || isUnusual) carried[option] = { soft };
  }
  return carried;
}

/**
 * Fits a command's limits under the hard limits of the node that runs it. `lines` for sh(1) set
 * those that differ from the node's. `unmet` has a text for each that the node can't give, to be
 * shown after the node's name.
 */
export function fitLimits(
  wanted: Readonly<CarriedLimits>,
  node: Limits,
): Record<'lines' | 'unmet', string[]> {
  const lines: string[] = [];
  const unmet: string[] = [];
  for (const [option, { name, unit }] of Object.entries(ULIMITS)) {
    const limit = wanted[option];
    const ofNode = node[option];
    if (limit === undefined || ofNode === undefined) continue;
    const inUnits = (amount: number, per = unit): string =>
      amount >= UNLIMITED ? 'unlimited' : String(Math.floor(amount / per));
    // People know the numbers of bash, whose blocks are twice as large as those of sh.
    const forPeople = (amount: number): string => inUnits(amount, unit === BLOCK ? KIB : unit);
    const hard = Math.min(limit.hard ?? UNLIMITED, ofNode.hard);
    const soft = Math.min(limit.soft, hard);
    if (soft < limit.soft) {
      unmet.push(
        `could not give the command \`ulimit -${option} ${forPeople(limit.soft)}\` (${name}): it got ${forPeople(soft)}, the hard limit there`,
      );
    }
    if (soft === ofNode.soft && hard === ofNode.hard) continue;
    const forShell = (amount: number): string =>
      unit === BLOCK && amount < UNLIMITED ? `$((${amount} / mw_block))` : inUnits(amount);
    const setBy = (flag: string): string =>
      hard === ofNode.hard
        ? `ulimit -S -${flag} ${forShell(soft)}`
        : `ulimit -${flag} ${forShell(hard)}${thenSoft(flag)}`;
    const thenSoft = (flag: string): string =>
      soft === hard ? '' : ` && ulimit -S -${flag} ${forShell(soft)}`;
    // In dash the option for processes is -p.
    const setLimit =
      option === 'u' ? `{ ${setBy('u')}; } 2>/dev/null || { ${setBy('p')}; }` : setBy(option);
    lines.push(
      `${unit === BLOCK ? BLOCK_OF_SHELL : ''}${setLimit} || echo 'meshwork: the command runs without your ulimit -${option} ${forPeople(soft)}' >&2`,
    );
  }
  return { lines, unmet };
}
