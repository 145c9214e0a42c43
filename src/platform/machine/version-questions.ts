// The developer tools that a node reports, and how to get their versions. Jobs may find other tools
// in the PATH. The programs of a toolchain stand in `src/toolchains`.
import { wordsIn } from '../../util/index.ts';
import { ANY_VERSION, DASHED, type VersionProbe } from '../../toolchains/forms/version-probe.ts';
import {
  fromPrograms,
  programsThat,
  programsWith,
  rowsFromToolchains,
} from '../../toolchains/tables/collect.ts';
import { inOrderOf, VERSION_ORDER } from '../../toolchains/tables/orders.ts';
import {
  SOURCE_TOOL_VERSION,
  SOURCE_TOOLS,
  VERSION_WORDS,
} from '../../toolchains/tables/source-tools.ts';

const COMPILERS = `nm strip objdump nasm gfortran kotlinc scalac ghc ocamlfind nvcc fpc gnat dmd
  ldc2 nim crystal esbuild swc emcc wasm-pack`;
const RUNTIMES = `perl lua luajit R Rscript julia erl mono guile racket sbcl wasmtime
  octave bash zsh fish pwsh qemu-system-x86_64`;
const PACKAGES = `conda mamba nvm fnm volta pyenv rbenv mise asdf brew apt-get dnf apk nix opam
  stack cabal sbt lein rebar3 vcpkg conan`;
const BUILDERS = `meson bazel bazelisk buck2 scons autoconf automake libtool pkg-config
  ccache sccache distcc just task ant rake turbo nx xcodebuild msbuild`;
const CHECKERS = 'mocha tox nox valgrind gdb lldb strace perf';
const SYSTEM = `git git-lfs hg svn gh docker docker-compose podman buildah kubectl helm terraform ansible vagrant ssh rsync
  curl wget jq rg fd tar zip unzip gzip xz zstd ffmpeg convert pandoc latexmk pdflatex sqlite3 psql mysql redis-cli
  nvidia-smi parallel tmux ldd sw_vers`;

export const KNOWN_TOOLS: ReadonlySet<string> = new Set([
  ...programsThat(({ isUnlisted }) => isUnlisted !== true),
  ...[COMPILERS, RUNTIMES, PACKAGES, BUILDERS, CHECKERS, SYSTEM].flatMap(wordsIn),
  ...SOURCE_TOOLS,
]);

export const MINOR_PROGRAMS: readonly string[] = programsWith('isMinor');

const probeOfSourceTool = (name: string): [string, VersionProbe] => [
  name,
  { args: [VERSION_WORDS[name] ?? '--version'], pattern: SOURCE_TOOL_VERSION },
];

const PROBES: Readonly<Record<string, VersionProbe>> = {
  // The version of ldd is that of the node's C library. musl's ldd prints `Version 1.2.5`.
  ldd: { args: ['--version'], pattern: /(?:\) |Version )(\d+(?:\.\d+)+)/, code: 1 },
  sw_vers: { args: ['-productVersion'], pattern: ANY_VERSION },
  git: DASHED,
  docker: DASHED,
  ...fromPrograms(({ version }) => version),
  ...Object.fromEntries([...SOURCE_TOOLS].map(probeOfSourceTool)),
};

/** Only these programs are run for their versions, in this order. */
export const VERSION_PROBES: ReadonlyMap<string, VersionProbe> = new Map(
  inOrderOf(VERSION_ORDER, Object.entries(PROBES), ([name]) => name),
);

/** Added to the environment, so that asking for a version starts and downloads nothing. */
export const QUIET_ENVIRONMENT: Readonly<Record<string, string>> = {
  LC_ALL: 'C',
  NO_COLOR: '1',
  NO_UPDATE_NOTIFIER: '1',
  DOCKER_CLI_HINTS: 'false',
  ...rowsFromToolchains(({ variables }) => variables?.whileAsked),
};
