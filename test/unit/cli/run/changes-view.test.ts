import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import {
  addChanges,
  folderInProject,
  leftLines,
  EMPTY_TOTALS,
  returnedLine,
} from '../../../../src/cli/run/changes-view.ts';
import { secretsView, workspacesView } from '../../../../src/cli/project/project-commands.ts';
import type { Changes } from '../../../../src/client/types.ts';
import { NONE_OMITTED } from '../../../../src/protocol/sync/changes.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';
import { applyView } from '../../../../src/cli/project/shelf-views.ts';

const HOSTILE = 'x\u001B[2J\u202E\ny';
// oxlint-disable-next-line no-control-regex -- they are what must not be there
const CONTROLS = /[\u0000-\u0009\u000b-\u001f\u007f-\u009f\u202a-\u202e]/;
const temporaryFolder = temporaryFolders();
const NONE: Changes = { returned: [], deleted: [], conflicts: [], held_back: [], left_there: [] };
const build = { path: 'build/', files: 12, bytes: 3_565_158 };

/**
 * The lines on what came back and on what stayed there, as a run on a terminal has them.
 * @param folder where the command ran, relative to the project's root
 */
const changesLines = (seen: typeof EMPTY_TOTALS, folder: string): string[] => {
  const returned = returnedLine(seen);
  return [...(returned === null ? [] : [returned]), ...leftLines(seen, folder)];
};

describe('what became of the files, on a terminal', () => {
  test('nothing is said of files if nothing changed', () => {
    expect(changesLines(addChanges(EMPTY_TOTALS, NONE, 'b'), '')).toEqual([]);
  });

  test('files that came home in one round with several items of a large batch count once', () => {
    let totals = EMPTY_TOTALS;
    for (let item = 0; item < 2000; item += 1) {
      const round = item - (item % 10);
      const returned = Array.from({ length: 10 }, (_, index) => `out-${round + index}`);
      totals = addChanges(totals, { ...NONE, returned }, 'b');
    }
    expect(returnedLine(totals)).toBe('2000 files copied back (out-0, out-1, out-2 and 1997 more)');
  });

  const ofEachKind = addChanges(
    EMPTY_TOTALS,
    {
      ...NONE,
      returned: ['a', 'b'],
      deleted: ['c'],
      conflicts: ['d'],
      held_back: ['e'],
      left_there: [build],
    },
    'b',
  );

  test('the summary of changes has a clause for each kind of change', () => {
    expect(changesLines(ofEachKind, '')).toEqual([
      '2 files copied back (a, b); c deleted; d changed here too: one version was kept aside; e held back',
      "build/ (12 files, 3.4 MiB) stayed on b: to bring it back, run the command with --out 'build/**'",
    ]);
  });

  test('the --out for what stayed there is relative to where the command ran', () => {
    expect(changesLines(ofEachKind, 'sub/dir')[1]).toContain("--out '../../build/**'");
  });

  test('the --out for what stayed there escapes the signs of patterns', () => {
    const odd = { path: 'app/[id]*.o', files: 1, bytes: 1 };
    const lines = changesLines(addChanges(EMPTY_TOTALS, { ...NONE, left_there: [odd] }, 'b'), '');
    expect(lines.join('')).toContain(String.raw`--out 'app/\[id]\*.o'`);
  });

  test('what several jobs have left on one node counts once, also beyond the three that are shown', () => {
    const left = { ...NONE, left_there: ['a', 'b', 'c', 'd'].map((path) => ({ ...build, path })) };
    const ofTwoJobs = addChanges(addChanges(EMPTY_TOTALS, left, 'b'), left, 'b');
    expect(leftLines(ofTwoJobs, '').slice(3)).toEqual(['1 more stayed there']);
  });

  test('the summary of changes names sources, and counts the products of all jobs for each folder', () => {
    const summary = { returned: ['a.c'], deleted: [], more: NONE_OMITTED, ignored: { 'out/': 5 } };
    const changes = { ...NONE, returned: ['a.c', 'out/a.o'], summary };
    const ofTwoJobs = addChanges(addChanges(EMPTY_TOTALS, changes, 'b'), changes, 'c');
    expect(returnedLine(ofTwoJobs)).toBe(
      'a.c copied back; git-ignored files copied back to out/ (10)',
    );
  });

  test('the summary of changes says of deleted products that they were deleted', () => {
    const summary = { ...NONE, more: NONE_OMITTED, ignored: {}, ignored_deleted: { 'out/': 5 } };
    const totals = addChanges(EMPTY_TOTALS, { ...NONE, deleted: ['out/a.o'], summary }, 'b');
    expect(returnedLine(totals)).toBe('git-ignored files deleted in out/ (5)');
  });

  test('the summary of changes names the one file that came back', () => {
    expect(
      changesLines(addChanges(EMPTY_TOTALS, { ...NONE, returned: ['src/a.c'] }, 'b'), ''),
    ).toEqual(['src/a.c copied back']);
  });

  test.each([
    { path: 'app/[slug]/dist/', files: 2, folder: 'app', out: String.raw`\[slug]/dist/**` },
    { path: 'build', files: 1, folder: 'build', out: '**' },
    { path: 'build/', files: 2, folder: 'build', out: '**' },
  ])(
    'the --out for $path is $out if the command ran in $folder',
    ({ path, files, folder, out }) => {
      const seen = addChanges(
        EMPTY_TOTALS,
        { ...NONE, left_there: [{ path, files, bytes: 1 }] },
        'b',
      );
      expect(leftLines(seen, folder)[0]).toContain(`--out '${out}'`);
    },
  );

  function summaryOfFiveLikeJobs() {
    const one = { ...NONE, returned: ['a'], left_there: [build] };
    let seen = EMPTY_TOTALS;
    for (const node of ['b', 'b', 'c', 'd', 'e']) seen = addChanges(seen, one, node);
    return changesLines(seen, '');
  }

  test('the summary of a batch names each file once', () => {
    expect(summaryOfFiveLikeJobs()[0]).toBe('a copied back');
  });

  test('the summary of a batch names a folder once for each node, in at most three lines', () => {
    const lines = summaryOfFiveLikeJobs();
    expect(lines.slice(1).map((line) => line.split(':')[0])).toEqual([
      'build/ (12 files, 3.4 MiB) stayed on b',
      'build/ (12 files, 3.4 MiB) stayed on c',
      'build/ (12 files, 3.4 MiB) stayed on d',
      '1 more stayed there',
    ]);
  });

  test('the summary of changes escapes the control characters of names', () => {
    const left = { path: `${HOSTILE}'`, files: 1, bytes: 1 };
    const lines = changesLines(
      addChanges(EMPTY_TOTALS, { ...NONE, left_there: [left] }, HOSTILE),
      '',
    );
    expect(lines).toHaveLength(1);
    expect(lines.join('')).not.toMatch(CONTROLS);
    expect(lines.join('')).toContain(String.raw`--out 'x\u001b\[2J\u202e\u000ay'\'''`);
  });

  test("a command's folder is taken relative to the given root, or else to that of its repository", () => {
    const root = temporaryFolder();
    const deep = join(root, 'a', 'b');
    mkdirSync(deep, { recursive: true });
    mkdirSync(join(root, '.git'));
    expect(folderInProject(deep, null)).toBe('a/b');
    expect(folderInProject(deep, join(root, 'a'))).toBe('b');
    expect(folderInProject(root, null)).toBe('');
  });
});

