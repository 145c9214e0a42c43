// Tells what a target of an nx project runs: a command, a package script, an executor, or what a
// plugin infers.
import { relative, resolve } from 'node:path';
import { byNames, holdsPath, wordSet } from '../../util/index.ts';
import { classOfName } from '../rules/classes/names.ts';
import { fitsGlob } from '../rules/task-globs.ts';
import {
  hasOnlyKeys,
  listOf,
  type Table,
  tableOf,
  type TaskStep,
  textsOf,
  UNKNOWN,
  UNREAD,
  unreadUnless,
  valueAt,
  variablesOf,
  withWords,
} from './task-call.ts';
import { type Package, scriptSteps } from './workspace.ts';

export interface Project extends Package {
  /** Its folder, from the root of the workspace. */
  readonly path: string;
  /** Its project.json, and the key `nx` of its package.json. */
  readonly configs: readonly Table[];
}

interface NxRun {
  readonly root: string;
  readonly nxJson: Table;
  readonly configuration: string | undefined;
}

const TARGET_KEYS = wordSet(`executor command options configurations defaultConfiguration dependsOn
  inputs outputs cache parallelism metadata`);
/** Those of commands and scripts. nx would append any other one to the command. */
const COMMAND_OPTIONS = wordSet(
  'command commands script args cwd env parallel color forwardAllArgs',
);
/** Those of the well-known executors that only choose sources, tests or the form of products. */
export const TOOL_OPTIONS =
  wordSet(`jestConfig config configFile tsConfig webpackConfig project main
  index browser polyfills assets styles scripts inlineStyleLanguage fileReplacements baseHref budgets
  outputPath outputHashing optimization sourceMap namedChunks extractLicenses generatePackageJson
  compiler target platform format bundle external mode lintFilePatterns fix quiet maxWarnings ci
  coverage codeCoverage reportsDirectory passWithNoTests runInBand maxWorkers bail silent run testFile
  testFiles testNamePattern testPathPattern testPathPatterns reporter reporters`);

/** The tools of well-known executors, without the scope `@nx` or `@nrwl`. */
const EXECUTORS = byNames({
  'jest:jest': 'jest',
  'vite:test vitest:test': 'vitest run',
  'eslint:lint linter:eslint': 'eslint',
  'js:tsc': 'tsc',
  'js:swc': 'swc',
  'vite:build': 'vite build',
  'esbuild:esbuild': 'esbuild',
  'rollup:rollup': 'rollup',
  'webpack:webpack': 'webpack',
  'rspack:rspack': 'rspack build',
  'next:build': 'next build',
  'storybook:build': 'storybook build',
  'angular:package angular:ng-packagr-lite': 'ng-packagr',
  'angular:application @angular/build:application @angular-devkit/build-angular:application':
    'ng build',
  'playwright:playwright': 'playwright test',
  'cypress:cypress': 'cypress run',
  'nx:noop': 'true',
});

/** For each well-known plugin, the tools of its targets by their usual names. */
const PLUGINS = byNames<Readonly<Record<string, string>>>({
  eslint: { lint: 'eslint' },
  jest: { test: 'jest' },
  vitest: { test: 'vitest run' },
  vite: { build: 'vite build', test: 'vitest run', typecheck: 'tsc' },
  'js/typescript': { build: 'tsc', typecheck: 'tsc' },
  js: {},
  webpack: { build: 'webpack' },
  rspack: { build: 'rspack build' },
  rsbuild: { build: 'rsbuild build', typecheck: 'tsc' },
  nuxt: { build: 'nuxt build' },
  rollup: { build: 'rollup' },
  next: { build: 'next build' },
  'react/router-plugin': { build: 'react-router build', typecheck: 'tsc' },
  storybook: { 'build-storybook': 'storybook build' },
  playwright: { e2e: 'playwright test' },
  cypress: { e2e: 'cypress run', 'component-test': 'cypress run' },
});

const withoutScope = (name: string): string => name.replace(/^@(?:nx|nrwl)\/|\/plugin$/g, '');

/** The tools of an entry of `plugins`; undefined unless that plugin is well known. */
function toolsOfPlugin(entry: unknown): Readonly<Record<string, string>> | undefined {
  const [plugin = ''] = textsOf(valueAt(entry, 'plugin') ?? entry);
  return plugin.startsWith('@nx/') ? PLUGINS.get(withoutScope(plugin)) : undefined;
}

export const hasUnknownPlugin = (nxJson: Table): boolean =>
  listOf(nxJson['plugins']).some((entry) => toolsOfPlugin(entry) === undefined);

/** What the plugins may run for a target. Which projects they give it to is not looked at. */
function inferredLines(nxJson: Table, name: string): string[] {
  return listOf(nxJson['plugins']).flatMap((entry) => {
    const known = toolsOfPlugin(entry);
    if (known === undefined) return UNREAD;

    const options = valueAt(entry, 'options');
    const lines = Object.entries(known).flatMap(([usual, line], at) => {
      const [given = usual] = textsOf(
        valueAt(options, `${usual}TargetName`) ??
          valueAt(options, usual, 'targetName') ??
          (at === 0 ? valueAt(options, 'targetName') : undefined),
      );
      return given === name ? line : [];
    });
    // The plugins have further targets, such as `serve`.
    const mayBeOther = JSON.stringify(options ?? {}).includes(`:"${name}"`);
    return lines.length === 0 && (mayBeOther || classOfName(name) === 'bound') ? UNREAD : lines;
  });
}

