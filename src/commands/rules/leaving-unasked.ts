// Shims, hooks, `--auto` and `cluster_bash` send a command away on evidence alone: its tools are
// known, or it has passed here after long work. A command that acts on this machine, such as a
// migration, mostly waits, and so never earns that.
import type { JobSpec } from '../../protocol/jobs/job-spec.ts';
import { cliCommand } from '../../util/index.ts';
import type { Evidence } from './classes/evidence.ts';
import type { ReasonToStay } from './reasons-to-stay.ts';

type Asker = Pick<JobSpec, 'from_mcp'>;

/**
 * A named node runs the command despite other reasons to stay, for which nobody has looked yet. So
 * people are not told to name one, and models are told of the usual reason.
 */
const wayToSend = ({ from_mcp: isModel }: Asker): string =>
  isModel
    ? 'offload_to (secrets such as .env may be missing there)'
    : `plain \`${cliCommand('run')}\``;

const IF_HARMLESS = 'If it changes only the project, send it with';

const mightChangeText = (what: string, way: string): string =>
  `\`${what}\` might change something on this machine. ${IF_HARMLESS} ${way}`;

/** No run ever shows that a task is harmless, so a person is told of the lasting remedy. */
export const unknownTaskText = (task: string, asker: Asker): string =>
  mightChangeText(
    task,
    asker.from_mcp ? wayToSend(asker) : 'an entry under [classes] heavy in config.toml',
  );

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
        text: `${what} looks as if it changes something on this machine. ${IF_HARMLESS} ${wayToSend(asker)}`,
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
          : mightChangeText(evidence.what, wayToSend(asker));
      return { kind: 'unknown program', text };
    }
  }
}
