// For some changed files there, the content decides whether they are held. A job could edit
// `.meshworkignore` so that the next round sends a secret, or write a dot file that a tool here
// runs. So these files are fetched and read before the plan is made.
import { classifySecret } from '../../../commands/rules/secrets/secret-files.ts';
import { childPath, folderOf, isWithin, nameOf } from '../../../protocol/sync/tree-path.ts';
import { RULES_CHARS_MAX } from '../../../protocol/sync/tree-rules.ts';
import { normalisedText } from '../../../platform/files/saved-text.ts';
import { bytesOfText, KIB } from '../../../util/index.ts';
import { lstatOrNull, readIgnoreFile } from '../../files/byte-files.ts';
import { mayChooseSentFiles } from '../../origin/project-settings.ts';
import { ignoreChange, onlyIgnoresMore } from '../../patterns/ignore-matcher.ts';
import { identifyingLockfiles, isDependencyFolder } from '../../rules/dependency-recipes.ts';
import { changedThere, type Exposure, type HoldRules } from '../../rules/round/held-changes.ts';
import {
  type FileAt,
  fileOf,
  filesOf,
  foldersAbove,
  isSource,
  pathsWhere,
} from '../../rules/round/path-states.ts';
import { classifyToolConfig, readsLikeSettings } from '../../rules/tool-config-files.ts';
import { IGNORE_FILE } from '../../scan/folder-contents.ts';
import type { ScanHere } from '../../scan/scan-types.ts';
import { AS_FILE, AS_FOLDER } from '../../scan/scope.ts';
import { ANY_NAME } from '../../scan/secret-places.ts';
import type { RoundRequest } from '../../thread/origin-interface.ts';
import type { Fetcher } from '../contents/fetcher.ts';
import { type Situation, withheldIn } from '../situation.ts';
import type { ProjectStore } from '../state/project-store.ts';

const SETTINGS_BYTES_MAX = 64 * KIB;

/** The files that say what is sent. */
const RULE_FILES: ReadonlySet<string> = new Set(['.gitignore', IGNORE_FILE, '.meshwork.toml']);

const lowerCaseNameOf = (path: string): string => nameOf(path).toLowerCase();

/** The change of one of the RULE_FILES. A file that is missing has an empty text. */
interface RuleChange {
  readonly path: string;
  readonly before: string;
  readonly after: string;
}

/**
 * Finds the changes there that would let withheld files be sent, and the files that read like a
 * tool's settings. A file that could not be fetched counts as dangerous.
 */
export async function checkContents(
  request: RoundRequest,
  store: ProjectStore,
  situation: Situation,
  fetcher: Fetcher,
): Promise<Pick<HoldRules, 'exposures' | 'readLikeSettings'>> {
  if (request.kind !== 'full') return {};

  const { ruleFiles, possibleSettings, toFetch } = filesToCheck(situation);
  const unfetched = new Set(toFetch.length === 0 ? [] : await fetcher.fetch(toFetch));
  const textThere = (path: string): string =>
    Buffer.from(fetcher.bytesOf(path) ?? []).toString('latin1');

  const withheld = ruleFiles.length === 0 ? [] : withheldAfterRound(situation);
  const exposures = new Map<string, Exposure>();
  for (const path of ruleFiles) {
    const change = readRuleChange(store, path, textThere(path));
    exposures.set(
      path,
      unfetched.has(path) ? 'exposes' : exposureBy(store, situation, change, withheld),
    );
  }
  for (const path of exposingLockfiles(situation)) exposures.set(path, 'exposes');

  const settings = possibleSettings.filter(
    (path) => unfetched.has(path) || readsLikeSettings(textThere(path)),
  );
  return { exposures, readLikeSettings: new Set(settings) };
}

function filesToCheck({ states, scans }: Situation): {
  ruleFiles: string[];
  possibleSettings: string[];
  toFetch: FileAt[];
} {
  const changes = changedThere(states);
  const isFileUpTo = (bytesMax: number, path: string): boolean => {
    const file = fileOf(states.there.get(path));
    return file !== undefined && file.size <= bytesMax;
  };

  const ruleFiles = changes.filter(
    (path) =>
      RULE_FILES.has(lowerCaseNameOf(path)) &&
      !scans.here.isDependencyFolder(states.ignoredRootOf(path) ?? ''),
  );
  const possibleSettings = changes.filter(
    (path) =>
      classifyToolConfig(path) === 'content' &&
      isSource(states, path) &&
      isFileUpTo(SETTINGS_BYTES_MAX, path),
  );

  // A larger one counts as empty, as it does for `readIgnoreFile`.
  const readableRuleFiles = ruleFiles.filter((path) => isFileUpTo(RULES_CHARS_MAX, path));
  const toFetch = filesOf(states.there, [...possibleSettings, ...readableRuleFiles]);
  return { ruleFiles, possibleSettings, toFetch };
}

