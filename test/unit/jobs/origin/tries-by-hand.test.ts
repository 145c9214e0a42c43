import { expect, it } from 'vitest';
import { type Repeats, TriesByHand } from '../../../../src/jobs/origin/history/tries-by-hand.ts';
import { commandIdOf } from '../../../../src/jobs/rules/history/command-key.ts';
import { type NodeId, silentLogger } from '../../../../src/util/index.ts';
import { lineSpec } from '../../../fixtures/plain-spec.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const TOWER = { node: 'tower' as NodeId, name: 'tower' };
const CHECK = lineSpec('cargo test', { cwd: '/app' });
const IN_OTHER_TREE = { ...CHECK, cwd: '/other-tree' };
const FILTERED = { kind: 'line', line: 'cargo test | tail' } as const;

/** Each directory is a work tree of one repository, and no file ever changes. */
async function afterFailure(repeats: Repeats, isIfLacking = false) {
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
      isIfLacking,
      hashOfLockfiles: async () => '',
      noteWrongFailure: () => void verdicts.push('left out'),
      endTrust: () => void verdicts.push('trust ends'),
    },
  });
  await tries.onFailedThere(CHECK, TOWER, repeats);
  scans = 0;

  const isRepeat = async (spec = CHECK, line = spec.command): Promise<boolean> =>
    (await tries.whyHere(spec, line, () => true)) !== null;
  return { tries, isRepeat, verdicts, scans: () => scans };
}

it('a check without a counted failure costs no scan', async () => {
  const { isRepeat, scans } = await afterFailure({});
  await isRepeat(lineSpec('make lint', { cwd: '/app' }));
  expect(scans()).toBe(0);
});

it('the same check in another work tree is no repeat', async () => {
  expect(await (await afterFailure({})).isRepeat(IN_OTHER_TREE)).toBe(false);
});

it('a pass in another work tree does not keep a repeat from running here', async () => {
  const { tries, isRepeat } = await afterFailure({});
  tries.onPassedThere(IN_OTHER_TREE);
  expect(await isRepeat()).toBe(true);
});

it.each([
  { line: FILTERED, isRepeated: true },
  { line: CHECK.command, isRepeated: false },
])('if only the very same line is a repeat, that $line is one is $isRepeated', async (given) => {
  const { isRepeat } = await afterFailure({ onlyLine: FILTERED });
  expect(await isRepeat(CHECK, given.line)).toBe(given.isRepeated);
});

it('a failure that no repeat can follow does not keep the next repeat from running here', async () => {
  const { tries, isRepeat } = await afterFailure({});
  await tries.onFailedThere(CHECK, TOWER, null);
  expect(await isRepeat()).toBe(true);
});

it.each([
  { way: '--local', isIfLacking: false, verdicts: [] },
  { way: 'a repeat', isIfLacking: false, verdicts: ['trust ends'] },
  { way: 'a repeat', isIfLacking: true, verdicts: [] },
])(
  'a pass by $way after a failure here does not blame the node (if_lacking: $isIfLacking)',
  async (given) => {
    const { tries, verdicts } = await afterFailure({}, given.isIfLacking);
    const runHere = async (hasPassed: boolean): Promise<string[]> => {
      if (given.way === 'a repeat') return tries.onEndedHere(CHECK, { hasPassed }, '');
      await tries.onBeginsHere(CHECK);
      return tries.onEndedHere(CHECK, { hasPassed });
    };
    await runHere(false);
    const notices = await runHere(true);
    expect({ notices, verdicts }).toEqual({ notices: [], verdicts: given.verdicts });
  },
);
