// What the place of an ignored file says about whether it is a secret, and how far it is searched.
// Ignored folders may be huge, so only their upper levels are looked at.
import { HIDDEN_BUILD_FOLDERS, isTestData } from '../../commands/rules/secrets/secret-files.ts';
import { childPath, folderOf, nameOf } from '../../protocol/sync/tree-path.ts';
import { wordSet } from '../../util/index.ts';
import { statOrNull } from '../files/byte-files.ts';
import { isBuildFolder, isDependencyFolder } from '../rules/dependency-recipes.ts';
import { isCacheName } from '../rules/tool-caches.ts';
import { AS_FILE, type Scope } from './scope.ts';

/** No file has this name, so only a pattern for all names matches it. */
export const ANY_NAME = '\0';
/** The ignored folder itself is the first level. */
const SEARCHED_LEVELS_MAX = 3;
/** So many tracked files show which mode the user's files get unasked. */
const SAMPLES_MAX = 8;
const READABLE_BY_OTHERS = 0o044;

const MADE_BY_TOOLS = wordSet('dist out lib bin obj target gen generated coverage cache vendor');
const BUILD_TREE = /^(?:_|cmake-)?build(?:dir$|[._-]|$)/;
/** All in such a folder is a secret. */
export const SECRETS = /^\.?secrets$/i;
/** Such a folder may as well hold public keys or samples, so its files are searched. */
export const KEYS = /^\.?keys$/i;
const CODE = /\.(?:[cm]?[jt]sx?|map|go|pyi?|r[bs]|[ch](?:pp|c)?|java|kt|cs|php|swift|dart)$/;
const DUMP = /\.(?:sql|dump|pgdump|dmp)(?:\.(?:gz|bz2|xz|zst|zip))?$/i;
/** Tools write all sorts of records as JSON, so there the name has to tell. */
const SETTINGS =
  /\.(?:ya?ml|toml|ini|cfg|cnf|conf|properties|tfvars)$|(?:config|settings)[^/]*\.(?:json|xml|php|py)$/i;

/** Whether a file in an ignored folder is searched for a private key, and judged by its mode. */
export function isAmongOwnFiles(scope: Scope, path: string, ignoredFolder: string): boolean {
  if (scope.listsDependencies) return false;

  const folders: string[] = [];
  for (let at = folderOf(path); at.length >= ignoredFolder.length; at = folderOf(at)) {
    if (folders.length === SEARCHED_LEVELS_MAX) return false;
    folders.unshift(at);
  }
  return !folders.some(isFilledByTools) && !isTestData(path.slice(ignoredFolder.length));
}

export function isFilledByTools(folder: string): boolean {
  const name = nameOf(folder).toLowerCase();
  if (MADE_BY_TOOLS.has(name) || HIDDEN_BUILD_FOLDERS.has(name) || BUILD_TREE.test(name))
    return true;
  return isDependencyFolder(folder) || isBuildFolder(folder) || isCacheName(folder);
}

/**
 * The ignored folder with such a name in which an ignored file lies, or null. Further down,
 * generated code may have a package of that name.
 * @param ignoredRoot the topmost ignored folder above the file, or the file itself
 */
export function folderNamed(
  name: RegExp,
  scope: Scope,
  path: string,
  ignoredRoot: string,
): string | null {
  if (scope.listsDependencies) return null;
  const hasName = (folder: string): boolean => name.test(nameOf(folder));
  if (ignoredRoot !== path && hasName(ignoredRoot)) return ignoredRoot;

  // A pattern such as `secrets/*` lets git track a placeholder in the folder.
  const parent = folderOf(ignoredRoot);
  if (hasName(parent) && ignoresAllIn(scope, parent)) return parent;

  if (ignoredRoot === path || !hasName(folderOf(path)) || CODE.test(path)) return null;
  return isAmongOwnFiles(scope, path, ignoredRoot) ? folderOf(path) : null;
}

export const ignoresAllIn = (scope: Scope, folder: string): boolean =>
  scope.gitignore?.match(childPath(folder, ANY_NAME), AS_FILE) === true;

export const isDump = (path: string): boolean => DUMP.test(path);

/** Only the mode of these is looked at, since every `mkstemp` makes a file that others can't read. */
export const isDumpOrSettings = (path: string): boolean => isDump(path) || SETTINGS.test(path);

/** Whether others can't read a file of this mode, although they can read tracked files. */
export function isClosedOnPurpose(mode: number, root: string, tracked: readonly string[]): boolean {
  if ((mode & READABLE_BY_OTHERS) !== 0) return false;
  return tracked.slice(0, SAMPLES_MAX).some((path) => {
    const stat = statOrNull(`${root}/${path}`);
    return stat?.isFile() === true && (stat.mode & READABLE_BY_OTHERS) !== 0;
  });
}
