// Tells apart the nodes of earlier releases, which know no rounds.

/** From this protocol on, a node understands `ws.gone`. */
export const FIRST_PROTOCOL_WITH_GONE = 2;
const FIRST_PROTOCOL_WITH_ROUNDS = 3;

export const isOldExecutor = ({ protocol }: { readonly protocol: number }): boolean =>
  protocol < FIRST_PROTOCOL_WITH_ROUNDS;

/**
 * The message for a job whose changes can't come home, since its node was downgraded to a release
 * without rounds.
 */
export const downgradedText = (node: string): string =>
  `${node} has gone back to an earlier release, which keeps these files but can't send them; install the newest meshwork there first`;
