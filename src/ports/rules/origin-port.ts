import type { JobSpec } from '../../protocol/jobs/job-spec.ts';
import { cliCommand, PORT_MAX } from '../../util/index.ts';

const PORTS_TRIED_MAX = 100;
const ROOT_PORT_MAX = 1023;
/**
 * Ports up to ROOT_PORT_MAX belong to this machine's services. The search begins this much higher:
 * 80 becomes 8080.
 */
const ROOT_PORT_SHIFT = 8000;

/** A port of a job on another node. */
interface WantedPort {
  readonly there: number;
  /** Set if the user has asked for it by `ports open`, maybe with the port to open here. */
  readonly forward: JobSpec['forward'];
}

/**
 * The ports to try here, in order: the same one, and else the next ones.
 * @param listeningThere all ports of the job there, whose own numbers are kept free for them
 */
export function portsToTry(
  { there, forward }: WantedPort,
  listeningThere: readonly number[],
): number[] {
  if (forward?.port !== undefined) return [forward.port];

  const isOfRoot = there <= ROOT_PORT_MAX;
  const first = isOfRoot ? there + ROOT_PORT_SHIFT : there + 1;
  const following = Array.from({ length: PORTS_TRIED_MAX }, (_, index) => first + index);
  const substitutes = following.filter(
    (port) => port <= PORT_MAX && !listeningThere.includes(port),
  );
  return isOfRoot && forward === undefined ? substitutes : [there, ...substitutes];
}

/** @param here the port that was opened; null if none was free */
export function portNotice(wanted: WantedPort, here: number | null, node: string): string {
  if (here === null) return `port ${wanted.there} of ${node} is not open here: ${whyNone(wanted)}`;

  const otherPort = here === wanted.there ? '' : `, port ${wanted.there}${whyAnother(wanted)}`;
  const remedy = `\`${cliCommand(`ports close ${here}`)}\` frees it`;
  return `localhost:${here} leads to ${node}${otherPort}; ${remedy}`;
}

const whyNone = ({ forward }: WantedPort): string =>
  forward?.port === undefined
    ? `none of ${PORTS_TRIED_MAX} ports is free`
    : takenText(forward.port);

/** '' if the user has chosen the port. */
function whyAnother({ there, forward }: WantedPort): string {
  if (forward?.port !== undefined) return '';
  if (there <= ROOT_PORT_MAX && forward === undefined)
    return `, since no port below ${ROOT_PORT_MAX + 1} is taken unasked`;
  return `, since ${takenText(there)}`;
}

const takenText = (port: number): string =>
  `${port} is taken here${port > ROOT_PORT_MAX ? '' : ', or only for root'}`;
