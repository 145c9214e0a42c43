// Recognises calls of package scripts, such as `npm run build`, and guesses a script's class from
// its name.
import {
  type CommandArg,
  type CommandClass,
  lookupTable,
  operandsOf,
} from '../../../settings/rules/command-pattern.ts';
import { wordSet } from '../word-lists.ts';

export interface ScriptCall {
  /** As typed, for people: `npm run build`. */
  readonly label: string;
  readonly name: string;
  readonly args: readonly CommandArg[];
  /** The script belongs to another package than that of the current directory. */
  readonly elsewhere: boolean;
  /**
   * If there is no such script, the name may be an executable of node_modules, as in `yarn jest`.
   */
  readonly orExecutable: boolean;
}

const NPM_TEST = new Set(['test', 't', 'tst']);
const NPM_RUN = new Set(['run', 'run-script', 'rum', 'urn']);
const LIFECYCLE = new Set(['test', 'start', 'stop', 'restart']);

/** Subcommands of each manager, which are never a script's name. */
const SUBCOMMANDS: ReadonlyMap<string, ReadonlySet<string>> = lookupTable({
  yarn: wordSet(`add audit autoclean bin cache check config constraints create dedupe dlx exec explain generate-lock-entry global help
    import info init install licenses link list login logout node npm outdated owner pack patch plugin policies publish
    rebuild remove search set stage tag team unlink unplug up upgrade upgrade-interactive version versions why
    workspace workspaces`),
  pnpm: wordSet(`add approve-builds audit bin catalog cat-file cat-index ci clean-install config create dedupe deploy dlx doctor env exec fetch find-hash help i ic import
    init install install-clean install-test it licenses link list ll ln login logout ls outdated pack patch patch-commit patch-remove
    prune publish rb rebuild recursive remove rm root runtime self-update server setup store un uninstall unlink up update
    upgrade why`),
  bun: wordSet(`a add audit build c ci create exec help i info init install link outdated patch pm publish remove repl rm test unlink
    update upgrade why x`),
});

const ELSEWHERE_OPTIONS: ReadonlyMap<string, readonly string[]> = lookupTable({
  npm: ['--prefix', '-C', '-w', '--workspace', '--workspaces', '-ws'],
  yarn: ['--cwd'],
  pnpm: ['-C', '--dir', '--filter', '-F', '-r', '--recursive', '-w', '--workspace-root'],
  bun: ['--cwd', '--filter', '-F'],
});

/**
 * The script that `npm run X`, `npm test`, `yarn X`, `pnpm X`, `bun run X` or `node --run X` runs,
 * or null.
 */
export function scriptCallOf(name: string, args: readonly CommandArg[]): ScriptCall | null {
  if (name === 'node') return nodeRunCall(args);
  const builtIn = SUBCOMMANDS.get(name);
  if (name !== 'npm' && builtIn === undefined) return null;
  const { operands, options } = operandsOf(name, args);
  const isOfWorkspace = name === 'yarn' && args[0]?.text === 'workspace';
  const elsewhere =
    isOfWorkspace || (ELSEWHERE_OPTIONS.get(name) ?? []).some((option) => options.has(option));
  const call = (
    script: string,
    typed: string,
    orExecutable = false,
    moved = elsewhere,
  ): ScriptCall => ({
    label: typed,
    name: script,
    args: argsAfter(script, args),
    elsewhere: moved,
    orExecutable,
  });
  const [word = '', second = ''] = operands;
  if (NPM_RUN.has(word)) {
    if (second === '' || (name === 'bun' && /[./]/.test(second))) return null;
    return call(second, `${name} run ${second}`, name === 'bun' || name === 'yarn');
  }
  if ((name === 'npm' || name === 'pnpm') && NPM_TEST.has(word))
    return { ...call(word, `${name} ${word}`), name: 'test' };
  if (name === 'npm') return LIFECYCLE.has(word) ? call(word, `npm ${word}`) : null;
  if (name === 'pnpm' && (word === 'recursive' || word === 'm') && second !== '') {
    const script = NPM_RUN.has(second) ? (operands[2] ?? '') : second;
    return call(script, `pnpm -r ${script}`, false, true);
  }
  if (name === 'yarn' && word === 'workspaces') {
    const script = operands[operands.indexOf('run') + 1] ?? '';
    return operands.includes('run')
      ? call(script, `yarn workspaces run ${script}`, true, true)
      : null;
  }
  if (word === '' || builtIn?.has(word) === true || (name === 'bun' && /[./]/.test(word)))
    return null;
  return call(word, `${name} ${word}`, true);
}

