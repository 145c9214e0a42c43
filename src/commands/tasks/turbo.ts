// Reads the package scripts that `turbo run` starts, with those that they depend on.
import { itemsBefore, wordSet } from '../../util/index.ts';
import { operandsOf } from '../rules/operands.ts';
import { selectPackages } from './package-filters.ts';
import {
  hasOnlyKeys,
  hasOnlyOptions,
  hasWord,
  isComputed,
  type Table,
  tableOf,
  type TaskCall,
  type TaskStep,
  textsOf,
  unreadUnless,
  valueAt,
  valuesAfter,
} from './task-call.ts';
import { stepsOfGraph, type Task, unreadStep } from './task-graph.ts';
import { findWorkspace, jsonIn, type Package, packageAround, scriptSteps } from './workspace.ts';

const SUBCOMMANDS =
  wordSet(`bin boundaries completion daemon devtools docs gen generate info link login
  logout ls prune query scan telemetry unlink watch`);
const OPTIONS = wordSet(`-F --filter --affected --only --force --cache --no-cache --cache-dir
  --remote-only --concurrency --parallel --continue --env-mode --summarize --output-logs --log-order
  --log-prefix --ui --color --no-color --daemon --no-daemon --no-update-notifier -v -vv --verbosity`);
const FILE_KEYS = wordSet(`$schema extends tasks pipeline globalDependencies globalEnv
  globalPassThroughEnv envMode ui daemon concurrency cacheDir cacheMaxAge cacheMaxSize remoteCache
  noUpdateNotifier dangerouslyDisablePackageManagerCheck tags boundaries agentGuidance futureFlags`);
const FUTURE_FLAGS = wordSet(`affectedUsingTaskInputs watchUsingTaskInputs errorsOnlyShowHash
  hashFilePermissions longerSignatureKey pruneIncludesGlobalFiles`);
const TASK_KEYS = wordSet(`dependsOn with description cache inputs outputs env passThroughEnv
  outputLogs outputMode interruptible tags`);
const ROOT_NAME = '//';

export async function stepsOfTurbo(call: TaskCall): Promise<readonly TaskStep[]> {
  const { invocation, words, passedOn, folder } = call;
  const own = itemsBefore(invocation.args, ({ text }) => text === '--');
  const { operands } = operandsOf('turbo', own);
  const isUnclear = operands.some(isComputed) || hasWord(/^--(?:cwd|root-turbo-json)$/, words);
  const found = isUnclear || SUBCOMMANDS.has(operands[0] ?? '') ? null : await findWorkspace(call);
  if (found === null) return [];

  const root = { ...found.root, name: ROOT_NAME };
  const { packages } = found;
  const configOf = async (owner: Package): Promise<Table> =>
    (await jsonIn(owner, 'turbo.json')) ?? (await jsonIn(owner, 'turbo.jsonc')) ?? {};
  const configs = await Promise.all([root, ...packages].map(configOf));
  const [ofRoot = {}, ...ofPackages] = configs.map((one) =>
    tableOf(one['tasks'] ?? one['pipeline']),
  );
  if (Object.keys(ofRoot).length === 0) return [];

  const byName = new Map([root, ...packages].map((one) => [one.name, one]));
  /** A task is written `build`, `web#build`, or `^build` for that of the owner's dependencies. */
  const tasksNamed = (written: string, owner: Package, isGuess = false): Task<Package>[] => {
    const [, caret, other, name = ''] = /^(\^)?(?:(.*)#)?(.*)/.exec(written) ?? [];
    const names = caret === undefined ? textsOf(other) : owner.needs;
    const owners = (caret ?? other) ? names.flatMap((one) => byName.get(one) ?? []) : [owner];
    return owners.map((one) => ({ owner: one, name, isGuess }));
  };

  // Without a filter, turbo keeps to the package in which it is started.
  const filters = valuesAfter(/^(?:-F|--filter)$/, words);
  const around = filters.length === 0 ? packageAround(packages, folder) : undefined;
  const selection = selectPackages({ root, packages }, filters, folder);
  const isGuess = selection.isGuess || words.includes('--affected');
  const mayRunRoot = isGuess || filters.every((one) => one.startsWith('!'));
  const owners = around ? [around] : [...selection.packages, ...(mayRunRoot ? [root] : [])];
  const asked = owners
    .flatMap((owner) => operands.flatMap((task) => tasksNamed(task, owner, isGuess)))
    .filter(({ owner, name }) => owner !== root || `${ROOT_NAME}#${name}` in ofRoot);

  const steps = stepsOfGraph(asked, (task) => {
    const { owner, name } = task;
    // A package's own turbo.json may extend that of any other package.
    const hasConfig = Object.keys(ofPackages[packages.indexOf(owner)] ?? {}).length > 0;
    const entries = [
      valueAt(ofRoot, `${owner.name}#${name}`) ?? valueAt(ofRoot, name),
      ...(hasConfig ? ofPackages.flatMap((tasks) => valueAt(tasks, name) ?? []) : []),
    ];
    const listed = (key: string): string[] => entries.flatMap((one) => textsOf(valueAt(one, key)));
    const hasOwnCommand = entries.some((one) => valueAt(one, 'command') !== undefined);
    const args = operands.includes(name) ? passedOn : [];
    const isKnown = entries.every((one) => hasOnlyKeys(TASK_KEYS, one));
    return {
      steps: hasOwnCommand
        ? [unreadStep(task)]
        : unreadUnless(isKnown, scriptSteps(owner, name, args)),
      dependsOn: [...new Set([...listed('dependsOn'), ...listed('with')])].flatMap((one) =>
        tasksNamed(one, owner),
      ),
    };
  });
  return unreadUnless(hasOnlyOptions(OPTIONS, words) && configs.every(isKnownConfig), steps);
}

const isKnownConfig = (config: Table): boolean =>
  hasOnlyKeys(FILE_KEYS, config) && hasOnlyKeys(FUTURE_FLAGS, config['futureFlags']);
