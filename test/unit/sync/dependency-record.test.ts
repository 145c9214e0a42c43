// The tree's record of who has made its dependencies, in the cases that are dear to play in rounds.
import { mkdirSync, readdirSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { FolderEndpoint } from '../../../src/sync/endpoint/folder-endpoint.ts';
import { NOTE } from '../../../src/sync/executor/prepare-stamps.ts';
import { scannerThere } from '../../../src/sync/scan/scanners.ts';
import { AgreedRecord } from '../../../src/sync/trees/agreed-record.ts';
import {
  ALWAYS_WALKED_PATHS_MAX,
  DependencyRecord,
} from '../../../src/sync/trees/dependency-record.ts';
import { copyBesideTree } from '../../../src/sync/trees/replaced-dependencies.ts';
import { TreeDependencies } from '../../../src/sync/trees/tree-dependencies.ts';
import { Tree } from '../../../src/sync/trees/tree.ts';
import type { NodeId } from '../../../src/util/ids.ts';
import { thorough } from '../../fixtures/soak.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();
const FOLDERS = ['node_modules'];
const RESULT = 'node_modules/result';
const SINCE_EVER_MS = 0;

function treeWithPackage(): Tree {
  const key = { origin: 'o' as NodeId, project: 'p', name: '1' };
  const tree = new Tree(temporaryFolder(), key, {
    folder: 'p',
    usedMs: 0,
    bytes: 0,
    measuredMs: 0,
  });
  tree.save();
  mkdirSync(tree.root, { recursive: true });
  writeTree(tree.root, { 'node_modules/dep/index.js': '' });
  return tree;
}

describe.runIf(thorough)('an install that is too large to be walked after each command', () => {
  it.each([
    { when: 'while its command still ran', isRunning: true },
    { when: 'just before the end of its own command', isRunning: false },
  ])(
    'a file that a command wrote into a large install is reported although an earlier review saw it $when',
    async (row) => {
      const tree = treeWithPackage();
      for (let number = 0; number < ALWAYS_WALKED_PATHS_MAX; number++)
        writeFileSync(join(tree.root, `node_modules/dep/${number}`), '');
      const record = new DependencyRecord(tree);
      await record.noteInstall(FOLDERS, { maker: 'installer', inputs: [] });

      const changesGoHome = true;
      if (row.isRunning) tree.begin('job.1', '', changesGoHome);
      writeTree(tree.root, { [RESULT]: 'only' });
      await record.reviewAfterCommands(FOLDERS, SINCE_EVER_MS);
      tree.release('job.1');

      const written = await record.reviewAfterCommands(FOLDERS, SINCE_EVER_MS);
      expect(written).toMatchObject([{ path: RESULT }]);
    },
  );
});

describe('an install of release 1.1.0, which listed no files', () => {
  function treeOfEarlierRelease(): Tree {
    const tree = treeWithPackage();
    const step = { key: 'key', stamp: 'stamp', tree: tree.root, made: FOLDERS };
    tree.writeNote(NOTE, JSON.stringify({ v: 1, begun: null, entries: [step] }));
    return tree;
  }

  function writeResult({ root }: Tree, time: Date): void {
    writeTree(root, { [RESULT]: 'only' });
    utimesSync(join(root, RESULT), time, time);
  }

  it('an old file that a command moves into an install of 1.1.0 is not taken for installed', async () => {
    const tree = treeOfEarlierRelease();
    const record = new DependencyRecord(tree);
    expect(await record.reviewAfterCommands(FOLDERS, SINCE_EVER_MS)).toEqual([]);

    writeResult(tree, new Date('2020-01-01'));
    expect(await record.reviewBeforeInstall(FOLDERS)).toMatchObject([{ path: RESULT }]);
  });

  it('a file that is newer than an install of 1.1.0 stays when that install is removed as remakeable', async () => {
    const tree = treeOfEarlierRelease();
    const { root, meta } = tree;
    writeResult(tree, new Date(Date.now() + 1000));
    const agreed = new AgreedRecord(meta);
    agreed.apply({ from: null, to: 'first', files: [], fetched: [], remakeable: FOLDERS });

    const memory = scannerThere({ root, hashFile: join(meta, 'look') });
    const endpoint = new FolderEndpoint({
      side: 'there',
      root,
      privateFolder: meta,
      scanCache: memory,
      owner: null,
      isQuiet: () => true,
    });
    const unlisted = { scanned: () => new Map(), isInOriginsList: () => false };
    await new TreeDependencies({ tree, owner: null, endpoint, agreed, ...unlisted }).remove(
      FOLDERS,
    );
    expect(readdirSync(join(root, 'node_modules'))).toEqual(['result']);
  });
});

it('copies for an install are taken back if one of them fails', async () => {
  const tree = treeWithPackage();
  const files = await new DependencyRecord(tree).reviewBeforeInstall(FOLDERS);
  const withSamePathTwice = [...files, ...files];

  await expect(copyBesideTree(tree, null, withSamePathTwice)).rejects.toThrow('EEXIST');
  expect(readdirSync(tree.parentFolder)).toEqual(['p']);
});