function nodeRunCall(args: readonly CommandArg[]): ScriptCall | null {
  const at = args.findIndex((arg) => arg.text === '--run' || arg.text.startsWith('--run='));
  if (at < 0) return null;
  const inline = args[at]?.text.split('=')[1];
  const name = inline ?? args[at + 1]?.text ?? '';
  const rest = withoutDashes(args.slice(inline === undefined ? at + 2 : at + 1));
  return { label: `node --run ${name}`, name, args: rest, elsewhere: false, orExecutable: false };
}

function argsAfter(script: string, args: readonly CommandArg[]): readonly CommandArg[] {
  const at = args.findIndex((arg) => arg.text === script);
  return at < 0 ? [] : withoutDashes(args.slice(at + 1));
}

function withoutDashes(rest: readonly CommandArg[]): readonly CommandArg[] {
  const dashes = rest.findIndex((arg) => arg.text === '--');
  return dashes < 0 ? rest : [...rest.slice(0, dashes), ...rest.slice(dashes + 1)];
}

const LIVE_NAMES = new Set([
  'dev',
  'develop',
  'start',
  'serve',
  'server',
  'watch',
  'preview',
  'storybook',
]);
/** Script names that make a command `bound`, as those in LIVE_NAMES (servers and watchers) do. */
const BOUND_NAMES =
  wordSet(`deploy publish release up down stop restart install migrate seed prepare postinstall
  preinstall test-storybook open studio ios android electron docker`);
const HEAVY_NAMES =
  wordSet(`build test tests lint typecheck type-check types check compile bench benchmark coverage
  cover cov format fmt ci unit integration e2e bundle spec verify validate all build-all test-all dist`);

export const programsThatRunScripts = (): readonly string[] => [
  'npm',
  'run-s',
  'run-p',
  'npm-run-all',
  ...SUBCOMMANDS.keys(),
];

/**
 * The part of a name that decides: `deploy-prod` deploys, `docs-serve` serves, `build-server`
 * builds.
 */
const DECISIVE_PART = /^[a-z]+(?=[-_])|(?<=[-_])(?:serve|watch)$/g;

const partsOf = (name: string): string[] =>
  name.split(/[:.]/).flatMap((part) => [part, ...(part.match(DECISIVE_PART) ?? [])]);

/**
 * Whether a script's name says that it serves or watches: `dev` and `test:watch` do, `build:dev`
 * does not.
 */
export function servesByName(name: string): boolean {
  const parts = partsOf(name);
  if (parts.includes('watch') || parts.includes('serve')) return true;
  return (
    parts.some((part) => LIVE_NAMES.has(part)) &&
    !parts.some((part) => BOUND_NAMES.has(part) || HEAVY_NAMES.has(part))
  );
}

/**
 * Guesses the class of a script from its name: `dev` and `test:watch` are bound, `build` and `test`
 * heavy.
 */
export function classOfScriptName(name: string): CommandClass {
  const parts = partsOf(name);
  if (parts.some((part) => LIVE_NAMES.has(part) || BOUND_NAMES.has(part))) return 'bound';
  return parts.some((part) => HEAVY_NAMES.has(part)) ? 'heavy' : 'other';
}
