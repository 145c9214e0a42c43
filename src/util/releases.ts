// The releases before 1.0.0, and what `status`, `doctor` and `upgrade` say of a node that is older
// than this one.
import { VERSION } from './version.ts';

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
