import { expect, it } from 'vitest';
import { TriesByHand } from '../../../../src/jobs/origin/history/tries-by-hand.ts';
import { commandIdOf } from '../../../../src/jobs/rules/history/command-key.ts';
import { type NodeId, silentLogger } from '../../../../src/util/index.ts';
import { lineSpec } from '../../../fixtures/plain-spec.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const TOWER = { node: 'tower' as NodeId, name: 'tower' };
const CHECK = lineSpec('cargo test', { cwd: '/app' });
const IN_OTHER_TREE = { ...CHECK, cwd: '/other-tree' };

/** Each directory is a work tree of one repository, and no file ever changes. */
async function afterFailure() {
  const placeOf = (root: string) => ({ id: 'app', root, prefix: '' });
  let scans = 0;
  const verdicts: string[] = [];
  const tries = new TriesByHand({
    home: { shims: folder() },
    log: silentLogger,
    history: { placeOf },
    projects: {
      scanForStamp: async () => {
        scans++;
        return 'unchanged';
      },
    },
    track: {
      idOf: ({ cwd, command }) => commandIdOf(placeOf(cwd), command),
      isRuleOn: true,
      isIfLacking: false,
      hashOfLockfiles: async () => '',
      noteWrongFailure: () => void verdicts.push('left out'),
      endTrust: () => void verdicts.push('trust ends'),
    },
  });
  await tries.onFailedThere(CHECK, TOWER, true);
  scans = 0;

  const isRepeat = async (spec = CHECK): Promise<boolean> =>
    (await tries.whyHere(spec, () => true)) !== null;
  return { tries, isRepeat, verdicts, scans: () => scans };
}

it('a check without a counted failure costs no scan', async () => {
  const { isRepeat, scans } = await afterFailure();
  await isRepeat(lineSpec('make lint', { cwd: '/app' }));
  expect(scans()).toBe(0);
});

it('the same check in another work tree is no repeat', async () => {
  expect(await (await afterFailure()).isRepeat(IN_OTHER_TREE)).toBe(false);
});

it('a pass in another work tree does not keep a repeat from running here', async () => {
  const { tries, isRepeat } = await afterFailure();
  tries.forget(IN_OTHER_TREE);
  expect(await isRepeat()).toBe(true);
});

it('a pass by --local after a failure here does not blame the node', async () => {
  const { tries, verdicts } = await afterFailure();
  for (const code of [1, 0]) {
    await tries.onBeginsHere(CHECK);
    tries.onEndedHere(CHECK, { kind: 'exited', code });
  }
  expect(verdicts).toEqual([]);
});

it('a repeat that was cancelled does not say that it has failed', async () => {
  const { tries } = await afterFailure();
  expect(tries.onEndedHere(CHECK, { kind: 'cancelled', code: null, signal: null }, '')).toEqual([]);
});

it('a line whose tries have both failed stays here while no file changes', async () => {
  const { tries } = await afterFailure();
  tries.onFailedOnBoth(CHECK);
  expect(await tries.whyUneditedStays(CHECK)).not.toBeNull();
});

it('a pass here ends the note that both tries have failed', async () => {
  const { tries } = await afterFailure();
  tries.onFailedOnBoth(CHECK);
  tries.onEndedHere(CHECK, { kind: 'exited', code: 0 });
  expect(tries.hasFailedOnBoth(CHECK)).toBe(false);
});
