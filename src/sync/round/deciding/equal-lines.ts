// Two commands that each append `ok` to a file leave it alike on both sides, although it is to get
// two lines. This file finds such files for the merge, and tells the user where it can't be
// certain. `countOfEqualLines` has the rules.
import { countOfEqualLines, hasGrownAlike, type Writing } from '../../rules/round/merge-kinds.ts';
import { fileOf, filesOf, hasSameContent, sizeOf } from '../../rules/round/path-states.ts';
import type { RoundRequest } from '../../thread/origin-interface.ts';
import type { Report } from '../notices/report.ts';
import type { Compared } from '../situation.ts';
import type { ProjectStore } from '../state/project-store.ts';

type WritingOf = (path: string) => Writing;

/** Finds the files among `paths` to which both sides have, or may have, appended the same lines. */
export async function appendedAlike(
  store: ProjectStore,
  states: Compared,
  paths: readonly string[],
  writingOf: WritingOf,
): Promise<string[]> {
  const { agreed, here, there } = states;
  // `apply` may have taken a held version that is still in the tree. That is one change, which came
  // by two ways.
  const wasHeld = (path: string): boolean =>
    store.shelf.all.some(
      ([, { why, files }]) =>
        why !== 'came home' &&
        files.some((file) => file.path === path && hasSameContent(file.after, there.get(path))),
    );
  const isSuspect = (path: string): boolean =>
    hasGrownAlike(states, path) &&
    countOfEqualLines(states, path, writingOf(path)) !== 'once' &&
    !wasHeld(path);

  const suspects = filesOf(here, paths.filter(isSuspect));
  if (suspects.length === 0) return [];

  const hashed = await store.endpoint.hash(
    suspects.map(({ path, entry }) => ({ ...entry, path, prefixBytes: sizeOf(agreed.get(path)) })),
  );
  const beginsAsAgreed = (path: string, at: number): boolean =>
    sizeOf(agreed.get(path)) === 0 || hashed[at]?.prefixHash === fileOf(agreed.get(path))?.hash;
  return suspects.map(({ path }) => path).filter(beginsAsAgreed);
}

/**
 * Names those of the files from `appendedAlike` that did not merge, or merged although no command's
 * words prove it.
 */
export function reportEqualLines(
  request: RoundRequest,
  report: Report,
  alike: readonly string[],
  merged: Pick<ReadonlySet<string>, 'has'>,
  writingOf: WritingOf,
): void {
  const finding = `${request.nodeName} wrote the same lines as were written here or on another node meanwhile`;
  const keptOnce = alike.filter((path) => !merged.has(path));
  const keptTwiceUnproven = alike.filter(
    (path) => merged.has(path) && writingOf(path).there === 'unknown',
  );
  report.informIfAny(
    keptOnce,
    (names) => `${finding}, and they are kept once, not twice, in ${names}`,
  );
  report.informIfAny(
    keptTwiceUnproven,
    (names) => `${finding}; both seem to have appended them, so they are kept twice in ${names}`,
  );
}
