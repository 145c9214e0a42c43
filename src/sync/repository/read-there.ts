// Finds out what has become of a repository in the tree since the last round: it may be as agreed,
// changed, replaced by another one, or new. One that has lost objects is repaired first.
import { cliCommand } from '../../util/index.ts';
import { listNames } from '../files/byte-files.ts';
import { deltaOf, type GitState, isEmpty, NO_STATE } from '../rules/git-state.ts';
import type { ExchangeContext, ScannedRepository } from './exchange-context.ts';
import { GitFailure } from './failure.ts';
import { shownGit } from './git-shelf.ts';
import type { NodeReading, NodeSnapshot } from './node-repository.ts';
import type { Snapshot } from './repository.ts';
import { DAMAGED } from './state-reader.ts';

interface Finding {
  /**
   * How the repository there relates to the agreed one. `changed` says only that its fingerprint is
   * not the agreed one, and `new` that nothing was agreed.
   */
  readonly kind: 'as agreed' | 'changed' | 'replaced' | 'new';
  readonly there: NodeReading;
  /** The state from which its changes count. It is empty for a new or replaced repository. */
  readonly agreed: GitState;
}

/** Reads the repository there. The node is not asked for a state whose fingerprint is as agreed. */
export async function readThere(context: ExchangeContext): Promise<Finding> {
  const { scanned, node, mode } = context;
  if (needsRepair(scanned)) await repairThere(context);

  const lastAgreed = agreedSnapshot(context);
  const isAsAgreed =
    lastAgreed !== null &&
    lastAgreed.fingerprint !== '' &&
    lastAgreed.fingerprint === fingerprintThere(scanned);
  if (isAsAgreed)
    return {
      kind: 'as agreed',
      there: { ...lastAgreed, isLinked: false, refused: [] },
      agreed: lastAgreed.state,
    };

  const there = await node.read(lastAgreed, { acceptsAll: mode === 'overwrite' });
  if (lastAgreed === null) return { kind: 'new', there, agreed: NO_STATE };
  if (lastAgreed.identity !== there.identity || lastAgreed.format !== there.format)
    return { kind: 'replaced', there, agreed: NO_STATE };
  return { kind: 'changed', there, agreed: lastAgreed.state };
}

/** The fingerprint that the scan found there, as it is after a repair if one is needed. */
export function fingerprintThere(scanned: ScannedRepository): string | undefined {
  const mark = scanned.there?.mark;
  return needsRepair(scanned) ? mark?.slice(DAMAGED.length) : mark;
}

/** Whether the repository there has nothing that would have to come home. */
export function hasNothingNew({ there, agreed }: Finding, here: Snapshot | null): boolean {
  if (agreed.size > 0) return deltaOf(agreed, there.state).length === 0;
  // Even an empty repository is news if there is none here.
  return here !== null && isEmpty(there.state);
}

/** Whether a job has cloned anew into the folder of a clone that exists here. */
export function wasClonedAnew(
  { folder, isClone, repositories }: ExchangeContext,
  { kind }: Finding,
): boolean {
  if (!isClone) return false;
  if (kind === 'replaced') return true;
  // If an earlier command deleted the clone, only its `.git` is left here.
  return kind === 'new' && listNames(repositories.get(folder).workTree).length === 1;
}

function agreedSnapshot({ folder, agreed }: ExchangeContext): NodeSnapshot | null {
  const agreement = agreed.all.get(folder);
  if (agreement === undefined) return null;
  const { there, identity, format } = agreement;
  return { fingerprint: there ?? '', identity, format, state: agreed.stateOf(folder) };
}

/** Only a repository that exists here, too, can get its lost objects again. */
function needsRepair({ here, there }: ScannedRepository): boolean {
  return here !== undefined && there?.mark.startsWith(DAMAGED) === true;
}

/**
 * Sends all objects again. Nothing is removed, since the repository there may have commits that are
 * not here yet.
 */
async function repairThere(context: ExchangeContext): Promise<void> {
  const { folder, repositories, node, nodeName, notify } = context;
  await node.sendAllObjects(repositories.get(folder));

  const { fingerprint } = await node.read(null, { acceptsAll: true });
  if (fingerprint.startsWith(DAMAGED)) {
    const remedy = cliCommand(`run --on ${nodeName} -- rm -rf .git`);
    throw new GitFailure(
      `the commit of its HEAD there is lost. After \`${remedy}\` in that repository's top folder, yours is sent anew`,
    );
  }
  notify('only informs', `${shownGit(folder)} on ${nodeName} had lost objects, and got them again`);
}
