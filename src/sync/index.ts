// How do a project's files move?
//
// A command that runs elsewhere gets a tree there: a copy of the user's project. A round compares
// project and tree with the state that they last agreed on, and carries the changes both ways,
// git's commits and index included. Whatever a round replaces, deletes or holds back goes to the
// shelf, from which the user can take it back.
//
// The daemon's main thread touches no project file. It decides when rounds run for this node's
// projects (`origin/`), and gets trees ready for the jobs of other nodes (`executor/`). The files
// are touched in a thread of its own (`thread/`), since file calls may block. There `round/` runs
// the origin's rounds, and `trees/` answers them at an executor. Both list files by `scan/`, change
// them by `endpoint/`, and move git's state by `repository/`. `check/` serves `workspaces check`.
//
// Begin with the table in `rules/round/reconcile.ts`, which says what happens to a path in any
// case, and go on with `round/round.ts`. docs/files.md has the user's view.

export { DependencyInstaller } from './executor/dependency-installer.ts';
export type { ProjectPlace } from './executor/project-path.ts';
export { type AttemptTrees, TreeSessions } from './executor/tree-sessions.ts';
export { removedAmong, reportRemoved, reportRemovedAgain } from './origin/removed-work-trees.ts';
export { TemporaryProjects } from './origin/temporary-projects.ts';
export { type JobEnd, JobEnds, type ReturnResult } from './origin/job-ends.ts';
export { FirstCopies } from './origin/start/first-copies.ts';
export type { CopyLease } from './origin/start/wanted-copies.ts';
export { JobStarts } from './origin/start/job-starts.ts';
export type { SentFiles } from './origin/start/start-types.ts';
export { LiveRounds } from './origin/live-rounds.ts';
export { decisionsOf, settingsOf } from './origin/joined-folders.ts';
export { undecidedFilesOf } from './origin/placement-terms.ts';
export { ProjectRegistry } from './origin/project-registry.ts';
export { laterMembersNotices, recipientsOfSentFiles } from './origin/later-members.ts';
export { ProjectService } from './origin/project-service.ts';
export {
  checkProjectSettings,
  PROJECT_SETTINGS_NAME,
  readProjectLocks,
} from './origin/project-settings.ts';
export { RepeatedNotices } from './origin/start/repeated-notices.ts';
export { reloadProjectInUse } from './origin/reload-in-use.ts';
export { RoundQueue } from './origin/round-queue.ts';
export { SecretDecisions, variableKey } from './origin/secret-decisions.ts';
export { variablesOfExcludedFiles, variablesOfSkippedFiles } from './origin/skipped-files.ts';
export { WorkTrees } from './origin/work-trees.ts';
export { TreeJobs } from './origin/tree-jobs.ts';
export { storesIn } from './round/state/store-paths.ts';
export type { Project } from './thread/executor-interface.ts';
export type { ExecutorFiles } from './thread/executor-operations.ts';
export type {
  ShelfTerms,
  ShelvedJob,
  Unshelved,
  UndoRequest,
  UndoScope,
} from './thread/origin-interface.ts';
export type { ProjectFiles, RemovedWorkTree } from './thread/origin-operations.ts';
export { SyncThread } from './thread/sync-thread.ts';
