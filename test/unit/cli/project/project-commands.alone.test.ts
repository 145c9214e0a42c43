import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { MeshError } from '../../../../src/util/errors.ts';
import {
  removeWorkspacesCommand,
  secretsCommand,
  workspacesCommand,
} from '../../../../src/cli/project/project-commands.ts';
import {
  applyCommand,
  diffCommand,
  undoCommand,
} from '../../../../src/cli/project/shelf-commands.ts';
import type { ApiClient } from '../../../../src/client/api-client.ts';
import type { CliContext, Connect } from '../../../../src/cli/command-context.ts';
import { diffView } from '../../../../src/cli/project/shelf-views.ts';
import * as questions from '../../../../src/cli/output/questions.ts';

vi.mock('node:fs', async (original) => ({
  ...(await original<typeof fs>()),
  writeSync: vi.fn<typeof fs.writeSync>(),
}));

const NONE = { returned: [], deleted: [], conflicts: [], held_back: [], left_there: [] };
let printed: string;
let errors: string;
let asked: [string, unknown][];
let connectionsClosed: number;

beforeEach(() => {
  printed = '';
  errors = '';
  asked = [];
  connectionsClosed = 0;
  vi.mocked(fs.writeSync).mockImplementation((fd: number, bytes: unknown) => {
    const text = Buffer.from(bytes as Uint8Array).toString();
    if (fd === 1) printed += text;
    else errors += text;
    return (bytes as Uint8Array).byteLength;
  });
});

afterEach(() => {
  vi.restoreAllMocks();
});

/** A daemon that gives these answers in turn, whatever is asked, and then the last one again. */
const daemon =
  (...answers: unknown[]) =>
  (): Promise<ApiClient> =>
    Promise.resolve({
      call: (method: string, params: unknown) => {
        asked.push([method, params]);
        const answer = answers.length > 1 ? answers.shift() : answers[0];
        return answer instanceof Error ? Promise.reject(answer) : Promise.resolve(answer);
      },
      close: () => (connectionsClosed += 1),
    } as unknown as ApiClient);

const textContext = (connect: Connect): CliContext => ({ connect, json: false }) as CliContext;
const jsonContext = (connect: Connect): CliContext => ({ connect, json: true }) as CliContext;

describe('apply', () => {
  test('`apply` tells what was applied', async () => {
    const report = { job: '01JWHOLE', changes: { ...NONE, returned: ['.mcp.json'] }, notices: [] };
    expect(await applyCommand(textContext(daemon(report)), '01J', [])).toBe(0);
    expect(printed).toBe('applied     .mcp.json\n');
    expect(asked).toEqual([['apply', { job: '01J', cwd: process.cwd() }]]);
    expect(connectionsClosed).toBe(1);
  });

  test('`apply` ends with 1 where a file has changed here, too', async () => {
    const conflict = { job: '01JWHOLE', changes: { ...NONE, conflicts: ['a'] }, notices: [] };
    expect(await applyCommand(textContext(daemon(conflict)), '01J', [])).toBe(1);
    expect(connectionsClosed).toBe(1);
  });

  test('`apply` as JSON is the report, control characters escaped', async () => {
    const report = { job: '01J', changes: { ...NONE, returned: ['\u009B2J'] }, notices: [] };
    expect(await applyCommand(jsonContext(daemon(report)), '01J', [])).toBe(0);
    const { job, ...facts } = report;
    expect(JSON.parse(printed)).toEqual({ job_id: job, ...facts });
    expect(printed).toContain(String.raw`\u009b2J`);
  });

  test('`apply` ends with 0 if the changes are here already', async () => {
    const report = { job: '01J', changes: NONE, notices: ['its changes are here already'] };
    expect(await applyCommand(textContext(daemon(report)), '01J', ['a', '/p/b'])).toBe(0);
    expect(printed).toBe('! its changes are here already\n');
  });

  test('`apply` names paths absolutely to the daemon', async () => {
    const report = { job: '01J', changes: NONE, notices: [] };
    await applyCommand(textContext(daemon(report)), '01J', ['a', '/p/b']);
    expect(asked).toEqual([
      ['apply', { job: '01J', cwd: process.cwd(), paths: [`${process.cwd()}/a`, '/p/b'] }],
    ]);
  });

  test('`apply` passes a refusal on', async () => {
    const nothing = new MeshError('nothing_to_apply', 'job 01J has not finished');
    await expect(applyCommand(textContext(daemon(nothing)), '01J', [])).rejects.toThrow(nothing);
    expect(connectionsClosed).toBe(1);
  });
});

