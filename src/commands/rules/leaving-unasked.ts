// Shims, hooks, `--auto` and `cluster_bash` send a command away on evidence alone: its tools are
// known, or it has passed here after long work. A command that acts on this machine, such as a
// migration, mostly waits, and so never earns that.
import type { JobSpec } from '../../protocol/jobs/job-spec.ts';
import { cliCommand } from '../../util/index.ts';
import type { Evidence } from './classes/evidence.ts';
import type { ReasonToStay } from './reasons-to-stay.ts';

type Asker = Pick<JobSpec, 'from_mcp'>;

/** The whole command is named, since a caller behind a shim or a hook has no place for a flag. */
const wayToSend = ({ from_mcp: isModel }: Asker): string =>
  isModel ? 'offload_to' : `\`${cliCommand('run --on NODE')}\``;

export const mightChangeText = (what: string, asker: Asker): string =>
  `\`${what}\` might change something on this machine. If it does not, ${wayToSend(asker)} can run it elsewhere`;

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
  asker: Asker,
): ReasonToStay | null {
  if (evidence.kind === 'known') return null;
  // No evidence can ever come, and the command has no state here that a run elsewhere would miss.
  if (!canRunHere && evidence.kind !== 'acts') return null;

  const what = `\`${evidence.what}\``;
  const remedy = `To run it elsewhere now, use ${wayToSend(asker)}`;
  switch (evidence.kind) {
    case 'acts':
      return {
        kind: 'acting program',
        text: `${what} looks as if it changes something on this machine`,
      };
    case 'name': {
      if (worksLong === true) return null;
      const script =
        evidence.unknown === undefined ? what : `${what} (which runs \`${evidence.unknown}\`)`;
      const cause =
        worksLong === null
          ? `this line hides whether ${script} passes, so meshwork can't learn that it is safe to send`
          : `meshwork has not seen ${script} do long work and pass yet`;
      return { kind: 'only a name', text: `${cause}. ${remedy}` };
    }
    case 'none': {
      if (worksLong === true && isOverloaded) return null;
      const text =
        worksLong === true
          ? `${what} is not known to be a check or a build, and this machine is not overloaded. ${remedy}`
          : mightChangeText(evidence.what, asker);
      return { kind: 'unknown program', text };
    }
  }
}