/**
 * The paths here that the tree never got, and that a changed rule could expose. Dependencies in a
 * folder that a command removes with `rm -r` don't count, since they go with it.
 */
function withheldAfterRound({ states, scans, jobs }: Situation): string[] {
  const removedFolders = new Set(jobs.flatMap((job) => job.cleared));
  return pathsWhere(
    withheldIn(scans.here, states.agreed),
    (why, path) => why !== 'dependency' || !isWithin(path, removedFolders),
  );
}

function readRuleChange(store: ProjectStore, path: string, textThere: string): RuleChange {
  const textHere = readIgnoreFile(`${bytesOfText(store.project.root)}/${path}`);
  if (lowerCaseNameOf(path) === '.gitignore') return { path, before: textHere, after: textThere };
  return { path, before: normalisedText(textHere), after: normalisedText(textThere) };
}

function exposureBy(
  store: ProjectStore,
  { states, scans }: Situation,
  change: RuleChange,
  withheld: readonly string[],
): Exposure {
  const { path, before, after } = change;
  const name = lowerCaseNameOf(path);
  if (name === '.meshwork.toml') return [before, after].some(mayChooseSentFiles) ? 'exposes' : null;

  const folder = folderOf(path);
  const withheldInside = withheld.filter(
    (withheldPath) => folder === '' || withheldPath.startsWith(`${folder}/`),
  );
  // Outside of git the file would make its folder a project, in which the rules of the folders
  // above don't hold.
  const beginsProject =
    name === IGNORE_FILE &&
    store.project.kind === 'plain' &&
    folder !== '' &&
    !states.here.has(path);
  if (beginsProject && withheldInside.length > 0) return 'exposes';
  if (letsAnyTravel(change, withheldInside, bytesOfText(store.project.root))) return 'exposes';
  if (name === '.gitignore' && endsSearch(change, withheldInside, scans.here)) return 'exposes';

  const folderStays = folder === '' || states.there.has(folder);
  if (name === IGNORE_FILE && folderStays && !onlyIgnoresMore(before, after)) return 'may expose';
  return null;
}

/** Whether the new patterns of an ignore file would let one of the withheld paths be sent. */
function letsAnyTravel(change: RuleChange, withheld: readonly string[], root: string): boolean {
  const ownFolder = folderOf(change.path);
  const strictnessGainAt = ignoreChange(ownFolder, change.before, change.after);
  const isIgnoredLess = (path: string, isFolder: boolean): boolean =>
    strictnessGainAt(path, isFolder) < 0;
  // A dependency folder that becomes ignored is sent whole, even files in it whose names look like
  // secrets.
  const becomesDependencies = (folder: string): boolean =>
    strictnessGainAt(folder, AS_FOLDER) > 0 &&
    (isDependencyFolder(folder) || identifyingLockfiles(folder).length > 0);

  return withheld.some((path) => {
    const isFolder = lstatOrNull(`${root}/${path}`)?.isDirectory() === true;
    if (isIgnoredLess(path, isFolder)) return true;

    const foldersBetween = foldersAbove(path).filter((folder) => folder.length > ownFolder.length);
    return foldersBetween.some(
      (folder) => isIgnoredLess(folder, AS_FOLDER) || becomesDependencies(folder),
    );
  });
}

/** Ignored folders are searched less, so a secret with a plain name might be sent from a new one. */
function endsSearch(change: RuleChange, withheld: readonly string[], here: ScanHere): boolean {
  const strictnessGainAt = ignoreChange(folderOf(change.path), change.before, change.after);
  const becomesIgnored = (folder: string): boolean =>
    strictnessGainAt(folder, AS_FOLDER) > 0 ||
    strictnessGainAt(childPath(folder, ANY_NAME), AS_FILE) > 0;
  return withheld
    .filter(
      (path) => here.excluded.get(path) === 'secret' && classifySecret(path, true) === 'plain',
    )
    .flatMap(foldersAbove)
    .some((folder) => folder.length > folderOf(change.path).length && becomesIgnored(folder));
}

/**
 * Some folders count as dependencies only beside a lockfile, so a new lockfile could expose what
 * they hold.
 */
function exposingLockfiles({ states, scans }: Situation): string[] {
  const withheld = pathsWhere(
    scans.here.excluded,
    (why) => why === 'secret' || why === 'ignore_file',
  );
  const ignoredFolders = withheld
    .flatMap(foldersAbove)
    .filter((folder) => !isSource(states, folder));
  const lockfiles = ignoredFolders.flatMap((folder) =>
    identifyingLockfiles(folder).map((name) => childPath(folderOf(folder), name)),
  );

  const isNewThere = (path: string): boolean =>
    states.changed.has(path) && !states.here.has(path) && !states.agreed.has(path);
  return lockfiles.filter(isNewThere);
}