/** The table of workspaces without colours, a minute after time 0. */
const tableOf = (
  report: Parameters<typeof workspacesView>[0],
  { columns = null }: { columns?: number | null } = {},
): string => workspacesView(report, 60_000, columns, false);

describe('apply, workspaces and secrets', () => {
  test('apply has a line for each file', () => {
    const more = { returned: 3, deleted: 0, conflicts: 0, held_back: 0, left_there: 0 };
    const changes = {
      ...NONE,
      returned: ['.mcp.json'],
      deleted: [HOSTILE],
      conflicts: ['c'],
      more,
    };
    const view = applyView({ job: '01J', changes, notices: ['look'] });
    expect(view.split('\n')).toEqual([
      'applied     .mcp.json',
      'applied     and 3 more',
      String.raw`deleted     x\u001b[2J\u202e\u000ay`,
      'conflict    c',
      '! look',
    ]);
  });

  test('apply says so if nothing was left to apply', () => {
    expect(applyView({ job: '01J', changes: NONE, notices: [] })).toBe(
      'nothing was left to apply of 01J',
    );
  });

  const one = {
    name: 'app-1a2b',
    origin: HOSTILE,
    origin_id: 'a'.repeat(52),
    root: '/home/me/app',
    slots: 2,
    in_use: 1,
    bytes: 2048,
    used_ms: 0,
    only_copies: [],
  };
  const none = { notices: [], projects: [], unfetched: [] };
  const table = tableOf({ ...none, workspaces: [one], store_bytes: 4096 });

  test('the table of workspaces has no control characters', () => {
    expect(table).not.toMatch(CONTROLS);
  });

  test('workspaces are a table', () => {
    expect(table).toMatch(
      /^PROJECT +FROM +COPIES +IN USE +SIZE +USED +PATH THERE\napp-1a2b +x.+ 2 +1 +2\.0 KiB +1 min ago +\/home\/me\/app\n/,
    );
  });

  test('the table of workspaces names the size of the stored files', () => {
    expect(table).toContain('also 4.0 KiB of stored files');
  });

  test('the table of workspaces cuts a long path to the width of the terminal', () => {
    const long = { ...one, origin: 'desk', root: `/home/me/${'deep/'.repeat(20)}app` };
    const narrow = tableOf({ ...none, workspaces: [long], store_bytes: 0 }, { columns: 80 }).split(
      '\n',
    );
    expect(narrow[1]).toHaveLength(80);
    expect(narrow[1]).toMatch(/^app-1a2b .* …[a-z/]+deep\/app$/);
  });

  test('no workspaces are said to be none', () => {
    expect(tableOf({ ...none, workspaces: [], store_bytes: 0 })).toMatch(/^no workspaces/);
  });

  test('secrets are listed with their decisions, above the commands that decide', () => {
    const files = [
      { path: '.env', decision: null },
      { path: 'key.pem', decision: 'skip' },
      { path: HOSTILE, decision: 'send' },
    ] as const;
    const view = secretsView({ root: '/p', notices: [], files, variables: [], answers: [] });
    expect(view.split('\n')).toEqual([
      '/p:',
      '  not decided  .env',
      '  not sent     key.pem',
      String.raw`  sent         x\u001b[2J\u202e\u000ay`,
      'decide with `meshwork secrets send NAME…` or `meshwork secrets skip NAME…`, or for all with --all',
    ]);
  });

  test('a project without secrets is said to have none', () => {
    expect(secretsView({ root: '/p', notices: [], files: [], variables: [], answers: [] })).toBe(
      '/p: no untracked secrets',
    );
  });
});
