import { mkdirSync, realpathSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { InstalledVersions } from '../../../../src/platform/machine/installed-versions.ts';
import type { LocalDirectories } from '../../../../src/platform/machine/directory-proofs.ts';
import { FACTS } from '../rules/scheduling/nodes.ts';
import type { NodeProbe } from '../../../../src/platform/machine/system-probe.ts';
import type { JobId, NodeId } from '../../../../src/util/ids.ts';
import { classListsWith } from '../../../../src/commands/rules/classes/class-lists.ts';
import { checkJob } from '../../../../src/jobs/executor/job-check.ts';
import { requiredTools, toolsHere } from '../../../../src/jobs/executor/tools-here.ts';
import { prepareJob } from '../../../../src/jobs/origin/preparation/job-preparation.ts';
import type { Command, CwdEvidence, JobSpec } from '../../../../src/protocol/jobs/job-spec.ts';
import type { JobMessageOf } from '../../../../src/protocol/jobs/jobs.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';
import { PLAIN_JOB } from '../../../fixtures/plain-spec.ts';
import { fakeNode } from '../../../fixtures/this-node.ts';
import { checkCommand } from '../../../../src/jobs/origin/preparation/check-command.ts';
import {
  examineCommand,
  type PreparationContext,
} from '../../../../src/jobs/origin/preparation/examine-command.ts';
import { toolNeedsOf } from '../../../../src/jobs/origin/preparation/tool-needs.ts';
import { reserveMessage } from '../../../../src/jobs/rules/scheduling/reserve-message.ts';
import { NEW_NODE } from './new-node.ts';

const folder = temporaryFolders();
const JOB = '01ARZ3NDEKZZZZZZZZZZZZZZZZ' as JobId;
const line = (text: string): Command => ({ kind: 'line', line: text });
const argv = (...words: string[]): Command => ({ kind: 'argv', argv: words });
const requires = { os: null, arch: null, capabilities: [], cpus: null, memory_bytes: null };
const specOf = (command: Command, cwd = '/'): JobSpec => ({
  command,
  cwd,
  env: {},
  umask: 0,
  requires,
  target: { kind: 'any' },
  timeout_ms: null,
  stdin: false,
  ...PLAIN_JOB,
});
const parsed = classListsWith([] as never);
const LISTS = parsed.ok ? parsed.value : null;
/** This node has every tool but cargo. */
const probe = {
  refreshManagers: async () => undefined,
  lookFor: async () => undefined,
  managers: new InstalledVersions({}, '/', () => Promise.resolve('')),
  hasTool: (tool: string) => Promise.resolve(tool !== 'cargo'),
  bareClientsAmong: async () => [],
  facts: () => FACTS,
} as unknown as NodeProbe;
const evidence = (cwd: string): CwdEvidence => ({
  path: cwd,
  home_relative: null,
  boot_id: null,
  device: '1',
  inode: '2',
  clean_commit: null,
  git_prefix: null,
});

describe('a command', () => {
  test.each<[string, Command]>([
    ['is empty', line('')],
    ['is blank', line(' \t\n')],
    ['begins with a dash', line('--on x')],
    ['begins with a dash behind blanks', line('  -x')],
    ['is longer than a shell takes', line('é'.repeat(65_536))],
    ['has no program', argv('')],
    ['has a blank program', argv(' ', 'x')],
    ['has an option for a program', argv('-c', 'x')],
    ['has an argument that is too long', argv('echo', 'x'.repeat(131_072))],
  ])('a command that %s is refused before anything runs', (_what, command) => {
    expect(() => checkCommand(specOf(command), null)).toThrow(
      expect.objectContaining({ code: 'bad_command' }),
    );
  });

  test.each<[string, Command]>([
    ['is plain', line('true')],
    ['has a dash behind an empty first word', line("'' -x")],
    ['is almost as long as a shell takes', line('x'.repeat(119_000))],
    ['has an empty argument', argv('echo', '-n', '')],
    ['has a blank in its program', argv('./a b')],
  ])('a command that %s is taken', (_what, command) => {
    expect(() => checkCommand(specOf(command), null)).not.toThrow();
  });

  test('a command names the tools that it requires', () => {
    expect(
      requiredTools({ ...requires, capabilities: ['tool:docker', 'gpu', 'tool:a:b'] }),
    ).toEqual(['docker', 'a:b']);
  });

  test("of a command's tools, those that are here are named once", async () => {
    expect(await toolsHere(probe, ['git', 'cargo', 'git'])).toEqual(['git']);
  });
});

/** What `prepareJob` needs. `asked` has the options with which each directory was examined. */
function preparation(nodeProbe: PreparationContext['probe'] = probe) {
  if (LISTS === null) throw new Error('the default lists are good');
  const asked: unknown[] = [];
  const directories = {
    evidence: (cwd: string, options?: unknown) => {
      asked.push(options);
      return Promise.resolve(evidence(cwd));
    },
  } as unknown as LocalDirectories;
  return { asked, context: { ...NEW_NODE, directories, machineLists: LISTS, probe: nodeProbe } };
}

test.each([
  { typed: 'npm run check', jobClass: 'bound', asksGit: false },
  { typed: 'cd sub && npm run check', jobClass: 'heavy', asksGit: true },
  { typed: 'cd ROOT/sub && npm run check', jobClass: 'heavy', asksGit: true },
])(
  '$typed has the class of the package script in its folder: $jobClass',
  async ({ typed, jobClass, asksGit }) => {
    const root = folder();
    writeTree(root, {
      'package.json': JSON.stringify({ scripts: { check: 'git push', 'to string': 'x' } }),
      'sub/package.json': JSON.stringify({ scripts: { check: 'tsc -p .' } }),
    });
    const { asked, context } = preparation();

    const job = await prepareJob(JOB, specOf(line(typed.replace('ROOT', root)), root), context);

    expect(job.placement.jobClass).toBe(jobClass);
    expect(asked).toEqual([{ git: asksGit }]);
  },
);

test.each(['python -m pytest', 'python3 -m unittest', 'python scripts/test.py', 'sh test.sh'])(
  "`%s` in the project's active virtualenv asks for no Python in a node's PATH",
  async (typed) => {
    const root = realpathSync(folder());
    const bin = join(root, '.venv/bin');
    writeTree(root, { 'test.sh': 'python3 -m pytest\n' });
    mkdirSync(bin, { recursive: true });
    for (const name of ['python', 'python3']) symlinkSync(process.execPath, join(bin, name));
    const toolsOf = async (names: readonly string[]) =>
      new Map(names.map((name) => [name, { path: join(bin, name), version: '3.13.1' }]));
    const { context } = preparation({ ...probe, toolsOf });

    const submitted = { job: JOB, spec: specOf(line(typed), root), environment: { PATH: bin } };
    const needs = await toolNeedsOf(await examineCommand(submitted, context), root, context);

    expect([...needs.tools, ...(needs.innerTools ?? [])].join(' ')).not.toContain('python');
  },
);

test('the nodes that a job is to avoid are passed on to its placement', async () => {
  const avoid = ['b'.repeat(52) as NodeId];
  const spec = { ...specOf(line('true'), folder()), avoid };
  const job = await prepareJob(JOB, spec, preparation().context);
  expect(job.placement.avoid).toEqual(avoid);
});

test('the preparation of a job refuses a bad command', async () => {
  await expect(prepareJob(JOB, specOf(line('-x')), preparation().context)).rejects.toMatchObject({
    code: 'bad_command',
  });
});

test.each([
  { capabilities: [], isUserPlaced: false, asksGit: true },
  { capabilities: ['tool:docker'], isUserPlaced: true, asksGit: false },
])(
  'without a project, a container command that requires $capabilities counts as placed by its user: $isUserPlaced',
  async ({ capabilities, isUserPlaced, asksGit }) => {
    const { asked, context } = preparation({ ...probe, hasTool: () => Promise.resolve(false) });
    const spec = {
      ...specOf(line('docker compose down -v'), folder()),
      requires: { ...requires, capabilities },
    };

    const job = await prepareJob(JOB, spec, context);

    expect(reserveMessage(job, { attempt: 1, dryRun: false, isSelf: false }).explicit).toBe(
      isUserPlaced,
    );
    expect(asked).toEqual([{ git: asksGit }]);
  },
);

describe('the executor', () => {
  const SELF = 'a'.repeat(52) as NodeId;
  const OTHER = 'b'.repeat(52) as NodeId;
  const reserve = (command: Command, tools: string[]): JobMessageOf<'job.reserve'> => ({
    t: 'job.reserve',
    job: JOB,
    attempt: 1,
    dry_run: false,
    command,
    requires,
    tools,
    cwd: evidence('/srv/project/x'),
    explicit: true,
    workspace: false,
    parent: null,
  });
  const check = async (options: {
    readonly from?: NodeId;
    readonly tools?: string[];
    readonly accept?: unknown;
    readonly roles?: readonly string[];
    readonly ownRoles?: readonly string[];
    readonly cwdRoot?: string;
    readonly found?: object;
  }): Promise<readonly string[]> => {
    const members = new Map([
      [SELF, { roles: options.ownRoles ?? ['submit', 'run'] }],
      [OTHER, { roles: options.roles ?? ['submit', 'run'] }],
    ]);
    const exec = {
      mode: 'shell',
      accept: options.accept ?? 'members',
      allow: [],
      deny: ['rm'],
      cwd_root: options.cwdRoot ?? '',
    };
    const verdict = await checkJob(
      {
        ...fakeNode({
          self: () => SELF,
          mesh: () => ({ trust: { members }, submitOnly: false }),
          config: { exec },
        }),
        daemon: { isGoingDown: false },
        drain: { isDrained: false },
        directories: {
          resolve: () => Promise.resolve(options.found ?? { ok: true, cwd: '/srv/project/x' }),
        } as unknown as LocalDirectories,
        probe,
      },
      options.from ?? OTHER,
      reserve(line('make'), options.tools ?? ['make']),
    );
    return verdict.ok ? [] : verdict.reasons.map(({ code }) => code);
  };
  const missing = { ok: false, code: 'cwd_missing', message: 'no such directory' };

  test.each<[string, Parameters<typeof check>[0], readonly string[]]>([
    ['a member', {}, []],
    ['a member without submit', { roles: ['run'] }, ['not_accepted']],
    ['a member, where this node only submits', { ownRoles: ['submit'] }, ['not_accepted']],
    ['a member where none is accepted', { accept: 'none' }, ['not_accepted']],
    ['a member that is listed', { accept: [OTHER] }, []],
    ['a member whose role is listed', { accept: ['run'] }, []],
    ['a member that is not listed', { accept: [SELF] }, ['not_accepted']],
    ['a tool that is not here', { tools: ['cargo'] }, ['tool_missing']],
    ['a directory in the root', { cwdRoot: '/srv/project' }, []],
    ['a directory beside the root', { cwdRoot: '/srv/pro' }, ['cwd_not_allowed']],
    ['all reasons at once', { tools: ['cargo'], found: missing }, ['tool_missing', 'cwd_missing']],
    [
      'itself, whatever the policy',
      { from: SELF, accept: 'none', cwdRoot: '/none', tools: ['cargo'] },
      [],
    ],
    ['itself, but for a missing directory', { from: SELF, found: missing }, ['cwd_missing']],
  ])(
    'the executor judges %s with %j, and finds the reasons %j to refuse',
    async (_what, options, reasons) => {
      expect(await check(options)).toEqual(reasons);
    },
  );
});
