// Checks the changed files there whose content decides whether they are held. A job could edit `.meshworkignore` so
// that the next round sends a secret, or write a dot file that a tool here runs. So these files are fetched and read
// before the plan is made. A change "exposes" if a file that stays here now would be sent afterwards.
import { bytesOfText, KIB, unifiedText } from '../../util/index.ts';
import { isDependencyFolder, identifyingLockfiles } from '../rules/dependency-recipes.ts';
import { fileOf, filesOf, foldersAbove, pathsWhere, type States } from '../rules/round/path-states.ts';
import { changedThere, type HoldRules } from '../rules/round/held-changes.ts';
import { classifyToolConfig, readsLikeSettings } from '../rules/tool-config-files.ts';
import type { ExclusionReason } from '../../protocol/sync/file-entry.ts';
import { below, folderOf, isWithin, nameOf } from '../../protocol/sync/tree-path.ts';
import { RULES_CHARS_MAX } from '../../protocol/sync/tree-session.ts';
import { lstatOrNull, readIgnoreFile } from '../files/byte-files.ts';
import { IGNORE_FILE } from '../scan/path-classifier.ts';
import type { ScanHere } from '../scan/scan-types.ts';
import { ignoreChange, onlyIgnoresMore } from '../patterns/ignore-matcher.ts';
import type { Compared, RoundParts, Scans } from './compare.ts';
import type { RoundJob } from '../thread/origin-interface.ts';
import type { Fetcher } from './fetcher.ts';

const SETTINGS_BYTES_MAX = 64 * KIB;
const RULE_FILES: ReadonlySet<string> = new Set(['.gitignore', IGNORE_FILE, '.meshwork.toml']);
const nameInAnyCase = (path: string): string => nameOf(path).toLowerCase();

/** The paths here that the tree never got: those that the scan leaves out, except caches, and unsent ignored files. */
export function withheldIn(here: ScanHere, agreed: States['agreed']): Map<string, ExclusionReason | 'unsent'> {
  const withheld = new Map<string, ExclusionReason | 'unsent'>();
  for (const [path, { top }] of here.entries) if (top !== undefined && !agreed.has(path)) withheld.set(top, 'unsent');
  for (const [path, why] of here.excluded) if (why !== 'cache') withheld.set(path, why);
  return withheld;
}

export async function checkContents(
  { store, request }: RoundParts,
  { states, jobs, scans: { here: scan } }: { states: Compared; jobs: readonly RoundJob[]; scans: Scans },
  fetcher: Fetcher,
): Promise<Pick<HoldRules, 'loosened' | 'readLikeSettings'>> {
  if (request.kind !== 'full') return {};
  const { here, there, agreed, ignoredRootOf } = states;
  const [root, theirs] = [bytesOfText(store.project.root), changedThere(states)];
  const isUpTo = (bytes: number, path: string): boolean => (fileOf(there.get(path))?.size ?? Infinity) <= bytes;
  const ruleFiles = theirs.filter(
    (path) => RULE_FILES.has(nameInAnyCase(path)) && !scan.isInstalled(ignoredRootOf(path) ?? ''),
  );
  const unclear = theirs.filter(
    (path) =>
      classifyToolConfig(path) === 'content' && ignoredRootOf(path) === null && isUpTo(SETTINGS_BYTES_MAX, path),
  );
  const wanted = filesOf(there, [...unclear, ...ruleFiles.filter((path) => isUpTo(RULES_CHARS_MAX, path))]);
  // A file that could not be fetched counts as dangerous.
  const unread = new Set(wanted.length === 0 ? [] : await fetcher.fetch(wanted));
  const textThere = (path: string): string => Buffer.from(fetcher.bytesOf(path) ?? []).toString('latin1');
  // Dependencies go with a folder that the command removes.
  const cleared = new Set(jobs.flatMap((job) => job.cleared));
  const stays = (why: string, path: string): boolean => why !== 'dependency' || !isWithin(path, cleared);
  const withheld = ruleFiles.length === 0 ? [] : pathsWhere(withheldIn(scan, agreed), stays);

  const effectOf = (path: string): 'exposes' | 'may expose' | null => {
    const [folder, name] = [folderOf(path), nameInAnyCase(path)];
    const read = name === '.gitignore' ? String : unifiedText;
    const [before, after] = [read(readIgnoreFile(`${root}/${path}`)), read(textThere(path))];
    if (unread.has(path)) return 'exposes';
    if (name === '.meshwork.toml') return /\bship\b/.test(`${before} ${after}`) ? 'exposes' : null;
    const inside = withheld.filter((one) => folder === '' || one.startsWith(`${folder}/`));
    // Outside of git the file would make its folder a project, in which the rules of the folders above don't hold.
    const beginsProject = name === IGNORE_FILE && store.project.kind === 'plain' && folder !== '' && !here.has(path);
    const changeAt = ignoreChange(folder, before, after);
    // A folder of dependencies that becomes ignored goes whole, whatever the names in it.
    const opens = (above: string, change = changeAt(above, true)): boolean =>
      change < 0 || (change > 0 && (isDependencyFolder(above) || identifyingLockfiles(above).length > 0));
    const isExposed = (one: string): boolean =>
      changeAt(one, lstatOrNull(`${root}/${one}`)?.isDirectory() === true) < 0 ||
      foldersAbove(one).some((above) => above.length > folder.length && opens(above));
    if (inside.some((one) => beginsProject || isExposed(one))) return 'exposes';
    const folderStays = folder === '' || there.has(folder);
    return name === IGNORE_FILE && folderStays && !onlyIgnoresMore(before, after) ? 'may expose' : null;
  };
  // Some folders count as dependencies only beside a lockfile, so a new lockfile could expose what they hold.
  const locks = pathsWhere(scan.excluded, (why) => why === 'secret' || why === 'ignore_file')
    .flatMap(foldersAbove)
    .flatMap((above) =>
      ignoredRootOf(above) === null ? [] : identifyingLockfiles(above).map((name) => below(folderOf(above), name)),
    )
    .filter((lock) => states.changed.has(lock) && !here.has(lock) && !agreed.has(lock));
  return {
    loosened: new Map([
      ...ruleFiles.map((path) => [path, effectOf(path)] as const),
      ...locks.map((lock) => [lock, 'exposes'] as const),
    ]),
    readLikeSettings: new Set(unclear.filter((path) => unread.has(path) || readsLikeSettings(textThere(path)))),
  };
}
