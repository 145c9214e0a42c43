// Wrappers are programs that run another command, such as `timeout`, `env` or `npx`. This file lists them.
import { splitAtEquals, unreachable } from '../../util/index.ts';
import { type CommandArg, nextOperand } from '../../settings/rules/command-pattern.ts';

/** Describes a command that runs another one, as `timeout` does, so that `unwrap` finds the inner command. */
export interface Wrapper {
  /** Options whose value is the next word. */
  readonly valued?: string;
  /** Options whose value is a shell line, such as `-c` of su. */
  readonly lineOptions?: string;
  /** Options that the inner command follows, such as `-m` of `uv run`. */
  readonly commandOptions?: string;
  /** Number of words before the inner command, such as the duration of timeout. */
  readonly operands?: number;
  /** A version may stand before the command, as in `nvm exec 22 npm test` and `hatch run +py=3.12 test`. */
  readonly mayNameVersion?: boolean;
  readonly assignments?: boolean;
  /** `joined`: a single word is a shell line; `each`: every word is one; `first`: the first word is. Else an argv. */
  readonly lines?: 'joined' | 'each' | 'first';
  /** The inner command may come from node_modules, a virtualenv or the like, so PATH need not have it. */
  readonly privatePath?: boolean;
  /** That environment also has its own compilers and other basic tools. */
  readonly bringsTools?: boolean;
  /** The inner word may name a task from the project's settings, as in `poetry run`. */
  readonly runsTasks?: boolean;
}

const SUDO = '-u --user -g --group -h --host -p --prompt -C -r -t -U -D --chdir -R --chroot -T';
/** For `operands`: the inner command follows an option or `--`, and all words before that name the environment. */
const ANY = Number.POSITIVE_INFINITY;
const UV_RUN = {
  valued: `-w --with --with-editable --with-requirements -p --python --python-platform --extra --no-extra --group --no-group
    --only-group --package --directory --project --env-file --config-file --cache-dir --color --index --default-index -i
    --index-url --extra-index-url -f --find-links -P --upgrade-package --reinstall-package --refresh-package
    --index-strategy --keyring-provider --resolution --prerelease --exclude-newer --link-mode -C --config-setting
    --no-binary-package --no-build-package --allow-insecure-host --from -c --constraints -b --overrides`,
  privatePath: true,
} as const;
const TASKS = { privatePath: true, runsTasks: true } as const;
const OWN_TOOLS = { privatePath: true, bringsTools: true } as const;
const CONDA_RUN = { ...OWN_TOOLS, valued: '-n -p --name --prefix --cwd' } as const;
const NPM_EXEC = { valued: '-p --package -w --workspace', lineOptions: '-c --call', privatePath: true } as const;

export const PARALLEL: Wrapper = {
  valued: `-j --jobs -P --max-procs --joblog --results --res --delay --retries --timeout -a --arg-file -n -N --max-args
    --max-replace-args -L --max-lines -s --max-chars -d --delimiter -E -I --rpl --colsep -C --halt --halt-on-error --header
    --block --block-size --recstart --recend --tagstring --tagstr --tmpdir --tempdir --workdir --wd --env --nice --load
    --memfree --memsuspend --limit --profile -J --trim --id --semaphorename --semaphoretimeout --st --termseq
    --total-jobs --total --transferfile --tf --return --trc --basefile --bf --arg-sep --arg-file-sep --process-slot-var
    --compress-program --decompress-program --filter --group-by --template --tmpl -S --sshlogin --slf --sshloginfile`,
};

