// Lists the programs that run another command. Those of a toolchain stand in `src/toolchains`.
import { byNames, phrasesIn, wordsIn } from '../../../util/index.ts';
import { TASKS, type Wrapper } from '../../../toolchains/forms/wrapper.ts';
import { rowsFromToolchains } from '../../../toolchains/tables/collect.ts';
import { taskCallsThat } from '../classes/task-tools.ts';

const SUDO_VALUE_OPTIONS = wordsIn(`-u --user -g --group -h --host -p --prompt -C -r -t -U -D
  --chdir -R --chroot -T`);
/**
 * For `operands`: the inner command follows an option or `--`, and all words before that name the
 * environment.
 */
const ANY_NUMBER = Number.POSITIVE_INFINITY;
const OWN_TOOLS = { hasOwnSearchPath: true, bringsTools: true } as const;
const CONDA_RUN = {
  ...OWN_TOOLS,
  valueOptions: ['-n', '-p', '--name', '--prefix', '--cwd'],
} as const;

export const PARALLEL: Wrapper = {
  valueOptions: wordsIn(`-j --jobs -P --max-procs --joblog --results --res --delay --retries
    --timeout -a --arg-file -n -N --max-args --max-replace-args -L --max-lines -s --max-chars -d
    --delimiter -E -I --rpl --colsep -C --halt --halt-on-error --header --block --block-size
    --recstart --recend --tagstring --tagstr --tmpdir --tempdir --workdir --wd --env --nice
    --load --memfree --memsuspend --limit --profile -J --trim --id --semaphorename
    --semaphoretimeout --st --termseq --total-jobs --total --transferfile --tf --return --trc
    --basefile --bf --arg-sep --arg-file-sep --process-slot-var --compress-program
    --decompress-program --filter --group-by --template --tmpl -S --sshlogin --slf
    --sshloginfile`),
};

const BY_NAMES: Readonly<Record<string, Wrapper>> = {
  env: {
    valueOptions: ['-u', '--unset', '-C', '--chdir', '-a', '--argv0'],
    lineOptions: ['-S', '--split-string'],
    assignments: true,
    isTransparent: true,
  },
  time: { valueOptions: ['-f', '--format', '-o', '--output'] },
  nice: { valueOptions: ['-n', '--adjustment'] },
  ionice: { valueOptions: ['-c', '--class', '-n', '--classdata', '-p'] },
  'chrt, taskset, aws-vault exec': { operands: 1 },
  numactl: { valueOptions: ['-N', '-m', '-C', '-i', '-l'] },
  [`nohup, setsid, builtin, unbuffer, chronic, arch, entr, fakeroot
    bwrap, unshare, shx, valgrind, ccache, sccache, distcc, dbus-run-session, firejail, git bisect run`]:
    {},
  command: { isTransparent: true },
  stdbuf: { valueOptions: ['-i', '-o', '-e', '--input', '--output', '--error'] },
  timeout: { valueOptions: ['-k', '--kill-after', '-s', '--signal'], operands: 1 },
  exec: { valueOptions: ['-a'], isTransparent: true },
  eval: { lines: 'joined' },
  trap: { lines: 'first' },
  xargs: {
    valueOptions: wordsIn(`-I -J -R -S -n -P -L -d -a -E -s --max-args --max-procs --max-lines
      --delimiter --arg-file --max-chars --process-slot-var`),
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
  'systemd-run': { valueOptions: ['-p', '--property', '--unit', '--slice', '-t', '-u'] },
  sudo: { valueOptions: SUDO_VALUE_OPTIONS, assignments: true },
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
    valueOptions: wordsIn(`-w -r -m -M -s -p -c -n --warmup --runs --prepare --setup
      --export-json`),
    lines: 'each',
  },
  bear: { valueOptions: ['--output', '-o'] },
  'scan-build': { valueOptions: ['-o'] },
  'xvfb-run': { valueOptions: ['-s', '-n', '-e', '-f', '--server-args'] },
  'cross-env': { assignments: true, isTransparent: true },
  'cross-env-shell': { assignments: true, lines: 'joined' },
  'env-cmd': { valueOptions: ['-f', '--file', '-e', '--environments', '-r', '--rc-file'] },
  'dotenv, dotenv-cli': { valueOptions: ['-e', '-c', '-v', '-p'] },
  'dotenv run, godotenv': { valueOptions: ['-f'] },
  'dotenvx run': { valueOptions: ['-f', '--env-file', '-e', '--env'] },
  'doppler run': { valueOptions: ['-p', '-c', '--project', '--config'] },
  'op run': { valueOptions: ['--env-file'] },
  'infisical run': { valueOptions: ['--env', '--path'] },
  'direnv exec': { operands: 1, hasOwnSearchPath: true },
  'mise exec, mise x': { ...OWN_TOOLS, operands: ANY_NUMBER, lineOptions: ['-c', '--command'] },
  [['nix run', ...taskCallsThat(({ isWrapper }) => isWrapper === true)].join()]: {
    ...TASKS,
    ...OWN_TOOLS,
  },
  'asdf exec, pyenv exec, rbenv exec, nodenv exec': { hasOwnSearchPath: true },
  'volta run': { valueOptions: ['--node', '--npm', '--yarn', '--pnpm'], hasOwnSearchPath: true },
  'fnm exec': { valueOptions: ['--using'], hasOwnSearchPath: true },
  'nvm exec': { mayNameVersion: true, hasOwnSearchPath: true },
  'rye run': TASKS,
  'pixi run': { ...TASKS, ...OWN_TOOLS, valueOptions: ['-e', '--environment', '--manifest-path'] },
  'devbox run': {
    ...TASKS,
    ...OWN_TOOLS,
    valueOptions: ['-c', '--config', '-e', '--env', '--env-file', '--environment'],
  },
  'fvm, fvm exec': { hasOwnSearchPath: true, needsKnownTool: true },
  'conda run, mamba run, micromamba run': CONDA_RUN,
  'nix develop, nix shell': {
    ...OWN_TOOLS,
    commandOptions: ['-c', '--command'],
    operands: ANY_NUMBER,
  },
  'nix-shell': { ...OWN_TOOLS, lineOptions: ['--run', '--command'], operands: ANY_NUMBER },
  'guix shell': { ...OWN_TOOLS, operands: ANY_NUMBER },
  'flox activate': { ...OWN_TOOLS, lineOptions: ['-c', '--command'], operands: ANY_NUMBER },
  'devenv shell': OWN_TOOLS,
  'concurrently, conc': {
    valueOptions: wordsIn(
      '-n --names -c --prefix-colors -p --prefix -s --success -m --max-processes',
    ),
    lines: 'each',
    hasOwnSearchPath: true,
  },
  ...rowsFromToolchains(({ wrappers }) => wrappers),
};
export const WRAPPERS = byNames(BY_NAMES, phrasesIn);
