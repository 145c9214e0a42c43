// `go build` writes a program only if it builds a single package (`go help build`). With several,
// it only checks that they compile.
import { join } from 'node:path';
import { UNREADABLE, whenThere } from '../../platform/files/if-there.ts';
import type { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { userFiles } from '../../platform/files/user-files.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import type { Variables } from '../../util/index.ts';
import type { Invocation } from '../rules/shell/command-walk.ts';
import { UNKNOWN_DIRECTORY } from '../rules/shell/shell-scope.ts';
import { wordSet } from '../rules/word-lists.ts';
import { directoryOf } from './tool-calls.ts';

const PATHS_SEARCHED_MAX = 256;
const SOURCES_PER_FOLDER_MAX = 4;

/** These neither name an output nor change which folders are built. */
const PLAIN_OPTIONS = /^(?: +-(?:[avx]|race|trimpath|(?:p|mod|tags|buildvcs)[= ][\w,]+))* *$/;
const SKIPPED_NAME = /^[_.]|^(?:testdata|vendor)$/;
/** A source that imports "C" is built only with cgo. */
const CONSTRAINT = /\/\/\s*(?:go:build|\+build)|^\s*(?:import\b[\s(]*)?"C"/m;
/** The end of a file's name is a constraint, too: `service_windows.go`. */
const CONSTRAINING_ENDS = wordSet(`test aix android darwin dragonfly freebsd hurd illumos ios js
  linux nacl netbsd openbsd plan9 solaris wasip1 windows zos 386 amd64 arm arm64 loong64 mips mipsle
  mips64 mips64le ppc ppc64 ppc64le riscv riscv64 s390 s390x sparc sparc64 wasm`);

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
