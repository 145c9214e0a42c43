// `go build` writes a program only if it builds a single package (`go help build`). With several,
// it only checks that they compile, and only the sources for the system on which it runs.
import { dirname, join } from 'node:path';
import { UNREADABLE, whenThere } from '../../platform/files/if-there.ts';
import type { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { userFiles } from '../../platform/files/user-files.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import { KIB, type Variables, wordSet } from '../../util/index.ts';
import type { Invocation } from '../rules/shell/command-walk.ts';
import { UNKNOWN_DIRECTORY } from '../rules/shell/shell-scope.ts';
import { findAbove } from '../tasks/task-call.ts';
import { directoryOf, type ToolCall } from './tool-calls.ts';

const PATHS_SEARCHED_MAX = 256;
const SOURCES_PER_FOLDER_MAX = 4;
/** A module with more files and folders than this counts as one that differs by OS. */
const MODULE_PATHS_MAX = 4096;
/** Constraints stand at the top of a source, below its licence. */
const HEAD_BYTES_MAX = 16 * KIB;

/** These neither name an output nor change which folders are built. */
const PLAIN_OPTIONS = /^(?: +-(?:[avx]|race|trimpath|(?:p|mod|tags|buildvcs)[= ][\w,]+))* *$/;
const SKIPPED_NAME = /^[_.]|^(?:testdata|vendor)$/;
/** A source that imports "C" is built only with cgo. */
const CONSTRAINT = /\/\/\s*(?:go:build|\+build)|^\s*(?:import\b[\s(]*)?"C"/m;
const SYSTEMS = `aix android darwin dragonfly freebsd hurd illumos ios js linux nacl netbsd openbsd
  plan9 solaris wasip1 windows zos`;
const PROCESSORS = `386 amd64 arm arm64 loong64 mips mipsle mips64 mips64le ppc ppc64 ppc64le riscv
  riscv64 s390 s390x sparc sparc64 wasm`;
/** The end of a file's name is a constraint, too: `service_windows.go`. */
const CONSTRAINING_ENDS = wordSet(`test ${SYSTEMS} ${PROCESSORS}`);
const anyOf = (words: string): string => words.replaceAll(/\s+/g, '|');
/** Nodes have only these systems, so a constraint such as `!windows` means the same on all. */
const SYSTEM_OF_NODE = 'darwin|linux';
const NAME_FOR_OS = new RegExp(
  String.raw`_(?:${SYSTEM_OF_NODE})(?:_(?:${anyOf(PROCESSORS)}))?\.(?:go|[cmsS]|cc|cpp)$`,
);
const LINES_FOR_OS = new RegExp(
  String.raw`^(?://)?[ \t]*(?:go:build|\+build|#cgo)\b.*\b(?:unix|${anyOf(SYSTEMS)})\b.*`,
  'gm',
);
const DIFFERS_BY_NODE = new RegExp(String.raw`\b(?:${SYSTEM_OF_NODE}|cgo|${anyOf(PROCESSORS)})\b`);

/** Whether a call is a `go build ./...` that surely writes nothing. */
export async function buildsSeveralGoPackages(
  call: Invocation,
  { cwd, reader, env }: { cwd: string; reader: SmallFileReader; env: Variables },
): Promise<boolean> {
  const words = call.args.map(({ text }) => text);
  if (call.name !== 'go' || words[0] !== 'build' || words.at(-1) !== './...') return false;
  const options = [...words.slice(1, -1), call.assigned['GOFLAGS'] ?? env['GOFLAGS'] ?? ''];
  if (!PLAIN_OPTIONS.test(` ${options.join(' ')}`)) return false;
  if (call.directory?.includes(UNKNOWN_DIRECTORY) === true || call.folders.length > 1) return false;

  const top = directoryOf(call, cwd);
  const manifests = withParents(top).map((folder) => reader.text(join(folder, 'go.mod')));
  const manifest = (await Promise.all(manifests)).find((text) => text !== null);
  // The directive `ignore` takes further folders out of `./...`.
  return manifest !== undefined && !/^ignore\b/m.test(manifest) && hasSeveralPackages(top, reader);
}

async function hasSeveralPackages(top: string, reader: SmallFileReader): Promise<boolean> {
  let packages = 0;
  // The loop also reaches the paths that it adds.
  const paths = [top];
  for (const path of paths) {
    // Go follows no link to a folder.
    const found = await whenThere(userFiles.lstat(path), UNREADABLE);
    if (path !== top && found?.isDirectory() !== true) continue;
    const names = (await reader.names(path)).filter((name) => !SKIPPED_NAME.test(name));
    if (path !== top && names.includes('go.mod')) continue;

    const sources = names.filter(isNameOfPlainSource).slice(0, SOURCES_PER_FOLDER_MAX);
    const texts = await Promise.all(sources.map((name) => reader.text(join(path, name))));
    if (texts.some((text) => text !== null && !CONSTRAINT.test(text))) packages += 1;
    if (packages > 1) return true;

    const likelyFolders = names.filter((name) => !name.includes('.') && name !== 'node_modules');
    const room = PATHS_SEARCHED_MAX - paths.length;
    paths.push(...likelyFolders.slice(0, room).map((name) => join(path, name)));
  }
  return false;
}

const isNameOfPlainSource = (name: string): boolean =>
  name.endsWith('.go') && !CONSTRAINING_ENDS.has(/_([^_.]+)\./.exec(name)?.[1] ?? '');

/** Whether a `go build ./...` among the calls may compile other sources on another system. */
export async function buildsGoByOs(
  calls: readonly ToolCall[],
  reader: SmallFileReader,
  sent: Variables = {},
): Promise<boolean> {
  for (const { program, operands, folder, invocation, variables } of calls) {
    if (program !== 'go' || operands[0] !== 'build' || !operands.includes('./...')) continue;
    // With a fixed GOOS, each system compiles the same sources.
    if (/^\w+$/.test(variables['GOOS'] ?? sent['GOOS'] ?? '')) continue;
    if (invocation.directory?.includes(UNKNOWN_DIRECTORY) === true) return true;

    // The packages of a folder may import any other of their module.
    const manifest = await findAbove({ folder, reader }, ['go.mod']);
    if (await mayHaveSourceForOs(manifest === null ? folder : dirname(manifest), reader))
      return true;
  }
  return false;
}

async function mayHaveSourceForOs(top: string, reader: SmallFileReader): Promise<boolean> {
  let pathsLeft = MODULE_PATHS_MAX;
  const sources: string[] = [];
  // The loop also reaches the folders that it adds.
  const folders = [top];
  for (const folder of folders) {
    const names = (await reader.names(folder)).filter(
      (name) => !SKIPPED_NAME.test(name) && name !== 'node_modules' && !name.endsWith('_test.go'),
    );
    if (folder !== top && names.includes('go.mod')) continue;
    pathsLeft -= names.length;
    if (pathsLeft < 0 || names.some((name) => NAME_FOR_OS.test(name))) return true;

    const paths = names.map((name) => join(folder, name));
    sources.push(...paths.filter((path) => path.endsWith('.go')));
    folders.push(...(await foldersAmong(paths.filter((path) => !path.endsWith('.go')))));
  }
  return (await Promise.all(sources.map(hasLineForOs))).includes(true);
}

async function foldersAmong(paths: readonly string[]): Promise<string[]> {
  const found = await Promise.all(paths.map((one) => whenThere(userFiles.lstat(one), UNREADABLE)));
  return paths.filter((_, at) => found[at]?.isDirectory() === true);
}

async function hasLineForOs(source: string): Promise<boolean> {
  const head = await whenThere(userFiles.readStart(source, HEAD_BYTES_MAX), UNREADABLE);
  const lines = head?.bytes.toString().match(LINES_FOR_OS) ?? [];
  return lines.some((line) => DIFFERS_BY_NODE.test(line));
}
