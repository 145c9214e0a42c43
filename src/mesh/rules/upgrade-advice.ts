import { PROTOCOL, PROTOCOLS } from '../../protocol/version.ts';
import { cliCommand, isOlderVersion, quoteWord, VERSION } from '../../util/index.ts';

export interface VersionedNode {
  readonly name: string;
  /** Only this node's MESHWORK_HOME is known, which a command may have to name. */
  readonly isSelf: boolean;
  /** Null if no record of the node has arrived. */
  readonly version: string | null;
  /** Null if the node has not been heard since this one started. */
  readonly protocol: number | null;
  readonly isAdmin: boolean;
  /** A node that offers a cluster refuses upgrades by default. */
  readonly isCluster: boolean;
}

export interface UpgradeAdvice {
  readonly isReaderOlder: boolean;
  /** A phrase to follow the name of the node that the reader is not at. */
  readonly text: string;
  /** The command in it, with the node to type it on unless that is the reader's. */
  readonly remedy: string;
}

interface Step {
  /** What has to be done there first; '' if nothing. */
  readonly before: string;
  readonly words: string;
  readonly at: VersionedNode;
}

/**
 * @param reader the node whose user reads the advice
 * @param members all members, among which an admin is looked for
 */
export function upgradeAdvice(
  reader: VersionedNode,
  other: VersionedNode,
  members: readonly VersionedNode[],
): UpgradeAdvice {
  const isReaderOlder = isOlder(reader, other);
  const [older, newer] = isReaderOlder ? [reader, other] : [other, reader];
  const { before, words, at } = stepFor(older, newer, [reader, ...members]);

  const command = at === reader && reader.isSelf ? cliCommand(words) : `meshwork ${words}`;
  const place = at === reader ? 'here' : `on ${at.name}`;
  const run = `run \`${command}\``;
  const there = at === reader ? '' : ' there';
  const action = before === '' ? `${run} ${place}` : `${before} ${place}, and ${run}${there}`;
  const found = isReaderOlder
    ? `has the newer ${releaseOf(other)}, so this node needs an upgrade`
    : `has the older ${releaseOf(other)}, and needs an upgrade`;
  const isApart = protocolOf(reader) !== protocolOf(other);
  // npm does not replace the launcher that `add` has written.
  const afterAdd = isTooOldForLink(older)
    ? `. If \`add\` has installed it, run \`meshwork add USER@${older.name}\` on an admin instead`
    : '';
  return {
    isReaderOlder,
    text: `${found}${isApart ? ' before the two can run commands together' : ''}: ${action}${afterAdd}`,
    remedy: at === reader ? command : `on ${at.name}: ${command}`,
  };
}

function stepFor(
  older: VersionedNode,
  newer: VersionedNode,
  members: readonly VersionedNode[],
): Step {
  const install = `install meshwork ${newer.version ?? VERSION}`;
  const admins = members.filter(({ isAdmin }) => isAdmin);
  const upgradedAdmin = admins.find((admin) => admin.protocol !== null && !isOlder(admin, newer));
  const name = quoteWord(older.name);

  if (isTooOldForLink(older)) return { before: install, words: 'restart', at: older };
  if (upgradedAdmin !== undefined && !older.isCluster)
    return { before: '', words: `upgrade ${name}`, at: upgradedAdmin };
  // An admin passes the package on to the others. Any other node only restarts.
  return { before: install, words: older.isAdmin ? 'upgrade' : 'restart', at: older };
}

const isTooOldForLink = (node: VersionedNode): boolean => protocolOf(node) < PROTOCOLS.oldest;

const protocolOf = ({ protocol }: VersionedNode): number => protocol ?? PROTOCOL;

export const isOlder = (one: VersionedNode, other: VersionedNode): boolean =>
  protocolOf(one) === protocolOf(other)
    ? isOlderVersion(one.version ?? VERSION, other.version ?? VERSION)
    : protocolOf(one) < protocolOf(other);

const releaseOf = (node: VersionedNode): string =>
  node.version === null ? `protocol ${protocolOf(node)}` : `version ${node.version}`;
