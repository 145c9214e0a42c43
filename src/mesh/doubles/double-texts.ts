import type { DoubleFinding } from '../../protocol/doctor.ts';
import type { Daemon } from '../../protocol/mesh/doubles.ts';
import { formatHostPort } from '../../settings/config-schema.ts';
import { cliCommand, escapeControls } from '../../util/index.ts';
import { type DoubledNode, isSameRun, isUntold } from '../rules/doubles/daemons.ts';

const LEAVE_WORDS = 'leave --copy';

/** These follow a node's name, as the reason why it gets no link and no job. */
export const BARRED_TEXTS = {
  'self is doubled': 'is kept away while the identity of this node is on two machines',
  'node is doubled':
    'is one identity on two machines, so a job might go to the wrong one (meshwork status names both)',
} as const;

/** The text of `status` and `doctor`, and the command that ends the fault. */
export function describeDoubled(doubled: DoubledNode, name: string, self: Daemon): DoubleFinding {
  const { daemons, original } = doubled;
  const copies = daemons.filter((daemon) => daemon !== original);
  const isCopyHere = copies.some((copy) => isSameRun(copy, self));
  const command = isCopyHere ? cliCommand(LEAVE_WORDS) : `meshwork ${LEAVE_WORDS}`;
  const placesOfCopies = copies.map((copy) => placeOf(copy, self)).join(' and on ');

  const subject = `${name} is one identity on ${daemons.length === 2 ? 'two' : daemons.length} machines`;
  const cure = `On the copy, \`${command}\` gives it its own identity, with which it can join again`;
  if (original === null) {
    const found = `${subject}: it runs on ${placesOfCopies}. It is not known which has the copy of MESHWORK_HOME, so neither takes or sends jobs. ${cure}`;
    return { name, found, remedy: `on the copy: ${command}` };
  }

  const takeOver = 'If the copy is to replace the original, stop both and start only the copy';
  const found = `${subject}: the original runs on ${placeOf(original, self)}, and a copy of its MESHWORK_HOME on ${placesOfCopies}. Only the original takes and sends jobs. ${cure}. ${takeOver}`;
  return {
    name,
    found,
    remedy: isCopyHere ? command : `on the copy, ${placesOfCopies}: ${command}`,
  };
}

/** Two machines may have one host name, and two homes one machine. So all three are named. */
function placeOf(daemon: Daemon, self: Daemon): string {
  const { host, path, addresses } = daemon;
  if (isUntold(daemon)) return `${host} (which does not describe itself)`;

  const details = [
    ...(isSameRun(daemon, self) ? ['here'] : []),
    ...addresses.slice(0, 1).map(formatHostPort),
    path,
  ];
  return escapeControls(`${host} (${details.join(', ')})`);
}
