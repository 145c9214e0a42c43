import { expect, it } from 'vitest';
import {
  type TreeAnswer,
  type TreeCall,
  type TreeCallOf,
} from '../../../../src/protocol/sync/tree-calls.ts';
import { decodeCallFrame, encodeCallFrame } from '../../../../src/sync/endpoint/call-frame.ts';
import { hashOf } from '../../../../src/sync/files/file-content.ts';
import { type ScanCall, TreeClient } from '../../../../src/sync/round/tree-client.ts';
import type { CallTree, RoundRequest } from '../../../../src/sync/thread/origin-interface.ts';
import { type Entries, type FileEntry } from '../../../../src/protocol/sync/file-entry.ts';
import { withoutKnownSections } from '../../../../src/sync/endpoint/list-sections.ts';

const REWRITTEN = hashOf(Buffer.from('BBBB'));
const LOOK: TreeAnswer<'look'> = {
  identity: 'tree',
  version: 'first',
  isWhole: true,
  entries: [],
  out: [],
  repositories: [],
  foldsNames: false,
  marks: {},
  isSteady: true,
  nowMs: 0,
  running: [],
  isUnsettled: true,
  newer: [],
  receipts: [],
  agreedVersion: null,
  recordedDependencies: [],
  ownLinks: [],
  ahead: { files: [['a.log', 4]], closed: [] },
};

/** A node on which `a.log` is rewritten just after the scan. */
const ask: CallTree = async (frame) => {
  const { call } = decodeCallFrame(frame).value as { call: TreeCall };
  const answer = (value: unknown, body: string) =>
    encodeCallFrame({ value: { value }, body: Buffer.from(body), mayCompress: false });
  if (call.op === 'look') return answer(LOOK, 'AAAA');
  if (call.op === 'read') return answer([true, true], 'BBx');
  return answer([{ hash: REWRITTEN, prefixHash: REWRITTEN, isSteady: false }], '');
};

it('once a round has read from a file there, it asks for its hash instead of using the content that came with the scan', async () => {
  const request = {
    scan: { project: { key: 'key' } },
    tree: '1',
    nodeName: 'b',
    mayCompress: false,
  } as RoundRequest;
  const tree = new TreeClient(ask, request, { list: null, agreed: { all: new Map() } });
  const hashOfLog = async () =>
    (await tree.hash([{ path: 'a.log', size: 4, timeUs: 0, prefixBytes: 0 }]))[0]?.hash;
  await tree.scan({} as ScanCall);
  expect(await hashOfLog()).toBe(hashOf(Buffer.from('AAAA')));
  await tree.read([
    { path: 'a.log', offset: 2, size: 2 },
    { path: 'other', offset: 0, size: 1 },
  ]);
  expect(await hashOfLog()).toBe(REWRITTEN);
});

const fileEntry = (more: Partial<FileEntry> = {}): FileEntry => ({
  kind: 'file',
  size: 4,
  mode: 0o644,
  timeUs: 1,
  hash: REWRITTEN,
  ...more,
});
const AGREED: Entries = new Map(
  Array.from({ length: 500 }, (_, at) => [`folder-${at}/file`, fileEntry()]),
);

/** A section of that list of 500 files has fewer entries than this. */
const SECTION_ENTRIES_BOUND = 20;

/**
 * Scans a tree with these entries as an origin does after its restart, and checks that the origin
 * then knows all of them.
 * @returns how many entries the tree had to list for that
 */
async function scanAfterRestart(inTree: Entries, agreed = AGREED) {
  let listed = 0;
  const answer: CallTree = async (frame) => {
    const { call } = decodeCallFrame(frame).value as { call: TreeCallOf<'look'> };
    const value = { ...LOOK, ahead: undefined, ...withoutKnownSections(inTree, call.sections) };
    listed = value.entries.length;
    return encodeCallFrame({ value: { value }, body: Buffer.alloc(0), mayCompress: false });
  };
  const request = { scan: { project: { key: 'key' } }, tree: '1', nodeName: 'b' } as RoundRequest;
  const tree = new TreeClient(answer, request, { list: null, agreed: { all: agreed } });
  expect((await tree.scan({} as ScanCall)).entries).toEqual(inTree);
  return listed;
}

it('after a restart, a tree that is as agreed lists nothing, in whatever order it has its files', async () => {
  expect(await scanAfterRestart(new Map([...AGREED].toReversed()))).toBe(0);
});

const OTHER_FIELDS: Omit<Required<FileEntry>, 'kind'> = {
  size: 5,
  mode: 0o755,
  timeUs: 2,
  hash: null,
  twin: 'a',
  top: 'folder-7',
  isBuilt: true,
  isRewritten: true,
};

it.each(Object.entries(OTHER_FIELDS))(
  'after a restart, a tree lists only the section of a file with another %s',
  async (field, value) => {
    const inTree = new Map(AGREED).set('folder-7/file', fileEntry({ [field]: value }));
    expect(await scanAfterRestart(inTree)).toBeLessThan(SECTION_ENTRIES_BOUND);
  },
);

it('after a restart, the origin learns of a file that was deleted in the tree', async () => {
  expect(await scanAfterRestart(new Map([...AGREED].slice(1)))).toBeLessThan(SECTION_ENTRIES_BOUND);
});

it('after a restart, a tree lists a file that was agreed without being read', async () => {
  const unread = new Map([['a', fileEntry({ hash: null })]]);
  expect(await scanAfterRestart(unread, unread)).toBe(1);
});
