// Wrappers are programs that run another command, such as `timeout`, `env` or `npx`. This file
// lists them.
import { type CommandArg, nextOperand } from '../../../settings/rules/command-pattern.ts';
import { splitAtEquals } from '../../../util/index.ts';
import { byNames, phrasesIn } from '../word-lists.ts';

export interface Wrapper {
  /** Options whose value is the next word. */
  readonly valueOptions?: readonly string[];
  /** Options whose value is a shell line, such as `-c` of su. */
  readonly lineOptions?: readonly string[];
  /** Options that the inner command follows, such as `-m` of `uv run`. */
  readonly commandOptions?: readonly string[];
  /** Number of words before the inner command, such as the duration of timeout. */
  readonly operands?: number;
  /**
   * A version may stand before the command, as in `nvm exec 22 npm test` and
   * `hatch run +py=3.12 test`.
   */
  readonly mayNameVersion?: boolean;
  readonly assignments?: boolean;
  /**
   * `joined`: a single word is a shell line; `each`: every word is one; `first`: the first word is.
   * Else an argv.
   */
  readonly lines?: 'joined' | 'each' | 'first';
  /**
   * The inner command may come from node_modules, a virtualenv or the like, so PATH need not have
   * it.
   */
  readonly hasOwnSearchPath?: boolean;
  /** That environment also has its own compilers and other basic tools. */
  readonly bringsTools?: boolean;
  /** The inner word may name a task from the project's settings, as in `poetry run`. */
  readonly runsTasks?: boolean;
}

const SUDO = [
  '-u',
  '--user',
  '-g',
  '--group',
  '-h',
  '--host',
  '-p',
  '--prompt',
  '-C',
  '-r',
  '-t',
  '-U',
  '-D',
  '--chdir',
  '-R',
  '--chroot',
  '-T',
];
/**
 * For `operands`: the inner command follows an option or `--`, and all words before that name the
 * environment.
 */
const ANY = Number.POSITIVE_INFINITY;
const UV_RUN = {
  valueOptions: [
    '-w',
    '--with',
    '--with-editable',
    '--with-requirements',
    '-p',
    '--python',
    '--python-platform',
    '--extra',
    '--no-extra',
    '--group',
    '--no-group',
    '--only-group',
    '--package',
    '--directory',
    '--project',
    '--env-file',
    '--config-file',
    '--cache-dir',
    '--color',
    '--index',
    '--default-index',
    '-i',
    '--index-url',
    '--extra-index-url',
    '-f',
    '--find-links',
    '-P',
    '--upgrade-package',
    '--reinstall-package',
    '--refresh-package',
    '--index-strategy',
    '--keyring-provider',
    '--resolution',
    '--prerelease',
    '--exclude-newer',
    '--link-mode',
    '-C',
    '--config-setting',
    '--no-binary-package',
    '--no-build-package',
    '--allow-insecure-host',
    '--from',
    '-c',
    '--constraints',
    '-b',
    '--overrides',
  ],
  hasOwnSearchPath: true,
} as const;
const TASKS = { hasOwnSearchPath: true, runsTasks: true } as const;
const OWN_TOOLS = { hasOwnSearchPath: true, bringsTools: true } as const;
const CONDA_RUN = {
  ...OWN_TOOLS,
  valueOptions: ['-n', '-p', '--name', '--prefix', '--cwd'],
} as const;
const NPM_EXEC = {
  valueOptions: ['-p', '--package', '-w', '--workspace'],
  lineOptions: ['-c', '--call'],
  hasOwnSearchPath: true,
} as const;

export const PARALLEL: Wrapper = {
  valueOptions: [
    '-j',
    '--jobs',
    '-P',
    '--max-procs',
    '--joblog',
    '--results',
    '--res',
    '--delay',
    '--retries',
    '--timeout',
    '-a',
    '--arg-file',
    '-n',
    '-N',
    '--max-args',
    '--max-replace-args',
    '-L',
    '--max-lines',
    '-s',
    '--max-chars',
    '-d',
    '--delimiter',
    '-E',
    '-I',
    '--rpl',
    '--colsep',
    '-C',
    '--halt',
    '--halt-on-error',
    '--header',
    '--block',
    '--block-size',
    '--recstart',
    '--recend',
    '--tagstring',
    '--tagstr',
    '--tmpdir',
    '--tempdir',
    '--workdir',
    '--wd',
    '--env',
    '--nice',
    '--load',
    '--memfree',
    '--memsuspend',
    '--limit',
    '--profile',
    '-J',
    '--trim',
    '--id',
    '--semaphorename',
    '--semaphoretimeout',
    '--st',
    '--termseq',
    '--total-jobs',
    '--total',
    '--transferfile',
    '--tf',
    '--return',
    '--trc',
    '--basefile',
    '--bf',
    '--arg-sep',
    '--arg-file-sep',
    '--process-slot-var',
    '--compress-program',
    '--decompress-program',
    '--filter',
    '--group-by',
    '--template',
    '--tmpl',
    '-S',
    '--sshlogin',
    '--slf',
    '--sshloginfile',
  ],
};