const WRAPPERS: ReadonlyMap<string, Wrapper> = new Map<string, Wrapper>([
  ['env', { valued: '-u --unset -C --chdir -a --argv0', lineOptions: '-S --split-string', assignments: true }],
  ['time', { valued: '-f --format -o --output' }],
  ['nice', { valued: '-n --adjustment' }],
  ['ionice', { valued: '-c --class -n --classdata -p' }],
  ['chrt', { operands: 1 }],
  ['taskset', { operands: 1 }],
  ['numactl', { valued: '-N -m -C -i -l' }],
  ['nohup', {}],
  ['setsid', {}],
  ['stdbuf', { valued: '-i -o -e --input --output --error' }],
  ['timeout', { valued: '-k --kill-after -s --signal', operands: 1 }],
  ['command', {}],
  ['builtin', {}],
  ['exec', { valued: '-a' }],
  ['eval', { lines: 'joined' }],
  ['trap', { lines: 'first' }],
  [
    'xargs',
    {
      valued: `-I -J -R -S -n -P -L -d -a -E -s --max-args --max-procs --max-lines --delimiter --arg-file --max-chars
        --process-slot-var`,
      lines: 'joined',
    },
  ],
  ['watch', { valued: '-n --interval -q --equexit', lines: 'joined' }],
  ['flock', { valued: '-w --timeout -E --conflict-exit-code', lineOptions: '-c --command', operands: 1 }],
  ['caffeinate', { valued: '-t -w' }],
  ['unbuffer', {}],
  ['chronic', {}],
  ['arch', {}],
  ['script', { valued: '-I -O -B -T -t', lineOptions: '-c --command' }],
  ['entr', {}],
  ['xcrun', { valued: '-sdk --sdk -toolchain --toolchain' }],
  ['systemd-run', { valued: '-p --property --unit --slice -t -u', assignments: false }],
  ['sudo', { valued: SUDO, assignments: true }],
  ['doas', { valued: '-u -C' }],
  ['pkexec', { valued: '--user' }],
  ['su', { valued: '-s --shell -g -G -w', lineOptions: '-c --command', operands: 1 }],
  ['runuser', { valued: '-u --user -s -g -G -w', lineOptions: '-c --command' }],
  ['chroot', { valued: '--userspec --groups', operands: 1 }],
  ['fakeroot', {}],
  ['proot', { valued: '-r -b -w' }],
  ['bwrap', {}],
  ['unshare', {}],
  ['strace', { valued: '-o -e -p -s -u -E -P' }],
  ['ltrace', { valued: '-o -e -p -s -u' }],
  ['valgrind', {}],
  ['perf stat', { valued: '-e -o -r -C -p' }],
  ['perf record', { valued: '-e -o -F -C -p -c' }],
  ['hyperfine', { valued: '-w -r -m -M -s -p -c -n --warmup --runs --prepare --setup --export-json', lines: 'each' }],
  ['ccache', {}],
  ['sccache', {}],
  ['distcc', {}],
  ['bear', { valued: '--output -o' }],
  ['scan-build', { valued: '-o' }],
  ['xvfb-run', { valued: '-s -n -e -f --server-args' }],
  ['dbus-run-session', {}],
  ['firejail', {}],
  ['cross-env', { assignments: true }],
  ['cross-env-shell', { assignments: true, lines: 'joined' }],
  ['env-cmd', { valued: '-f --file -e --environments -r --rc-file' }],
  ['dotenv', { valued: '-e -c -v -p' }],
  ['dotenvx run', { valued: '-f --env-file -e --env' }],
  ['doppler run', { valued: '-p -c --project --config' }],
  ['op run', { valued: '--env-file' }],
  ['infisical run', { valued: '--env --path' }],
  ['aws-vault exec', { operands: 1 }],
  ['direnv exec', { operands: 1, privatePath: true }],
  ['mise exec', { ...OWN_TOOLS, operands: ANY, lineOptions: '-c --command' }],
  ['mise x', { ...OWN_TOOLS, operands: ANY, lineOptions: '-c --command' }],
  ['mise run', { ...TASKS, ...OWN_TOOLS }],
  ['mise r', { ...TASKS, ...OWN_TOOLS }],
  ['mise tasks run', { ...TASKS, ...OWN_TOOLS }],
  ['asdf exec', { privatePath: true }],
  ['rustup run', { operands: 1, privatePath: true }],
  ['pyenv exec', { privatePath: true }],
  ['rbenv exec', { privatePath: true }],
  ['nodenv exec', { privatePath: true }],
  ['volta run', { valued: '--node --npm --yarn --pnpm', privatePath: true }],
  ['fnm exec', { valued: '--using', privatePath: true }],
  ['nvm exec', { mayNameVersion: true, privatePath: true }],
  ['corepack', { privatePath: true }],
  ['bundle exec', { privatePath: true }],
  ['poetry run', TASKS],
  ['pipenv run', TASKS],
  ['pdm run', { ...TASKS, valued: '-p --project' }],
  ['hatch run', { ...TASKS, mayNameVersion: true, valued: '-e --env' }],
  ['hatch env run', { ...TASKS, valued: '-e --env' }],
  ['rye run', TASKS],
  ['pixi run', { ...TASKS, ...OWN_TOOLS, valued: '-e --environment --manifest-path' }],
  ['devbox run', { ...TASKS, ...OWN_TOOLS, valued: '-c --config -e --env --env-file --environment' }],
  ['uv run', { ...UV_RUN, commandOptions: '-m --module', runsTasks: true }],
  ['uvx', UV_RUN],
  ['uv tool run', UV_RUN],
  ['pipx run', { valued: '--spec --python --with --index-url -i --pip-args', privatePath: true }],
  ['conda run', CONDA_RUN],
  ['mamba run', CONDA_RUN],
  ['micromamba run', CONDA_RUN],
  ['nix develop', { ...OWN_TOOLS, commandOptions: '-c --command', operands: ANY }],
  ['nix shell', { ...OWN_TOOLS, commandOptions: '-c --command', operands: ANY }],
  ['nix run', { ...TASKS, ...OWN_TOOLS }],
  ['nix-shell', { ...OWN_TOOLS, lineOptions: '--run --command', operands: ANY }],
  ['guix shell', { ...OWN_TOOLS, operands: ANY }],
  ['flox activate', { ...OWN_TOOLS, lineOptions: '-c --command', operands: ANY }],
  ['devenv shell', OWN_TOOLS],
  ['npx', NPM_EXEC],
  ['pnpx', { valued: '--package', privatePath: true }],
  ['bunx', { valued: '--package', privatePath: true }],
  ['npm exec', NPM_EXEC],
  ['npm x', NPM_EXEC],
  ['pnpm exec', { privatePath: true }],
  ['pnpm dlx', { valued: '--package', privatePath: true }],
  ['yarn exec', { privatePath: true }],
  ['yarn dlx', { valued: '-p --package', privatePath: true }],
  ['bun x', { privatePath: true }],
  ['dotnet exec', {}],
  [
    'concurrently',
    { valued: '-n --names -c --prefix-colors -p --prefix -s --success', lines: 'each', privatePath: true },
  ],
  ['git bisect run', {}],
  ['cargo watch', { lineOptions: '-s --shell' }],
]);

