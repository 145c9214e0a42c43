// What is known of a tool with a file in `src/toolchains` stands in that file. This test searches the
// rest of `src` for central lists: constants whose texts, patterns or keys name several tools.
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, it } from 'vitest';
import { defaultClassPatterns } from '../../src/commands/rules/classes/default-class-patterns.ts';
import { KNOWN_TOOLS } from '../../src/platform/machine/version-questions.ts';
import { canonicalName } from '../../src/settings/rules/command-pattern.ts';
import type { Toolchain } from '../../src/toolchains/forms/toolchain.ts';
import * as toolchains from '../../src/toolchains/index.ts';
import { wordSet, wordsIn } from '../../src/util/index.ts';

const ROOT = resolve(import.meta.dirname, '../../src');

const LOADED_BY_RUNNER = 'the runner needs it, and loads no toolchain';
const OF_SPLIT = '`--split` has code of its own for each tool that it catches';
const READER = 'it belongs to the reader of one tool, which says what that tool runs or writes';
const KEYS_OF_CODE = 'its keys choose code that is no data of a toolchain';
const ONE_TOOL = 'no other tool with a file has this fact, so it gets no field';
const OTHER_MEANING = 'the word does not mean the tool here';

/** A key is a folder, a file, `FILE CONSTANT`, or `FILE CONSTANT TOOL`. */
const EXCEPTIONS: Readonly<Record<string, string>> = {
  'settings/rules/command-pattern.ts': 'short commands need it, and load no toolchain',
  'agents/shims/folder.ts USUAL_PATHS': 'each start of a shell needs it, and loads no toolchain',
  'commands/rules/environment/server-tools.ts': LOADED_BY_RUNNER,
  'platform/system/macos.ts XCODE_STUBS': LOADED_BY_RUNNER,
  protocol: 'it comes before the toolchains in the order of subjects',

  'agents/claude-permissions.ts KEPT_IN_AUTO': 'it notes what Claude Code was seen to do',
  'jobs/rules/history/command-key.ts': 'its keys lie on the disks of users, so it may not change',
  'commands/local-servers.ts JAVA_PROGRAMS java': 'tools without a file run on Java',
  'commands/rules/tools/needed-tools.ts IMPLIED java': 'tools without a file run on Java',

  split: OF_SPLIT,
  'commands/rules/test-runners.ts': OF_SPLIT,

  'commands/rails-databases.ts': READER,
  'commands/rules/recipes': READER,
  'commands/tasks/nx-targets.ts': READER,
  'commands/tasks/taskfile.ts': READER,
  'commands/tasks/tox.ts': READER,
  'commands/tools/go-packages.ts': READER,
  'sync/packages': READER,

  'commands/rules/classes/task-tools.ts READERS': KEYS_OF_CODE,
  'commands/rules/shell/printed-paths.ts PRINTERS go': KEYS_OF_CODE,
  'commands/tasks/followed-tasks.ts READERS': KEYS_OF_CODE,
  'commands/tools/suite-paths.ts SELECTORS': KEYS_OF_CODE,
  'commands/tools/tool-stores.ts STORES': KEYS_OF_CODE,

  'platform/machine/tool-versions.ts MANAGER_VARIABLE rustup': ONE_TOOL,
  'platform/machine/tool-versions.ts SHIM': ONE_TOOL,
  'platform/service/lasting-path.ts LINKS': ONE_TOOL,
  'sync/rules/sent-dependencies.ts PNPM_OFFLINE': ONE_TOOL,
  'sync/rules/tool-config-files.ts HARMLESS_NAMES npm': ONE_TOOL,

  'commands/rules/classes/default-class-patterns.ts builds make': OTHER_MEANING,
  'commands/rules/environment/variable-tables.ts isOfToolchain ld': OTHER_MEANING,
  'commands/rules/shell/inner-commands.ts SCRIPTS_OF_TOOLS py': OTHER_MEANING,
  'commands/tools/left-state.ts COVERAGE_FOLDERS': OTHER_MEANING,
  'mcp/tools/run-arguments.ts split': OTHER_MEANING,
  'sync/origin/project-settings.ts sections': OTHER_MEANING,
  'sync/rules/tool-config-files.ts CONFIG_EXTENSIONS': OTHER_MEANING,
  'sync/scan/secret-places.ts CODE': OTHER_MEANING,
};

/** These are also words or extensions, so they count only in a list that names other tools. */
const AMBIGUOUS = wordSet('ar as bundle cc coverage cpp jar ld node py venv');

