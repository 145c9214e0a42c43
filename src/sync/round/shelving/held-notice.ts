import type { HoldReason } from '../../rules/round/held-changes.ts';
import type { RoundRequest } from '../../thread/origin-interface.ts';
import { namesOfPaths, pluralize, quotedCommand } from '../notices/report.ts';

/** A command that was cut off may have changed anything, so fewer of its files are named. */
const CUT_OFF_NAMES_MAX = 3;

/** @param job the job by which `apply` finds the changes */
export function describeHeldChanges(
  why: HoldReason,
  paths: readonly string[],
  job: string,
  request: RoundRequest,
): string {
  const node = request.nodeName;
  const names = namesOfPaths(paths);
  const apply = quotedCommand(`apply ${job}`);
  const changesAre = pluralize(paths, '1 change is', `${paths.length} changes are`);
  const areHeld = `${changesAre} held back and not applied here`;
  const remedy = `${apply} applies ${pluralize(paths, 'it', 'them')}`;
  const whyInterrupted = request.jobs[0]?.whyInterrupted ?? 'how it ended is not known';
  const heldSince = (reason: string): string =>
    `what it changed on ${node} (${namesOfPaths(paths, CUT_OFF_NAMES_MAX)}) is held, ` +
    `since ${reason}: ${apply} applies it here`;

  const notices: Record<HoldReason, string> = {
    'cut off': heldSince(whyInterrupted),
    abandoned: heldSince(whyInterrupted),
    'failed try': heldSince('it was to run here again'),
    'no job':
      `the project's tree on ${node} was changed while no command ran in it for this folder ` +
      `(${names}); it was reset to yours, and ${apply} brings those changes here`,
    restored:
      `this machine and ${node} disagree on their last sync, as after one of them was ` +
      'restored from a backup, so nothing was merged or changed here; what differed there ' +
      `(${names}) is held, and ${apply} puts it in the place of what is here`,
    'in doubt':
      `an earlier sync with ${node} was cut off, and it is not known whether ${names} changed ` +
      'there or only here; the version here stayed, the other is held, ' +
      `and ${apply} takes that instead`,
    'another branch':
      `what it changed on ${node} and did not commit (${names}) is held, ` +
      `since you are on another branch now: go back to that branch, and ${apply} applies it`,
    rebase:
      `what it changed on ${node} (${names}) is held, ` +
      `since a rebase or the like is under way here: when that has ended, ${apply} applies it`,
    'runs things':
      `${areHeld}, since such files can run commands or lead out of the project: ` +
      `${names}; ${remedy}`,
    'sends more':
      `${areHeld}, since later commands would get files ` +
      `that stay here now: ${names}; ${remedy}`,
    lfs:
      `${areHeld}, since files of git-lfs are gone on ${node} or mere pointers, ` +
      `as git leaves them without .git/lfs of this machine: ${names}; ` +
      `run the command here, or if you meant that, ${remedy}`,
    'moved away':
      `what was moved on ${node} to a place that is not synced (${names}) is still ` +
      `at its old path here, and so there again: ${apply} deletes it`,
    'unfit install':
      `what it changed in dependencies on ${node} (${namesOfPaths(paths, CUT_OFF_NAMES_MAX)}) is held, ` +
      `since it has machine code for other system libraries: install or build that here, or else ${remedy}`,
    secret:
      `what was written on ${node} into a secret that is not sent any more (${names}) is held, ` +
      `since the file had to leave that node: ${apply} applies it here`,
    'mass deletion': `${areHeld}, since most of the project's files were deleted: ${names}; ${remedy}`,
  };
  return notices[why];
}
