import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { SyncThread } from '../../../src/sync/thread/sync-thread.ts';
import { makeJobId, type NodeId } from '../../../src/util/ids.ts';
import { silentLogger } from '../../../src/util/log.ts';
import type { RoundRequest } from '../../../src/sync/thread/origin-interface.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();
const SOURCE = resolve(import.meta.dirname, '../../../src/daemon/sync-worker.ts');
const BUNDLED = mkdtempSync(join(tmpdir(), 'meshwork-worker-'));
const BUNDLE = join(BUNDLED, 'worker.mjs');

beforeAll(async () => {
  await build({
    entryPoints: [SOURCE],
    outfile: BUNDLE,
    bundle: true,
    format: 'esm',
    platform: 'node',
    logLevel: 'error',
  });
});
afterAll(() => rmSync(BUNDLED, { recursive: true, force: true }));

function started(): SyncThread {
  const folder = temporaryFolder();
  const env = { PATH: process.env['PATH'] ?? '' };
  const log = silentLogger;
  return new SyncThread({
    workerUrl: pathToFileURL(BUNDLE),
    folder,
    home: '/nowhere',
    env,
    user: null,
    quotaBytes: 1e9,
    log,
  });
}

it('the sync thread finds a project, surveys it, and fills a tree that the same thread serves meanwhile', async () => {
  const root = temporaryFolder();
  writeTree(root, { '.meshwork.toml': '', 'a/b': 'content', c: 'c' });
  const large = Buffer.alloc(5_000_000, 'large ');
  writeFileSync(join(root, 'large'), large);
  const node = 'a'.repeat(52) as NodeId;
  const job = makeJobId(1, new Uint8Array(16));
  const thread = started();
  try {
    const found = await thread.files.findProject(root, root);
    if (!found.ok || found.value === null)
      throw new Error('The folder was not taken for a project.');
    const project = found.value;
    const ship = { include: [], exclude: [], ignored: [], git: true };
    const scan = { project, ship, secrets: {}, filesMax: 1000, bytesMax: 1e9 };
    expect(
      await thread.files.survey({ scan, isBusy: false, budget: null, nodesWithTree: [] }),
    ).toMatchObject({
      value: { costsWithoutTree: { withBuilds: { bytes: 5_000_008 } } },
    });
    const opened = await thread.files.open({
      job,
      attempt: 1,
      origin: node,
      project: project.key,
      label: 'p',
      root,
      isPrivate: false,
    });
    if (!opened.ok) throw new Error(opened.error.message);
    const request: RoundRequest = {
      scan,
      node,
      nodeName: 'there',
      tree: opened.value.name,
      mayCompress: true,
      isSamePlace: true,
      kind: 'full',
      isPeriodic: false,
      isThorough: false,
      isSecondCopy: false,
      jobs: [],
      starting: [job],
      budget: null,
      prepared: [],
      foldersNewerThere: [],
      bytesMax: 1e9,
      shelfBytesMax: 1e9,
      conflictsFolder: temporaryFolder(),
    };
    const outcome = await thread.files.round(request, (call) => thread.files.serve(node, call));
    expect(outcome).toMatchObject({ fault: null, sent: { files: 4 } });
    expect(readFileSync(join(opened.value.tree, 'large')).equals(large)).toBe(true);
  } finally {
    await thread.stop();
  }
});