export const taskRunners = (): readonly string[] =>
  [...WRAPPERS].flatMap(([key, { runsTasks }]) => (runsTasks === true ? (key.split(' ')[0] ?? []) : []));

/** Programs that find the inner command in a project's own folders, as `npx` does. */
export const projectLaunchers = (): readonly string[] =>
  [...WRAPPERS].flatMap(([key, { privatePath }]) => (privatePath === true ? (key.split(' ')[0] ?? []) : []));

const WRAPPER_WORDS_MAX = 3;

/** Looks up a wrapper such as `uv run`, and where in `args` the words after it begin. Null for other commands. */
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

/** Replaces a package by the tool in its name: `vitest@3`, `@biomejs/biome`, `nixpkgs#shellcheck`, `py312:pytest`. */
export function plainName(argv: readonly CommandArg[]): readonly CommandArg[] {
  const [first, ...rest] = argv;
  const match = /^(?:(?:nixpkgs|\.)#|[\w.-]+:)?(?:@[^/@]+\/)?([^/@#:=<>~![]+)(?:[@=<>~![][^/]*)?$/.exec(
    first?.text ?? '',
  );
  if (first === undefined || match === null) return argv;
  return [{ text: match[1] ?? first.text, dynamic: first.dynamic }, ...rest];
}

/** The inner command as an argv or as shell lines. Both are empty if the wrapper was given no command. */
export interface Unwrapped {
  readonly argv: readonly CommandArg[];
  readonly lines: readonly string[];
  readonly assigned: readonly string[];
}

const ASSIGNMENT = /^([A-Za-z_][A-Za-z0-9_]*)=/;

/** Finds the inner command. `args` are the words after the wrapper's name. */
export function unwrap(wrapper: Wrapper, args: readonly CommandArg[]): Unwrapped {
  const valued = new Set((wrapper.valued ?? '').split(/\s+/));
  const lineOptions = new Set((wrapper.lineOptions ?? '').split(/\s+/));
  const commandOptions = new Set((wrapper.commandOptions ?? '').split(/\s+/));
  const lines: string[] = [];
  const assigned: string[] = [];
  let left = wrapper.operands ?? 0;
  let i = 0;
  for (; i < args.length; i++) {
    const text = args[i]?.text ?? '';
    if (text === '--') {
      i += 1;
      break;
    }
    if (text.startsWith('-') && text.length > 1) {
      const [option, value] = optionOf(text, (name) =>
        [valued, lineOptions, commandOptions].some((options) => options.has(name)),
      );
      if (commandOptions.has(option)) {
        i += 1;
        break;
      }
      if (lineOptions.has(option)) lines.push(value ?? args[(i += 1)]?.text ?? '');
      else if (valued.has(option) && value === undefined) i += 1;
    } else if (wrapper.assignments === true && ASSIGNMENT.test(text)) assigned.push(splitAtEquals(text)[0]);
    else if (left > 0) left -= 1;
    else if (wrapper.mayNameVersion === true && VERSION.test(text)) continue;
    else break;
  }
  return { ...innerCommandOf(wrapper, args.slice(i), lines), assigned };
}

function innerCommandOf(wrapper: Wrapper, rest: readonly CommandArg[], lines: string[]): Omit<Unwrapped, 'assigned'> {
  const only = rest.length === 1 ? rest[0] : undefined;
  switch (wrapper.lines) {
    case 'joined':
      // One word is a shell line. Several words stay an argv, which gives the same class.
      if (only !== undefined) return { argv: [], lines: [...lines, only.text] };
      return { argv: rest, lines };
    case 'each':
      return { argv: [], lines: [...lines, ...rest.map((word) => word.text)] };
    case 'first':
      return { argv: [], lines: rest[0] === undefined ? lines : [...lines, rest[0].text] };
    case undefined:
      return { argv: lines.length > 0 ? [] : rest, lines };
    default:
      return unreachable(wrapper.lines);
  }
}

const VERSION = /^v?\d+(?:\.\d+)*$|^\+\w+=/;

/** Splits an option from its value: `--max-args=1`, `-n1`. The value is undefined if it is the next word: `-0n 1`. */
function optionOf(text: string, takesValue: (option: string) => boolean): readonly [string, string | undefined] {
  const [option, value] = splitAtEquals(text);
  if (text.startsWith('--') || takesValue(option)) return [option, value];
  for (let i = 1; i < text.length; i++) {
    if (takesValue(`-${text.charAt(i)}`)) return [`-${text.charAt(i)}`, text.slice(i + 1) || undefined];
  }
  return [option, value];
}
