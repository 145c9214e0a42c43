// The releases before 1.0.0, and what `status`, `doctor` and `upgrade` say of a node that is older
// than this one.
import { cliCommand } from './meshwork-command.ts';
import { isOlderVersion, VERSION } from './version.ts';

/**
 * These all report version 0.1.0, so only the protocol tells them apart. Each also lacks what later
 * ones lack.
 */
const EARLIER_RELEASES = [
  { protocol: 1, commit: '7c0b640', lacks: '`drain`, ignored files' },
  { protocol: 2, commit: 'c745746f', lacks: 'merged edits, `--live`, ports, `attach`' },
  {
    protocol: 3,
    commit: '4b0980ad',
    lacks: '`--lock`, renames, shells that outlast a lost link, `upgrade`',
  },
];

export const INSTALL_LINE = `npm install -g --prefix ~/.local ./meshwork-${VERSION}.tgz && meshwork restart`;

/** The name of the release whose newest protocol this is; null from 1.0.0 on. */
export function earlierRelease(protocol: number | null | undefined): string | null {
  const release = EARLIER_RELEASES.find((one) => one.protocol === protocol);
  return release === undefined
    ? null
    : `0.1.0 (commit ${release.commit}, protocol ${release.protocol})`;
}

interface LinkedNode {
  readonly name: string;
  readonly version: string | null;
  readonly protocol?: number | null;
  readonly is_cluster?: true;
}

/**
 * Null unless the node is older than this one. `found` follows its name, and `remedy` is the
 * command in `advice`.
 */
export function olderNodeReport(
  node: LinkedNode,
): Record<'found' | 'advice' | 'remedy', string> | null {
  const { name, version, protocol } = node;
  const byHand = {
    advice: `Install ${VERSION} there and run \`meshwork restart\``,
    remedy: `on ${name}: meshwork restart`,
  };
  const release = earlierRelease(protocol);
  if (release !== null) {
    const lacks = EARLIER_RELEASES.filter((one) => one.protocol >= (protocol ?? 0)).map(
      (one) => one.lacks,
    );
    return { found: `has the older version ${release}, and lacks ${lacks.join(', ')}`, ...byHand };
  }
  if (version === null || !isOlderVersion(version, VERSION)) return null;

  const found = `has the older version ${version}`;
  // A cluster refuses upgrades by default.
  if (node.is_cluster === true) return { found, ...byHand };
  const remedy = cliCommand(`upgrade ${name}`);
  return { found, advice: `An admin brings it ${VERSION} by \`${remedy}\``, remedy };
}