const COMMENT = /^\s*(?:\/\/|\/?\*).*$/gm;
/** Captures the name and the value of a constant at the top of a file, unless it is a function. */
const CONSTANT = /^(?:export )?const (\w+)[^=]*? =\s+(?![\s(<]|async )([^]*?);$(?=\n(?:\S|$))/gm;
const STRING = /'(?:\\.|[^'\\\n])*'|"(?:\\.|[^"\\\n])*"|`(?:\\.|[^`\\])*`/;
const PATTERN = /(?<=^|[(,:[]\s*)\/(?:\\.|\[(?:\\.|[^\]\\])*\]|[^/\n[\\])+\//;
const KEY = /\w+(?=:)/;
const LITERAL = new RegExp([STRING, PATTERN, KEY].map(({ source }) => source).join('|'), 'g');
const SENTENCE = / (?:the|is|to|that|and|of|with|for) /;

const programOf = (pattern: string): string => wordsIn(pattern)[0] ?? '';

/** By tool, the name of its file. */
function filesOfTools(all: Readonly<Record<string, Pick<Toolchain, 'programs' | 'commands'>>>) {
  return new Map(
    Object.entries(all).flatMap(([file, { programs, commands }]) => {
      const patterns = Object.values<readonly string[]>({ ...commands }).flat();
      const tools = [...Object.keys(programs).flatMap(wordsIn), ...patterns.map(programOf)];
      return tools.map((tool) => [tool, `${file}.ts`] as const);
    }),
  );
}

const ALL_TOOLS = new Set([...KNOWN_TOOLS, ...defaultClassPatterns.heavy.map(programOf)]);

/** A tool is also named by its files and variables: `.cargo/bin`, `pytest.ini`, `GRADLE_OPTS`. */
function namesIn(value: string): string[] {
  const literals = (value.match(LITERAL) ?? []).filter((literal) => !SENTENCE.test(literal));
  const text = literals.join(' ').replaceAll(/\\\w|node_modules/g, ' ');
  const words = text.toLowerCase().match(/[\w+.-]+/g) ?? [];
  return [...new Set(words.map((word) => /[^._]+/.exec(word)?.[0] ?? ''))];
}

/** For each tool with a file that stands in a central list: `FILE CONSTANT TOOL`. */
function entriesIn(path: string, text: string, files: ReadonlyMap<string, string>): string[] {
  const fileOf = (name: string) => files.get(name) ?? files.get(canonicalName(name));
  return [...text.replace(COMMENT, '').matchAll(CONSTANT)].flatMap(([, constant, value = '']) => {
    const names = namesIn(value);
    const owners = names
      .filter((name) => !AMBIGUOUS.has(name))
      .flatMap((name) => fileOf(name) ?? (ALL_TOOLS.has(name) ? name : []));
    const tools = new Set(owners).size > 1 ? names.filter(fileOf) : [];
    return tools.map((tool) => `${path} ${constant} ${tool}`);
  });
}

const FILES = filesOfTools(toolchains);
const ENTRIES = readdirSync(ROOT, { recursive: true, encoding: 'utf8' })
  .filter((path) => path.endsWith('.ts') && !path.startsWith('toolchains/'))
  .flatMap((path) => entriesIn(path, readFileSync(join(ROOT, path), 'utf8'), FILES));

const covers = (exception: string, entry: string): boolean =>
  `${entry} `.startsWith(`${exception} `) || entry.startsWith(`${exception}/`);

it('a tool that has a file in src/toolchains stands in no central list', () => {
  const toMove = ENTRIES.filter(
    (entry) => !Object.keys(EXCEPTIONS).some((exception) => covers(exception, entry)),
  );
  expect(toMove, "Move these entries to their tool's file, or add an exception").toEqual([]);
});

it('each exception for a central list is still needed', () => {
  const needless = Object.keys(EXCEPTIONS).filter(
    (exception) => !ENTRIES.some((entry) => covers(exception, entry)),
  );
  expect(needless).toEqual([]);
});

it.each([
  { form: 'words', value: "wordSet('eslint dart')" },
  { form: 'patterns of commands', value: "[\n  ...of('dart', 'pub'),\n  'mypy',\n]" },
  { form: 'keys', value: "{ dart: '-o', shfmt: '-i' }" },
  { form: 'a regular expression', value: String.raw`/\b(?:dart|mypy)\b/` },
  { form: 'variables', value: "'DART_* CONAN_*'" },
  { form: 'folders', value: "['.dart_tool', '.mypy_cache']" },
])('a new toolchain is told of its entry in a central list of $form', ({ value }) => {
  const dart = { ...toolchains.zig, programs: { dart: {} } };
  const found = entriesIn('a.ts', `const LIST = ${value};\n`, filesOfTools({ dart }));
  expect(found).toEqual(['a.ts LIST dart']);
});

/** The examples in the help of commands show real lines. */
const WITH_EXAMPLES = 'cli/quick-commands.ts';
const SHELL_COMMENT = /^\s*#.*$/gm;

it('the code of sync and cli asks the toolchains, and does not name Cargo', () => {
  const codeOf = (path: string): string =>
    readFileSync(join(ROOT, path), 'utf8').replace(
      path.endsWith('.sh') ? SHELL_COMMENT : COMMENT,
      '',
    );
  const naming = readdirSync(ROOT, { recursive: true, encoding: 'utf8' })
    .filter((path) => /^(?:sync|cli)\/.*\.(?:ts|sh)$/.test(path))
    .flatMap((path) =>
      codeOf(path)
        .split('\n')
        .map((line) => ({ path, line })),
    )
    .filter(({ line }) => /cargo|crate|rustc/i.test(line))
    .filter(({ path, line }) => path !== WITH_EXAMPLES || !/['"]meshwork /.test(line));
  expect(naming, 'Move this to src/toolchains, behind a field of `Toolchain`').toEqual([]);
});
