// vitest and jest only look for a path among the files of their suite. pytest and Go also run a path
// that their suite leaves out, and a pass of the suite says nothing about such a one.
import { basename, join, relative, resolve } from 'node:path';
import type { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import { holdsPath } from '../../util/index.ts';
import type { ClassLists } from '../rules/classes/class-lists.ts';
import type { Invocation } from '../rules/shell/command-walk.ts';
import { runnerCallOf, selectionOf, type TestSelection } from '../rules/test-selection.ts';
import { PYTEST_INI } from '../rules/tools/tool-reads.ts';
import { type Caller, directoryOf } from './tool-calls.ts';

/** `./...` leaves out `vendor`, `testdata`, and folders that begin with a dot or an underscore. */
const GO_PACKAGE = /^\.(?:\/(?![._]|vendor\b|testdata\b)[\w-]+)*(?:\/|\/\.\.\.)?$/;
/** A folder, or a file that pytest finds by itself. */
const FOUND_BY_PYTEST = /^(?:[^.]*|test_.*\.py|.*_test\.py)$/;
/** With these options, pytest runs in another folder or has other settings than those read here. */
const OTHER_SETTINGS = /^(?:-[Cco]|--(?:directory|config-file|override-ini|rootdir))/;

/** Undefined if the line starts no test runner whose words are known. */
export async function testSelectionOf(
  invocations: readonly Invocation[],
  { cwd, reader }: Pick<Caller, 'reader'> & { readonly cwd: string },
  lists: ClassLists,
): Promise<TestSelection | undefined> {
  const found = runnerCallOf(invocations, lists, (one) => relative(cwd, directoryOf(one, cwd)));
  if (found === null) return undefined;
  if (found.runner === 'go') return selectionOf(found, (path) => GO_PACKAGE.test(path));
  if (found.runner !== 'pytest') return selectionOf(found, () => true);

  const words = [...found.around, ...found.args];
  if (words.some((word) => OTHER_SETTINGS.test(word))) return selectionOf(found, () => false);

  const folder = directoryOf(found.call, cwd);
  const { top, text } = await pytestSettingsAt(folder, reader);
  // A `-k` on the line replaces that of the settings, and may bring back tests that it left out.
  if (/[\s"']-k/.test(text)) return undefined;

  const testPaths = listIn(text, 'testpaths').map((path) => resolve(top, path));
  const ignored = `${text} ${words.join(' ')}`.match(/(?<=--ignore[= ])[^\s"']+/g) ?? [];
  const leftOut = [...listIn(text, 'norecursedirs'), ...ignored].map((path) =>
    join('/', path, '/'),
  );
  return selectionOf(found, (named) => {
    const path = resolve(folder, named);
    const isListed = testPaths.length === 0 || testPaths.some((one) => holdsPath(one, path));
    const isLeftOut = leftOut.some((one) => `/${relative(top, path)}/`.includes(one));
    return (
      holdsPath(folder, path) && isListed && !isLeftOut && FOUND_BY_PYTEST.test(basename(path))
    );
  });
}

/** The nearest file with settings of pytest, and its folder. */
async function pytestSettingsAt(
  folder: string,
  reader: SmallFileReader,
): Promise<{ readonly top: string; readonly text: string }> {
  for (const top of withParents(folder)) {
    for (const [name, section] of Object.entries(PYTEST_INI)) {
      const text = (await reader.text(join(top, name))) ?? '';
      const start = text === '' ? -1 : text.search(section);
      if (start >= 0) return { top, text: text.slice(start) };
    }
  }
  return { top: folder, text: '' };
}

/** The items of a list as TOML writes it, or as an INI file does on indented lines. */
function listIn(text: string, key: string): string[] {
  const list = new RegExp(
    String.raw`^[ \t]*${key}[ \t]*[=:][ \t]*(\[[^\]]*|.*(?:\n[ \t].*)*)`,
    'm',
  );
  return list.exec(text.replaceAll(/#.*/g, ''))?.[1]?.match(/[^\s"',[]+/g) ?? [];
}
