// Reads the scripts that npm, pnpm, Yarn and Bun run in other packages: `pnpm -r test`.
import { dirname, join, resolve } from 'node:path';
import { itemsBefore, wordSet } from '../../util/index.ts';
import { operandsOf } from '../rules/operands.ts';
import { isRunAtTopLevel, scriptCallOf } from '../rules/shell/package-scripts.ts';
import { selectPackages } from './package-filters.ts';
import {
  findAbove,
  hasOnlyOptions,
  hasWord,
  isComputed,
  type TaskCall,
  type TaskStep,
  unreadUnless,
  valuesAfter,
} from './task-call.ts';
import {
  asGuesses,
  findWorkspace,
  findWorkspaceRoot,
  listed,
  packageIn,
  scriptSteps,
} from './workspace.ts';

const FOLDER_OPTION = /^(?:-C|--dir|--prefix|--cwd)$/;
const FILTER_OPTION = /^(?:-F|--filter|--filter-prod)$/;
const NPM_FILTER_OPTION = /^(?:-w|--workspace)$/;
const EVERY_PACKAGE = /^(?:-r|--recursive|recursive|m|-ws|--workspaces|workspaces)$/;
const WITH_ROOT = /^(?:--include-workspace-root|-iwr|foreach)$/;
const WITH_ROOT_SETTING = /^include-?workspace-?root\W+true/im;
const OPTIONS = wordSet(`-C --dir --prefix --cwd -F --filter --filter-prod -w --workspace -r
  --recursive -ws --workspaces --workspace-root --include-workspace-root -iwr --if-present -s --silent
  --quiet --loglevel --reporter --color --no-color --stream --aggregate-output --parallel --sequential --sort
  --no-sort --bail --no-bail --workspace-concurrency --elide-lines --bun`);
/** Those of `yarn workspaces foreach`, whose letters may stand together. */
const FOREACH_OPTION =
  /^-[ARWiptvj]+\d*$|^--(?:all|worktree|from|since|include|exclude|no-private|jobs|interlaced|verbose|topological(?:-dev)?)$/;

export async function stepsOfManager(call: TaskCall): Promise<readonly TaskStep[]> {
  const { program, invocation, words } = call;
  const script = scriptCallOf(program, invocation.args);
  if (script === null) return [];

  if (program === 'npm') {
    const { operands } = operandsOf(program, invocation.args);
    const rest = operands.slice(Math.max(operands.indexOf(script.name), 0) + 1);
    const steps = await stepsOfScript(call, words, script.name, rest);
    return unreadUnless(hasOnlyOptions(OPTIONS, words), steps);
  }

  const args = script.args.map(({ text }) => text);
  if (program === 'yarn' && isRunAtTopLevel(invocation.args)) {
    const folder = (await findWorkspaceRoot(call)) ?? call.folder;
    return stepsOfScript({ ...call, folder }, [], script.name, args);
  }

  // Whether options after the script's name are the manager's differs between its versions.
  const before = itemsBefore(words, (word) => word === script.name);
  const others = before.filter(
    (word) => !(before.includes('foreach') && FOREACH_OPTION.test(word)),
  );
  const found = await stepsOfScript(call, before, script.name, args);
  const steps = unreadUnless(hasOnlyOptions(OPTIONS, others), found);
  if (before.length >= words.length - 1) return steps;
  const more = await stepsOfScript(call, words, script.name, args);
  const isNew = (step: TaskStep): boolean => !steps.some(({ folder }) => folder === step.folder);
  return [...steps, ...asGuesses(more.filter(isNew), true)];
}

/** @param options the words that are meant for the manager */
async function stepsOfScript(
  { program, reader, folder: start }: TaskCall,
  options: readonly string[],
  name: string,
  args: readonly string[],
): Promise<readonly TaskStep[]> {
  const named = valuesAfter(FOLDER_OPTION, options).at(-1) ?? '.';
  if (isComputed(named)) return [];
  const place = { folder: resolve(start, named), reader };

  const filters =
    program === 'yarn'
      ? valuesAfter(/^workspace$/, options)
      : valuesAfter(program === 'npm' ? NPM_FILTER_OPTION : FILTER_OPTION, options);
  const choosesPackages = filters.length > 0 || hasWord(EVERY_PACKAGE, options);
  const choosesRoot = program === 'pnpm' && hasWord(/^(?:-w|--workspace-root)$/, options);
  if (!choosesPackages && !choosesRoot) {
    const manifest = await findAbove(place, ['package.json']);
    if (manifest === null || (named !== '.' && dirname(manifest) !== place.folder)) return [];
    return scriptSteps(await packageIn(await listed(dirname(manifest))), name, args);
  }

  const workspace = await findWorkspace(place);
  if (workspace === null) return [];
  const { root } = workspace;
  if (!choosesPackages) return scriptSteps(root, name, args);

  const settings = await Promise.all(
    ['.npmrc', 'pnpm-workspace.yaml'].map((file) => reader.text(join(root.folder, file))),
  );
  const hasRoot =
    choosesRoot || hasWord(WITH_ROOT, options) || WITH_ROOT_SETTING.test(settings.join('\n'));
  const { packages, isGuess } = selectPackages(workspace, filters, place.folder);
  const owners = new Set(hasRoot ? [root, ...packages] : packages);
  const steps = [...owners].flatMap((owner) => scriptSteps(owner, name, args));
  return asGuesses(steps, isGuess || options.includes('foreach'));
}
