/** Types the commands that the pages of the guide show, each page in a project of its own. */
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { parse } from 'smol-toml';
import { afterAll, expect, it, onTestFinished } from 'vitest';
import { configSchema } from '../../src/settings/config-schema.ts';
import { checkProjectSettings } from '../../src/sync/origin/project-settings.ts';
import { typeCommands } from '../fixtures/guide-reader.ts';
import {
  type Block,
  blocksOf,
  commandsOf,
  MANUAL_PAGES,
  type ShownCommand,
} from '../fixtures/manual-pages.ts';
import { lacks } from '../fixtures/needs.ts';
import { CLI, TestMesh } from '../fixtures/nodes.ts';
import { temporaryFolders } from '../fixtures/temporary-folder.ts';
import { UnlikeMachines } from '../fixtures/unlike-machines.ts';

const PAGE_MS_MAX = 400_000;
const MACS_PAGE = 'docs/macs-and-builder.md';
/** It begins with an empty machine, and getting-started.test.ts follows it. */
const FIRST_PAGE = 'docs/getting-started.md';

const GUIDE = MANUAL_PAGES.filter((page) => dirname(page) === 'docs' && page !== FIRST_PAGE);

/** For each page, the blocks that can't run here: some words of the block, and the reason. */
const NOT_RUN: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'docs/install.md': {
    'npm pack': 'getting-started.test.ts runs the same lines in an empty home.',
  },
  'docs/containers.md': {
    'docker compose up': 'It needs an engine. test/netns/containers.test.ts takes the same steps.',
  },
  'docs/ports.md': {
    'npx vite': 'It never ends, and needs a network for each node, as test/netns has.',
    DATABASE_URL: 'It needs a database, and a network for each node, as test/netns has.',
  },
  'docs/recipes.md': {
    'npm run dev': 'It never ends, and needs a project with a dev server.',
    'cargo test': 'It needs a toolchain and a project for Rust.',
    'uv sync': "It needs uv and Python's registry.",
    '--need gpu': 'It needs a GPU.',
  },
  'docs/terminals.md': { htop: 'It waits for keys. attach.test.ts types into such programs.' },
  'docs/ui.md': { 'ssh -L': 'It never ends, and needs a machine that ssh reaches.' },
  'docs/upgrading.md': {
    'npm install': 'It needs an installed node. upgrade-release.test.ts takes the same steps.',
    '.meshwork.upgrade': 'upgrade.test.ts reads this line, and runs it after a crash.',
  },
};

/** These must succeed, but what they print depends on load, timing or random ids. */
const HAS_VARYING_OUTPUT = /^meshwork (status|jobs|explain -- make|run --split)\b/;

/**
 * A page with such a command gets a mesh of its own. It changes a node, or its outcome depends on
 * what the nodes have learned of earlier jobs.
 */
const NEEDS_OWN_MESH = /\bmeshwork (promote|restart|drain|invite|run --split)\b/;

const NEEDS_OF_ALL = ['make', 'cc', 'mount namespaces'];
const FURTHER_NEEDS: Readonly<Record<string, readonly string[]>> = {
  [MACS_PAGE]: ['user namespaces', 'aarch64-linux-gnu-gcc'],
  'docs/builds.md': ['cmake', 'ninja', 'distcc'],
  'docs/recipes.md': ['cmake'],
};

const folder = temporaryFolders();

let sharedMesh: TestMesh | undefined;
afterAll(() => sharedMesh?.stop());

function commandsToType(page: string): ShownCommand[] {
  const excuses = Object.keys(NOT_RUN[page] ?? {});
  const canRun = ({ text }: Block): boolean => !excuses.some((words) => text.includes(words));
  return blocksOf(page).filter(canRun).flatMap(commandsOf);
}

async function meshFor(page: string): Promise<TestMesh> {
  if (page === MACS_PAGE) {
    const machines = await UnlikeMachines.start();
    onTestFinished(() => machines.stop());
    return machines.mesh;
  }
  if (!commandsToType(page).some(({ command }) => NEEDS_OWN_MESH.test(command)))
    return (sharedMesh ??= await TestMesh.start(['desk', 'tower']));
  const mesh = await TestMesh.start(['desk', 'tower']);
  onTestFinished(() => mesh.stop());
  return mesh;
}

/** Drops what differs from run to run: durations, and the widths of columns. */
const comparable = (text: string): string =>
  text
    .replaceAll(/ in [\d.]+ (ms|s|min)\b/g, '')
    .replaceAll(/\s+/g, ' ')
    .trim();

function expectShownOutput({ command, output }: ShownCommand, printed: string): void {
  if (HAS_VARYING_OUTPUT.test(command)) return;
  for (const shown of output.flatMap((line) => line.split('…')))
    expect(comparable(printed), command).toContain(comparable(shown));
}

for (const page of GUIDE) {
  const shown = commandsToType(page);
  if (shown.length === 0) continue;
  it.skipIf(lacks(...NEEDS_OF_ALL, ...(FURTHER_NEEDS[page] ?? [])))(
    `the commands of ${page} succeed, and print what the page shows`,
    async () => {
      const mesh = await meshFor(page);
      const printed = await typeCommands(
        mesh,
        shown.map(({ command }) => command),
      );
      for (const [index, one] of shown.entries()) expectShownOutput(one, printed[index] ?? '');
    },
    PAGE_MS_MAX,
  );
}

it('every block of the guide names its language, so that no command escapes this test', () => {
  const isUnknown = ({ language }: Block): boolean =>
    !['sh', 'console', 'toml', 'json', 'text'].includes(language);
  expect(GUIDE.flatMap(blocksOf).filter(isUnknown)).toEqual([]);
});

it('each reason for not running a block of the guide belongs to exactly one block', () => {
  for (const [page, reasons] of Object.entries(NOT_RUN)) {
    for (const words of Object.keys(reasons))
      expect(
        blocksOf(page).filter(({ text }) => text.includes(words)),
        `${page}: ${words}`,
      ).toHaveLength(1);
  }
});

it('the manual gives meshwork only options that exist, even in commands that are not run', () => {
  const optionsIn = (text: string): string[] => text.match(/--[a-z][a-z-]*/g) ?? [];
  const manPage = readFileSync(join(dirname(CLI), 'meshwork.1'), 'utf8').replaceAll('\\-', '-');
  const known = new Set(optionsIn(manPage));
  // The words of meshwork end where the user's command, a comment or another command begins.
  const calls = ['README.md', ...MANUAL_PAGES].flatMap(
    (page) => readFileSync(page, 'utf8').match(/\bmeshwork .*?(?= -- |[`#|&\n])/g) ?? [],
  );
  expect(calls.flatMap(optionsIn).filter((option) => !known.has(option))).toEqual([]);
});

it('all settings that the manual shows are valid for a node or for a project', async () => {
  const examples = MANUAL_PAGES.flatMap(blocksOf).filter(({ language }) => language === 'toml');
  for (const { text } of examples) {
    if (configSchema.safeParse(parse(text)).success) continue;
    const project = folder();
    writeFileSync(join(project, '.meshwork.toml'), text);
    expect(await checkProjectSettings(project), text).toMatchObject({ ok: true });
  }
});
