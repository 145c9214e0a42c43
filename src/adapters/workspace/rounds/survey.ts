import { bytesOfText, textOfBytes } from '../../../base/byte-text.ts';
import { ok, type Result } from '../../../base/result.ts';
import { isCompiledSource } from '../../../core/workspace/machine-code.ts';
import { bindsProject } from '../../../core/workspace/newest-products.ts';
import { type Budget, type Group, groupsOf, groupsOverBudget } from '../../../core/workspace/rounds/scope.ts';
import { isSame, pathsWhere, seemsTheSame, sizeOf } from '../../../core/workspace/rounds/states.ts';
import type { Lack, Lacks, Survey, SurveyRequest } from '../../../ports/rounds.ts';
import type { ScanRefusal } from '../../../ports/workspace.ts';
import type { LeftThere } from '../../../wire/changes.ts';
import type { Entries } from '../../../wire/entry.ts';
import { SHARED_TREE } from '../../../wire/workspace.ts';
import { gitPlacesOf } from '../git/places.ts';
import type { LookHere } from '../look/look.ts';
import type { ProjectStore } from './project-store.ts';

const NOTHING: Entries = new Map();
/** What is known of a look's files, which a batch asks for again and again. */
const summaries = new WeakMap<Entries, Summary>();

interface Summary {
  readonly builds: ReadonlySet<string>;
  readonly ignoredFolders: readonly string[];
  readonly compiles: boolean;
  /** What a node with this agreed state lacked when it was last asked for. */
  readonly last: WeakMap<Entries, { readonly inputs: string; readonly lacks: Lacks }>;
}

/** Looks at a project, and works out what each node lacks of it. */
export async function survey(store: ProjectStore, request: SurveyRequest): Promise<Result<Survey, ScanRefusal>> {
  const { scan, isBusy, budget, warm } = request;
  // The first look that may rely on reports is thorough all the same, and begins the watching.
  const looked = await store.looker.look(scan, isBusy || store.repositories === null ? 'watched' : 'thorough');
  if (!looked.ok) return looked;
  const look = looked.value;
  store.repositories = look.repositories;
  const { builds, ignoredFolders, compiles, last } = summaryOf(look.entries);
  const lacksOf = (agreed: Entries, revision: number, rests: string | null): Lacks => {
    const [inputs, known] = [JSON.stringify([budget, revision, rests]), last.get(agreed)];
    if (known?.inputs === inputs) return known.lacks;
    const changed = pathsWhere(
      look.entries,
      (entry, path) => !isSame(entry, agreed.get(path)) && !seemsTheSame(entry, agreed.get(path)),
    );
    const travels = (path: string): boolean => !builds.has(look.entries.get(path)?.top ?? '');
    const alike = lackOf(look, agreed, changed, budget);
    const lacks = {
      alike,
      unlike: builds.size === 0 ? alike : lackOf(look, agreed, changed.filter(travels), budget),
      rests,
    };
    last.set(agreed, { inputs, lacks });
    return lacks;
  };
  const pairs = warm.map((node) => store.pair(node, SHARED_TREE));
  const { buildTree } = look.facts;
  return ok({
    ...look.facts,
    sharedGit: sharedGitOf(scan.project),
    ignoredFolders,
    compiles,
    builds: [...builds].map(textOfBytes),
    isBuildTreeBound: buildTree !== null && builds.has(look.entries.get(bytesOfText(buildTree))?.top ?? ''),
    cold: lacksOf(NOTHING, 0, null),
    warm: pairs.map(({ agreed, facts }) => lacksOf(agreed.all, agreed.revision, facts.rests)),
  });
}

function sharedGitOf({ root, kind, parts }: SurveyRequest['scan']['project']): Survey['sharedGit'] {
  const places = kind === 'git' && parts === undefined ? gitPlacesOf(bytesOfText(root)) : null;
  return places === null ? undefined : { folder: textOfBytes(places.shared), isLinked: places.own !== places.shared };
}

function summaryOf(entries: Entries): Summary {
  const known = summaries.get(entries);
  if (known !== undefined) return known;
  const [builds, ignoredFolders] = [new Set<string>(), new Array<string>()];
  let compiles = false;
  for (const [path, entry] of entries) {
    compiles ||= isCompiledSource(path);
    if (entry.kind === 'file' && entry.isBuilt === true) builds.add(entry.top ?? path);
    else if (entry.kind === 'folder' && entry.top === path) ignoredFolders.push(path);
  }
  const summary = { builds, ignoredFolders, compiles: compiles || builds.size > 0, last: new WeakMap() };
  summaries.set(entries, summary);
  return summary;
}

function lackOf({ entries, out }: LookHere, agreed: Entries, changed: readonly string[], budget: Budget | null): Lack {
  const topOf = (path: string): string | null => entries.get(path)?.top ?? null;
  const over = groupsOverBudget(groupsOf({ agreed, here: entries, there: agreed, topOf }, changed), budget);
  let bytes = -over.reduce((sum, group) => sum + group.bytes, 0);
  for (const path of changed) bytes += sizeOf(entries.get(path));
  const countless = [...out].flatMap(([path, why]) => (why === 'too_many' ? [{ path, files: 2, bytes: 0 }] : []));
  const missed = budget === null ? [] : [...countless, ...over.flatMap((group) => missedOf(group, entries))];
  return { bytes: Math.max(0, bytes), missed };
}

/** What a command would miss of a group: the folder, or the largest single file. Logs and the like don't count. */
function missedOf({ name, paths, bytes }: Group, entries: Entries): LeftThere[] {
  const files = paths.filter((path) => entries.get(path)?.kind === 'file');
  const all =
    name === ''
      ? files.map((path) => ({ path, files: 1, bytes: sizeOf(entries.get(path)) }))
      : [{ path: name, files: files.length, bytes }];
  return all
    .filter(bindsProject)
    .sort((one, other) => other.bytes - one.bytes)
    .slice(0, 1);
}