const BY_NAMES: Readonly<Record<string, Wrapper>> = {
  env: {
    valueOptions: ['-u', '--unset', '-C', '--chdir', '-a', '--argv0'],
    lineOptions: ['-S', '--split-string'],
    assignments: true,
  },
  time: { valueOptions: ['-f', '--format', '-o', '--output'] },
  nice: { valueOptions: ['-n', '--adjustment'] },
  ionice: { valueOptions: ['-c', '--class', '-n', '--classdata', '-p'] },
  'chrt, taskset, aws-vault exec': { operands: 1 },
  numactl: { valueOptions: ['-N', '-m', '-C', '-i', '-l'] },
  [`nohup, setsid, command, builtin, unbuffer, chronic, arch, entr, fakeroot
    bwrap, unshare, valgrind, ccache, sccache, distcc, dbus-run-session, firejail, dotnet exec, git bisect run`]:
    {},
  stdbuf: { valueOptions: ['-i', '-o', '-e', '--input', '--output', '--error'] },
  timeout: { valueOptions: ['-k', '--kill-after', '-s', '--signal'], operands: 1 },
  exec: { valueOptions: ['-a'] },
  eval: { lines: 'joined' },
  trap: { lines: 'first' },
  xargs: {
    valueOptions: [
      '-I',
      '-J',
      '-R',
      '-S',
      '-n',
      '-P',
      '-L',
      '-d',
      '-a',
      '-E',
      '-s',
      '--max-args',
      '--max-procs',
      '--max-lines',
      '--delimiter',
      '--arg-file',
      '--max-chars',
      '--process-slot-var',
    ],
    lines: 'joined',
  },
  watch: { valueOptions: ['-n', '--interval', '-q', '--equexit'], lines: 'joined' },
  flock: {
    valueOptions: ['-w', '--timeout', '-E', '--conflict-exit-code'],
    lineOptions: ['-c', '--command'],
    operands: 1,
  },
  caffeinate: { valueOptions: ['-t', '-w'] },
  script: { valueOptions: ['-I', '-O', '-B', '-T', '-t'], lineOptions: ['-c', '--command'] },
  xcrun: { valueOptions: ['-sdk', '--sdk', '-toolchain', '--toolchain'] },
  'systemd-run': {
    valueOptions: ['-p', '--property', '--unit', '--slice', '-t', '-u'],
    assignments: false,
  },
  sudo: { valueOptions: SUDO, assignments: true },
  doas: { valueOptions: ['-u', '-C'] },
  pkexec: { valueOptions: ['--user'] },
  su: {
    valueOptions: ['-s', '--shell', '-g', '-G', '-w'],
    lineOptions: ['-c', '--command'],
    operands: 1,
  },
  runuser: {
    valueOptions: ['-u', '--user', '-s', '-g', '-G', '-w'],
    lineOptions: ['-c', '--command'],
  },
  chroot: { valueOptions: ['--userspec', '--groups'], operands: 1 },
  proot: { valueOptions: ['-r', '-b', '-w'] },
  strace: { valueOptions: ['-o', '-e', '-p', '-s', '-u', '-E', '-P'] },
  ltrace: { valueOptions: ['-o', '-e', '-p', '-s', '-u'] },
  'perf stat': { valueOptions: ['-e', '-o', '-r', '-C', '-p'] },
  'perf record': { valueOptions: ['-e', '-o', '-F', '-C', '-p', '-c'] },
  hyperfine: {
    valueOptions: [
      '-w',
      '-r',
      '-m',
      '-M',
      '-s',
      '-p',
      '-c',
      '-n',
      '--warmup',
      '--runs',
      '--prepare',
      '--setup',
      '--export-json',
    ],
    lines: 'each',
  },
  bear: { valueOptions: ['--output', '-o'] },
  'scan-build': { valueOptions: ['-o'] },
  'xvfb-run': { valueOptions: ['-s', '-n', '-e', '-f', '--server-args'] },
  'cross-env': { assignments: true },
  'cross-env-shell': { assignments: true, lines: 'joined' },
  'env-cmd': { valueOptions: ['-f', '--file', '-e', '--environments', '-r', '--rc-file'] },
  dotenv: { valueOptions: ['-e', '-c', '-v', '-p'] },
  'dotenvx run': { valueOptions: ['-f', '--env-file', '-e', '--env'] },
  'doppler run': { valueOptions: ['-p', '-c', '--project', '--config'] },
  'op run': { valueOptions: ['--env-file'] },
  'infisical run': { valueOptions: ['--env', '--path'] },
  'direnv exec, rustup run': { operands: 1, hasOwnSearchPath: true },
  'mise exec, mise x': { ...OWN_TOOLS, operands: ANY, lineOptions: ['-c', '--command'] },
  'mise run, mise r, mise tasks run, nix run': { ...TASKS, ...OWN_TOOLS },
  'asdf exec, pyenv exec, rbenv exec, nodenv exec, corepack, bundle exec, pnpm exec, yarn exec, bun x':
    {
      hasOwnSearchPath: true,
    },
  'volta run': { valueOptions: ['--node', '--npm', '--yarn', '--pnpm'], hasOwnSearchPath: true },
  'fnm exec': { valueOptions: ['--using'], hasOwnSearchPath: true },
  'nvm exec': { mayNameVersion: true, hasOwnSearchPath: true },
  'poetry run, pipenv run, rye run': TASKS,
  'pdm run': { ...TASKS, valueOptions: ['-p', '--project'] },
  'hatch run': { ...TASKS, mayNameVersion: true, valueOptions: ['-e', '--env'] },
  'hatch env run': { ...TASKS, valueOptions: ['-e', '--env'] },
  'pixi run': { ...TASKS, ...OWN_TOOLS, valueOptions: ['-e', '--environment', '--manifest-path'] },
  'devbox run': {
    ...TASKS,
    ...OWN_TOOLS,
    valueOptions: ['-c', '--config', '-e', '--env', '--env-file', '--environment'],
  },
  'uv run': { ...UV_RUN, commandOptions: ['-m', '--module'], runsTasks: true },
  'uvx, uv tool run': UV_RUN,
  'pipx run': {
    valueOptions: ['--spec', '--python', '--with', '--index-url', '-i', '--pip-args'],
    hasOwnSearchPath: true,
  },
  'conda run, mamba run, micromamba run': CONDA_RUN,
  'nix develop, nix shell': { ...OWN_TOOLS, commandOptions: ['-c', '--command'], operands: ANY },
  'nix-shell': { ...OWN_TOOLS, lineOptions: ['--run', '--command'], operands: ANY },
  'guix shell': { ...OWN_TOOLS, operands: ANY },
  'flox activate': { ...OWN_TOOLS, lineOptions: ['-c', '--command'], operands: ANY },
  'devenv shell': OWN_TOOLS,
  'npx, npm exec, npm x': NPM_EXEC,
  'pnpx, bunx, pnpm dlx': { valueOptions: ['--package'], hasOwnSearchPath: true },
  'yarn dlx': { valueOptions: ['-p', '--package'], hasOwnSearchPath: true },
  concurrently: {
    valueOptions: ['-n', '--names', '-c', '--prefix-colors', '-p', '--prefix', '-s', '--success'],
    lines: 'each',
    hasOwnSearchPath: true,
  },
  'cargo watch': { lineOptions: ['-s', '--shell'] },
};
const WRAPPERS = byNames(BY_NAMES, phrasesIn);