const firstOf = (layers: readonly unknown[], ...keys: readonly string[]): unknown =>
  layers.map((layer) => valueAt(layer, ...keys)).find((value) => value !== undefined);

const executorOf = (layers: readonly unknown[]): string | undefined =>
  layers
    .flatMap((layer) =>
      valueAt(layer, 'command') ? 'nx:run-commands' : valueAt(layer, 'executor'),
    )
    .find((executor) => typeof executor === 'string');

export function targetOf(
  project: Project,
  name: string,
  args: readonly string[],
  run: NxRun,
): { readonly steps: readonly TaskStep[]; readonly dependsOn: readonly unknown[] } {
  const own = project.configs.flatMap((config) => valueAt(config, 'targets', name) ?? []);
  const scripts = scriptSteps(project, name, args);
  const ownExecutor = executorOf(own) ?? (scripts.length > 0 ? 'nx:run-script' : undefined);
  const inferred = ownExecutor === undefined ? inferredLines(run.nxJson, name) : [];
  if (own.length + scripts.length + inferred.length === 0) return { steps: [], dependsOn: [] };

  const allDefaults = run.nxJson['targetDefaults'];
  const defaults = Object.entries(tableOf(allDefaults))
    .filter(([key]) => key === ownExecutor || fitsGlob(key, name))
    .map(([, entry]) => entry);
  const layers = [...own, ...defaults];
  const dependsOn = [
    ...layers.flatMap((layer) => listOf(valueAt(layer, 'dependsOn'))),
    ...(inferred.some((line) => /tsc|build|webpack|rollup/.test(line)) ? [`^${name}`] : []),
  ];

  const step = { name, folder: project.folder };
  // Lists of defaults have filters, which are not read.
  if ([allDefaults, ...defaults].some(Array.isArray))
    return { steps: [{ ...step, lines: [UNREAD] }], dependsOn };

  const options = optionsOf(layers, run);
  const flags = ['watch', 'browser'].flatMap((flag) => (options[flag] ? `--${flag}` : []));
  const words = [...flags, ...args];
  const executor = ownExecutor ?? executorOf(defaults);
  const hasCommands = (options['command'] ?? options['commands']) !== undefined;

  const hasKnownKeys = layers.every((layer) => hasOnlyKeys(TARGET_KEYS, layer));
  const isKnownCommand = hasKnownKeys && hasOnlyKeys(COMMAND_OPTIONS, options);

  if (executor === 'nx:run-script') {
    const [script = name] = textsOf(options['script']);
    return { steps: unreadUnless(isKnownCommand, scriptSteps(project, script, words)), dependsOn };
  }
  if (executor === 'nx:run-commands' || (executor === undefined && hasCommands)) {
    const commands = commandsOf(project, options, words, run);
    return { steps: [{ name, ...commands, isUnread: !isKnownCommand }], dependsOn };
  }

  const tools =
    executor === undefined ? inferred : [EXECUTORS.get(withoutScope(executor)) ?? UNREAD];
  const lines = tools.map((tool) => withWords(tool, words));
  const output = resolve(run.root, textsOf(options['outputPath'])[0] ?? '.');
  const isKnown = hasKnownKeys && hasOnlyKeys(TOOL_OPTIONS, options) && holdsPath(run.root, output);
  const isGuess = executor === undefined;
  return { steps: [{ ...step, lines, isGuess, isUnread: !isKnown }], dependsOn };
}

/** @param layers the definitions of a target, the strongest first */
function optionsOf(layers: readonly unknown[], run: NxRun): Table {
  const [configuration = ''] = textsOf(
    run.configuration ?? firstOf(layers, 'defaultConfiguration'),
  );
  const tables = [
    ...layers.map((layer) => valueAt(layer, 'configurations', configuration)),
    ...layers.flatMap((layer) => [
      { command: valueAt(layer, 'command') },
      valueAt(layer, 'options'),
    ]),
  ];
  const entries = tables.toReversed().flatMap((table) => Object.entries(tableOf(table)));
  return Object.fromEntries(entries.filter(([, value]) => value !== undefined));
}

function commandsOf(
  project: Project,
  options: Table,
  words: readonly string[],
  { root }: NxRun,
): Pick<TaskStep, 'folder' | 'lines' | 'variables'> {
  const filled = (text: string): string =>
    text
      .replaceAll(/\{args\.?([\w-]*)\}/g, (_, key: string) => textsOf(options[key]).join(' '))
      .replaceAll('{projectRoot}', () => relative(root, project.folder) || '.')
      .replaceAll('{projectName}', () => project.name)
      .replaceAll('{workspaceRoot}', '.')
      .replaceAll(/\{(?:options|project)\.[\w.]+\}/g, UNKNOWN);
  const commands = [...listOf(options['command']), ...listOf(options['commands'])]
    .map((one) => textsOf(valueAt(one, 'command') ?? one)[0] ?? UNREAD)
    .map((one) => withWords(filled([one, ...textsOf(options['args'])].join(' ')), words));
  const [cwd = '.'] = textsOf(options['cwd']);
  return {
    folder: resolve(root, filled(cwd)),
    lines: commands.length > 0 ? commands : [UNREAD],
    variables: variablesOf(options['env'], filled),
  };
}
