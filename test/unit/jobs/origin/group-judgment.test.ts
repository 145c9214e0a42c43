import { realpathSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { MeshError } from '../../../../src/util/errors.ts';
import type { JobId } from '../../../../src/util/ids.ts';
import { defaultClassLists } from '../../../../src/commands/rules/classes/class-lists.ts';
import { NEUTRAL_TERMS } from '../../../../src/commands/rules/placement-request.ts';
import { asSubmitted } from '../../../../src/jobs/origin/groups.ts';
import { prepareJob } from '../../../../src/jobs/origin/preparation/job-preparation.ts';
import { GROUP_ITEMS_MAX } from '../../../../src/protocol/jobs/groups.ts';
import type { Command, JobSpec } from '../../../../src/protocol/jobs/job-spec.ts';
import { PLAIN_JOB } from '../../../fixtures/plain-spec.ts';
import { firstOf } from '../../../fixtures/short-run.ts';
import { someOf, thorough } from '../../../fixtures/soak.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';
import { COMMAND_TABLE } from '../../commands/rules/command-table.ts';
import { LINE_TABLE, SCRIPTS, VARIABLES } from '../../commands/rules/line-table.ts';
import { FACTS } from '../rules/scheduling/nodes.ts';
import type { PreparationContext } from '../../../../src/jobs/origin/preparation/examine-command.ts';
import { NEW_NODE } from './new-node.ts';

const folder = temporaryFolders();
/** A row takes 10 ms, and the tables have more than a thousand. */
const ROWS_PER_TEST = 120;
const JOB = '01ARZ3NDEKZZZZZZZZZZZZZZZZ' as JobId;
const line = (text: string): Command => ({ kind: 'line', line: text });
const many = (count: number, textOf: (at: number) => string): Command[] =>
  Array.from({ length: count }, (_, at) => line(textOf(at)));
const scripts = (all: object): string => JSON.stringify({ scripts: all });
const ENVIRONMENT = {
  ...VARIABLES,
  PATH: '',
  'BASH_FUNC_put%%': '() {  cp a "$1"\n}',
  'BASH_FUNC_ssh%%': '() {  :\n}',
};

function project(files: Readonly<Record<string, string>> = {}): string {
  const root = join(realpathSync(folder()), 'app');
  writeTree(root, { 'package.json': scripts(SCRIPTS), ...files });
  symlinkSync('../notes', join(root, 'link'));
  return root;
}

/** What decides where these commands run. Null if they are refused as a group. */
async function verdictOn(root: string, commands: readonly [...Command[], Command]) {
  const scanForPlacement: PreparationContext['projects']['scanForPlacement'] = async (
    _job,
    _spec,
    judged,
    needsScan,
  ) => {
    if (judged.class === 'bound') return null;
    await needsScan?.([root]);
    return { terms: NEUTRAL_TERMS, reasonToStay: null };
  };
  const mayLeave = (_spec: JobSpec, judged: { class: string }): boolean => judged.class !== 'bound';
  const context = {
    ...NEW_NODE,
    machineLists: defaultClassLists,
    directories: { evidence: async () => ({}) },
    probe: {
      hasTool: async () => true,
      bareClientsAmong: async () => [],
      toolsOf: async () => new Map(),
      facts: () => FACTS,
    },
    projects: { ...NEW_NODE.projects, scanForPlacement, mayLeave },
  } as unknown as PreparationContext;
  const { spec } = asSubmitted(JOB, {
    ...PLAIN_JOB,
    command: commands[0],
    ...(commands.length > 1 && { group: { commands: [...commands], halts: false } }),
    cwd: root,
    env: {},
    umask: 0,
    requires: { os: null, arch: null, capabilities: [], cpus: null, memory_bytes: null },
    target: { kind: 'any' },
    timeout_ms: null,
    stdin: false,
    batch: JOB,
  });
  try {
    const { placement } = await prepareJob(JOB, spec, context, ENVIRONMENT);
    return {
      class: placement.jobClass,
      stays: placement.reasonToStay !== undefined,
      tools: placement.tools,
    };
  } catch (error) {
    if (error instanceof MeshError && error.code === 'refused') return null;
    throw error;
  }
}

/** @returns whether the group was taken */
async function expectAsAlone(
  root: string,
  others: readonly Command[],
  item: Command,
): Promise<boolean> {
  const group = await verdictOn(root, [...others, item]);
  if (group === null) return false;
  for (const one of [others[0] ?? item, item]) {
    const alone = await verdictOn(root, [one]);
    expect({ one, ...group }).toEqual({
      one,
      ...alone,
      tools: expect.arrayContaining([...(alone?.tools ?? [])]),
    });
  }
  return true;
}

describe('a group goes where each of its items would go alone, or is refused', () => {
  const rows = someOf([...LINE_TABLE, ...COMMAND_TABLE], ROWS_PER_TEST);
  const shareCount = Math.ceil(rows.length / ROWS_PER_TEST);
  it.runIf(thorough).each(Array.from({ length: shareCount }, (_, share) => share))(
    'a group goes where each of its items would go alone, or is refused, for share %i of the lines of the tables, among harmless ones',
    async (share) => {
      const root = project();
      const harmless = [line('cd sub; OUT=x; ./tool a'), line('./tool b')];
      const taken: boolean[] = [];
      for (const row of rows.filter((_, at) => at % shareCount === share))
        taken.push(await expectAsAlone(root, harmless, line(row.line)));
      expect(taken).toContain(true);
    },
  );

  const numbered = (nameOf: (at: number) => string, text: string): Record<string, string> =>
    Object.fromEntries(Array.from({ length: 20 }, (_, at) => [nameOf(at), text]));
  it.each<[string, Record<string, string>, Command[], Command]>(
    firstOf(
      [
        [
          'a function of an earlier item',
          {},
          [line('git() { :; }; ./tool')],
          line('./tool; git push'),
        ],
        ['an exported function', {}, [line('ls')], { kind: 'argv', argv: ['ssh', 'host', 'ls'] }],
        ['many calls of a function', {}, many(20, (at) => `put ${at}`), line('put "$(cat name)"')],
        ['many files that are written', {}, many(100, (at) => `echo > ${at}`), line('echo > link')],
        ['many programs', {}, many(40, (at) => `tool${at}`), line('last-tool')],
        [
          'many shell scripts',
          { ...numbered((at) => `${at}.sh`, 'echo'), 'last.sh': 'rm /opt/app/x' },
          many(20, (at) => `./${at}.sh`),
          line('./last.sh'),
        ],
        [
          'many folders with package scripts',
          {
            ...numbered((at) => `${at}/package.json`, scripts({ x: './tool' })),
            'z/package.json': scripts({ x: 'git push' }),
          },
          many(20, (at) => `cd ${at} && npm run x`),
          line('cd z && npm run x'),
        ],
        ['many package scripts', {}, many(70, () => 'npm run build'), line('npm run build')],
      ],
      5,
    ),
  )(
    'a group goes where each of its items would go alone, or is refused, behind %s',
    async (_what, files, others, item) => {
      await expectAsAlone(project(files), others, item);
    },
  );

  it
    .runIf(thorough)
    .each([
      'gzip N.txt',
      'cp N.txt out/N.txt',
      'wc -l N.txt > N.count',
      'rm N.txt',
      'put N',
      'cp N /opt/app',
      'git push N',
    ])('a full group of `%s` is taken', async (text) => {
    const others = many(GROUP_ITEMS_MAX - 1, (at) => text.replaceAll('N', String(at)));
    expect(await expectAsAlone(project(), others, line(text))).toBe(true);
  });
});
