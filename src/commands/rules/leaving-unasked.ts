// Shims, hooks, `--auto` and `cluster_bash` send a command away on evidence alone: its tools are
// known, or it has passed here after long work. A command that acts on this machine, such as a
// migration, mostly waits, and so never earns that.
import { LONG_WORK_S } from '../../protocol/limits.ts';
import { cliCommand } from '../../util/index.ts';
import type { Evidence } from './classes/evidence.ts';
import type { ReasonToStay } from './reasons-to-stay.ts';

const NOT_YET = `has not yet passed here after ${LONG_WORK_S} s of computing`;
const NEVER = 'no run of this line can show that it computes and passes';

interface Circumstances {
  /** Null if no run of the line can tell. */
  readonly worksLong: boolean | null;
  readonly isOverloaded: boolean;
  /** False if this machine has no slots, or lacks the programs that need the evidence. */
  readonly canRunHere: boolean;
}

/** Null if the evidence lets the command leave now. */
export function whyEvidenceIsLacking(
  evidence: Evidence,
  { worksLong, isOverloaded, canRunHere }: Circumstances,
): ReasonToStay | null {
  if (evidence.kind === 'known') return null;
  // No evidence can ever come, and the command has no state here that a run elsewhere would miss.
  if (!canRunHere && evidence.kind !== 'acts') return null;

  const remedy = `\`${cliCommand('run')}\`, or [classes] heavy in config.toml, lets it go now`;
  const stay = (kind: ReasonToStay['kind'], why: string): ReasonToStay => ({
    kind,
    text: `\`${evidence.what}\` ${why} (${remedy})`,
  });
  const unproven = worksLong === null ? NEVER : NOT_YET;
  switch (evidence.kind) {
    case 'acts':
      return stay('acting program', 'has a word that says that it acts on this machine');
    case 'name': {
      if (worksLong === true) return null;
      const runs =
        evidence.unknown === undefined ? '' : `runs the unknown \`${evidence.unknown}\`, `;
      return stay('only a name', `${runs}is a check or a build only by its name, and ${unproven}`);
    }
    case 'none': {
      if (worksLong === true && isOverloaded) return null;
      const lack = worksLong === true ? 'leaves only an overloaded machine' : unproven;
      return stay('unknown program', `is not known to be a check or a build, and ${lack}`);
    }
  }
}