describe('undo', () => {
  const cwd = process.cwd();
  const report = {
    job: '01JWHOLE',
    changes: { ...NONE, returned: ['a\n'], deleted: ['b'] },
    notices: [],
  };

  test('`undo` lists its files above the command that makes the changes again', async () => {
    expect(await undoCommand(textContext(daemon(report)), [])).toBe(0);
    expect(printed).toBe(
      'put back    a\\u000a\nremoved     b\n`meshwork apply 01JWHOLE` makes these changes again\n',
    );
  });

  test('`undo` ends with 1 if something could not be taken back', async () => {
    expect(
      await undoCommand(
        textContext(daemon({ ...report, changes: { ...NONE, conflicts: ['a'] } })),
        [],
      ),
    ).toBe(1);
    expect(printed).toBe('conflict    a\n');
  });

  test.each<[string[], object]>([
    [[], { with_others: true }],
    [['01j'], { job: '01j' }],
    [['01J', '02'], { job: '01J', paths: [`${cwd}/02`] }],
    [['src', 'b'], { paths: [`${cwd}/src`, `${cwd}/b`] }],
    [['./01'], { paths: [`${cwd}/01`] }],
  ])('`undo` tells a job from a path in %j', async (words, params) => {
    await undoCommand(jsonContext(daemon(report)), words);
    expect(asked).toEqual([['undo', { with_others: false, ...params, cwd }]]);
  });

  const shared = { job: '01JWHOLE', text: 'it shared its tree with 02K', consent: 'to 02K' };

  test('`undo JOB` names the jobs that shared its tree, and takes them back after a yes', async () => {
    vi.spyOn(questions, 'canAsk').mockReturnValue(true);
    vi.spyOn(questions, 'requireYes').mockResolvedValue();
    await undoCommand(textContext(daemon(shared, report)), ['01J']);
    expect(errors).toContain('02K');
    expect(asked.at(-1)).toEqual(['undo', { job: '01JWHOLE', cwd, consent: 'to 02K' }]);
  });

  test('`undo JOB` asks again if further jobs are concerned after the yes', async () => {
    vi.spyOn(questions, 'canAsk').mockReturnValue(true);
    const requireYes = vi.spyOn(questions, 'requireYes').mockResolvedValue();
    const more = { ...shared, text: 'it shared its tree with 02K, 03L', consent: 'to both' };
    await undoCommand(textContext(daemon(shared, more, report)), ['01J']);
    expect(requireYes).toHaveBeenCalledTimes(2);
    expect(asked.at(-1)).toEqual(['undo', { job: '01JWHOLE', cwd, consent: 'to both' }]);
  });

  test('`undo JOB` takes nothing back after a no', async () => {
    const no = new MeshError('refused', 'nothing was changed');
    vi.spyOn(questions, 'canAsk').mockReturnValue(true);
    vi.spyOn(questions, 'requireYes').mockRejectedValue(no);
    await expect(undoCommand(textContext(daemon(shared, report)), ['01J'])).rejects.toThrow(no);
    expect(asked).toHaveLength(1);
  });

  test('`undo` as JSON is the report', async () => {
    await undoCommand(jsonContext(daemon(report)), []);
    expect(JSON.parse(printed)).toEqual({
      job_id: '01JWHOLE',
      changes: report.changes,
      notices: [],
    });
  });

  test('`undo` refuses an empty word, which would mean all files', async () => {
    await expect(undoCommand(textContext(daemon(report)), [''])).rejects.toThrow(/a path is empty/);
    expect(asked).toEqual([]);
  });
});