const programsThat = (trait: keyof Wrapper): readonly string[] =>
  [...WRAPPERS].flatMap(([key, wrapper]) =>
    wrapper[trait] === true ? (key.split(' ')[0] ?? []) : [],
  );

export const programsThatRunTasks = (): readonly string[] => programsThat('runsTasks');

/** Programs that find the inner command in a project's own folders, as `npx` does. */
export const projectLaunchers = (): readonly string[] => programsThat('hasOwnSearchPath');

const WRAPPER_WORDS_MAX = 3;
const TOOL_IN_PACKAGE =
  /^(?:(?:nixpkgs|\.)#|[\w.-]+:)?(?:@[^/@]+\/)?([^/@#:=<>~![]+)(?:[@=<>~![][^/]*)?$/;

/**
 * Looks up a wrapper such as `uv run`, and where in `args` the words after it begin. Null for other
 * commands.
 */
export function wrapperOf(
  name: string,
  args: readonly CommandArg[],
): { readonly wrapper: Wrapper; readonly from: number; readonly key: string } | null {
  let key = name;
  let from = 0;
  let found: ReturnType<typeof wrapperOf> = null;
  for (let words = 1; words <= WRAPPER_WORDS_MAX; words++) {
    const wrapper = WRAPPERS.get(key);
    if (wrapper !== undefined) found = { wrapper, from, key };
    const next = nextOperand(name, args, from);
    key += ` ${args[next]?.text ?? ''}`;
    from = next + 1;
  }
  return found;
}

/**
 * Replaces a package by the tool in its name: `vitest@3`, `@biomejs/biome`, `nixpkgs#shellcheck`,
 * `py312:pytest`.
 */
export function plainName(argv: readonly CommandArg[]): readonly CommandArg[] {
  const [first, ...rest] = argv;
  const name = TOOL_IN_PACKAGE.exec(first?.text ?? '')?.[1];
  return first === undefined || name === undefined
    ? argv
    : [{ text: name, dynamic: first.dynamic }, ...rest];
}

/**
 * The inner command as an argv or as shell lines. Both are empty if the wrapper was given no
 * command.
 */
export interface Unwrapped {
  readonly argv: readonly CommandArg[];
  readonly lines: readonly string[];
  readonly assigned: readonly string[];
}

const ASSIGNMENT = /^([A-Za-z_][A-Za-z0-9_]*)=/;

/** Finds the inner command. `args` are the words after the wrapper's name. */
export function unwrap(wrapper: Wrapper, args: readonly CommandArg[]): Unwrapped {
  const valueOptions = new Set(wrapper.valueOptions);
  const lineOptions = new Set(wrapper.lineOptions);
  const commandOptions = new Set(wrapper.commandOptions);
  const lines: string[] = [];
  const assigned: string[] = [];
  const isKnown = (name: string): boolean =>
    valueOptions.has(name) || lineOptions.has(name) || commandOptions.has(name);
  const commandAt = (at: number): Unwrapped => ({
    ...innerCommandOf(wrapper, args.slice(at), lines),
    assigned,
  });
  let left = wrapper.operands ?? 0;
  for (let i = 0; i < args.length; i++) {
    const text = args[i]?.text ?? '';
    if (text === '--') return commandAt(i + 1);
    if (text.startsWith('-') && text.length > 1) {
      const [option, value] = optionOf(text, isKnown);
      if (commandOptions.has(option)) return commandAt(i + 1);
      if (lineOptions.has(option)) lines.push(value ?? args[(i += 1)]?.text ?? '');
      else if (valueOptions.has(option) && value === undefined) i += 1;
    } else if (wrapper.assignments === true && ASSIGNMENT.test(text))
      assigned.push(splitAtEquals(text)[0]);
    else if (left > 0) left -= 1;
    else if (wrapper.mayNameVersion !== true || !VERSION.test(text)) return commandAt(i);
  }
  return commandAt(args.length);
}

function innerCommandOf(
  wrapper: Wrapper,
  rest: readonly CommandArg[],
  lines: string[],
): Omit<Unwrapped, 'assigned'> {
  if (wrapper.lines === undefined) return { argv: lines.length > 0 ? [] : rest, lines };
  // One word is a shell line. Several words stay an argv, which gives the same class.
  if (wrapper.lines === 'joined' && rest.length !== 1) return { argv: rest, lines };
  const own = wrapper.lines === 'first' ? rest.slice(0, 1) : rest;
  return { argv: [], lines: [...lines, ...own.map(({ text }) => text)] };
}

const VERSION = /^v?\d+(?:\.\d+)*$|^\+\w+=/;

/**
 * Splits an option from its value: `--max-args=1`, `-n1`. The value is undefined if it is the next
 * word: `-0n 1`.
 */
function optionOf(
  text: string,
  takesValue: (option: string) => boolean,
): readonly [string, string | undefined] {
  const [option, value] = splitAtEquals(text);
  if (text.startsWith('--') || takesValue(option)) return [option, value];
  for (let i = 1; i < text.length; i++) {
    if (takesValue(`-${text.charAt(i)}`))
      return [`-${text.charAt(i)}`, text.slice(i + 1) || undefined];
  }
  return [option, value];
}
