// Tells apart the nodes of earlier releases, which know no rounds.
import { hasFeature } from '../../protocol/features.ts';

export const isOldExecutor = ({ protocol }: { readonly protocol: number }): boolean =>
  !hasFeature(protocol, 'rounds');

/**
 * The message for a job whose changes can't come home, since its node was downgraded to a release
 * without rounds.
 */
export const downgradedText = (node: string): string =>
  `${node} has gone back to an earlier release, which keeps these files but can't send them; install the newest meshwork there first`;