describe('diff', () => {
  const fileOf = <S extends string>(state: S) => ({
    path: state,
    state,
    patch: `diff --git a/${state} b/${state}\n--- a/${state}\n+++ b/${state}\n@@ -1 +1 @@\n--- old\n+\u001B[2J\r\n`,
  });
  const files = ['applied', 'held', 'conflict', 'undone'].map(fileOf);
  const facts = { job: '01JWHOLE', notices: ['look'], git: ['main moved'] };
  const pages = [0, 1, 3].map((from, i, all) => {
    const to = all[i + 1] ?? files.length;
    return { ...facts, files: files.slice(from, to), more: files.length - to };
  });

  test('`diff` asks for the later pages by the whole id of the job', async () => {
    await diffCommand(textContext(daemon(...pages)), undefined);
    const cwd = process.cwd();
    const later = [1, 3].map((offset) => ({ job: '01JWHOLE', cwd, offset }));
    expect(asked.map(([, params]) => params)).toEqual([{ cwd }, ...later]);
  });

  test('`diff` prints the patches of all pages unchanged', async () => {
    await diffCommand(textContext(daemon(...pages)), undefined);
    expect(printed.replaceAll(/^#.*\n/gm, '')).toBe(files.map(({ patch }) => patch).join(''));
  });

  test('`diff` puts a comment above each change that is not in the project', async () => {
    await diffCommand(textContext(daemon(...pages)), undefined);
    expect(printed.match(/^# [^:]*/gm)).toEqual(['# held back', '# lost a conflict', '# undone']);
  });

  test('`diff` prints what git reads as one patch', async () => {
    await diffCommand(textContext(daemon(...pages)), undefined);
    const read = execFileSync('git', ['apply', '--numstat'], {
      input: printed,
      cwd: tmpdir(),
      encoding: 'utf8',
    });
    expect(read).toBe(files.map(({ path }) => `1\t1\t${path}\n`).join(''));
  });

  test('`diff` says on stderr what no patch shows', async () => {
    await diffCommand(textContext(daemon(...pages)), undefined);
    expect(errors).toBe('meshwork: main moved\nmeshwork: look\n');
  });

  test('`diff` as JSON is one document', async () => {
    await diffCommand(jsonContext(daemon(...pages)), '01J');
    expect(JSON.parse(printed)).toEqual({
      job_id: '01JWHOLE',
      notices: ['look'],
      git: ['main moved'],
      files,
    });
  });

  test('`diff` says so if the job changed nothing', async () => {
    await diffCommand(
      textContext(daemon({ job: '01J', notices: [], git: [], files: [], more: 0 })),
      '01J',
    );
    expect({ printed, errors }).toEqual({
      printed: '',
      errors: 'meshwork: job 01J changed no sources\n',
    });
  });

  const linesAtTerminal = (): string[] =>
    diffView('01J', fileOf('held'), (colour, text) => `${colour} ${text}`).split('\n');

  test('`diff` at a terminal colours each line by its kind', () => {
    const colours = linesAtTerminal().map((line) => line.split(' ')[0]);
    expect(colours.join(' ')).toBe('yellow bold bold bold dim red green');
  });

  test('`diff` at a terminal escapes control characters', () => {
    expect(linesAtTerminal().at(-1)).toBe('green +\\u001b[2J\\u000d');
  });
});

describe('workspaces', () => {
  const listing = { notices: ['a disk is full'], workspaces: [], projects: [], store_bytes: 0 };
  const removal = { removed: ['app'], bytes: 2048, notices: [] };

  test('`workspaces` says when there are none, above its notices', async () => {
    await workspacesCommand(textContext(daemon(listing)));
    expect(printed).toBe(
      'no workspaces: nothing is kept here of the projects of others\n! a disk is full\n',
    );
  });

  test('`workspaces` as JSON is the report', async () => {
    await workspacesCommand(jsonContext(daemon(listing)));
    expect(JSON.parse(printed)).toEqual(listing);
  });

  test.each([
    { names: ['app'], report: removal, says: 'removed app\n2.0 KiB are free again\n' },
    { names: [], report: { ...removal, removed: [], bytes: 0 }, says: 'nothing was removed\n' },
  ])(
    '`workspaces rm` with the names $names tells what has gone',
    async ({ names, report, says }) => {
      expect(await removeWorkspacesCommand(textContext(daemon(report)), names)).toBe(0);
      expect(asked).toEqual([['workspaces_rm', { names, force: false }]]);
      expect(printed).toBe(says);
    },
  );

  const atStake = new MeshError('refused', 'tower has the only copy of logs');

  test('`workspaces rm NAME` names the only copies, and gives them up after a yes', async () => {
    vi.spyOn(questions, 'canAsk').mockReturnValue(true);
    vi.spyOn(questions, 'requireYes').mockResolvedValue();
    await removeWorkspacesCommand(textContext(daemon(atStake, removal)), ['app']);
    expect(errors).toContain('logs');
    expect(asked.at(-1)).toEqual(['workspaces_rm', { names: ['app'], force: true }]);
  });

  test.each([true, false])(
    '`workspaces rm NAME` keeps only copies without a yes (terminal: %s)',
    async (hasTerminal) => {
      vi.spyOn(questions, 'canAsk').mockReturnValue(hasTerminal);
      vi.spyOn(questions, 'requireYes').mockRejectedValue(new MeshError('refused', 'no'));
      const removing = removeWorkspacesCommand(textContext(daemon(atStake, removal)), ['app']);
      await expect(removing).rejects.toMatchObject({ code: 'refused' });
      expect(asked).toHaveLength(1);
    },
  );

  test.each([
    { what: 'an empty name', names: [''], says: /name is empty/ },
    { what: '65 names', names: Array<string>(65).fill('x'), says: /at most 64/ },
  ])('`workspaces rm` refuses $what', async ({ names, says }) => {
    const removing = removeWorkspacesCommand(textContext(daemon(removal)), names);
    await expect(removing).rejects.toThrow(says);
  });
});

describe('secrets', () => {
  const cwd = process.cwd();
  const report = {
    root: '/p',
    notices: [],
    files: [{ path: '.env', decision: 'send' }],
    variables: [],
    answers: [],
  };

  test('`secrets send` decides for the directory that one is in', async () => {
    await secretsCommand(textContext(daemon(report)), 'send', ['.env']);
    expect(asked).toEqual([['secrets', { cwd, decision: 'send', files: ['.env'] }]]);
    expect(printed).toBe('/p:\n  sent         .env\n');
  });

  test('`secrets ls` as JSON is the report for the directory that one is in', async () => {
    await secretsCommand(jsonContext(daemon(report)), 'ask', []);
    expect(asked).toEqual([['secrets', { cwd, decision: 'ask', files: [] }]]);
    expect(JSON.parse(printed)).toEqual(report);
  });
});
