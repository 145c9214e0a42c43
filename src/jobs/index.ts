// Where and when does a command run, and how did it end?
//
// A job has an origin, the node at which it was submitted, and an executor, which may be the same
// node. Each role is a pure state machine: `rules/scheduling` queues the job, ranks the nodes and
// watches the attempt, and `rules/executor` grants slots. `origin/` and `executor/` carry out what
// their machine decides: they write journals, send messages, connect streams and call the runner.
// With their journals, both take over running jobs after a restart. `rules/history` remembers how
// long commands took, for the ranking, and `verdict/` decides whether an attempt's end
// counts. `queries/` answers `jobs`, `logs`, `wait` and `cancel` for any job of the mesh, from any
// node. `cluster/` offers a Slurm cluster as one node, and `containers/` follows the containers that
// a command has left. Begin with "The way of a job" in ARCHITECTURE.md,
// then with `rules/scheduling/origin.ts`.

export { clusterNotices } from './cluster/notices.ts';
export { openLauncher } from './cluster/open-launcher.ts';
export { findContainers } from './containers/container-finder.ts';
export { AttemptJournal } from './executor/attempt-journal.ts';
export { ExecutorService } from './executor/executor-service.ts';
export { checkJob } from './executor/job-check.ts';
export { shownCommand } from './executor/job-end.ts';
export { steeringRefusal } from './executor/peer-access.ts';
export { RunnerHost } from './executor/runner-host.ts';
export { isForExecutor, JobLinks } from './job-links.ts';
export type { OriginServiceOptions, ProjectSync } from './origin/shared-state.ts';
export type { ParentJob } from './origin/journal/entry-conversion.ts';
export type { PreparationContext } from './origin/preparation/examine-command.ts';
export { classOf, recordWorkWithoutJob } from './origin/preparation/job-class.ts';
export { type PreparedJob, prepareJob } from './origin/preparation/job-preparation.ts';
export { TriesByHand } from './origin/history/tries-by-hand.ts';
export { TrackStore } from './origin/history/track-store.ts';
export { HistoryStore } from './origin/history/history-store.ts';
export { BackPortsFile } from './origin/journal/back-ports-file.ts';
export { JobStore } from './origin/journal/job-store.ts';
export { newJobId, OriginService, type SubmittedJob } from './origin/origin-service.ts';
export type { ClientStreams } from './origin/origin-streams.ts';
export { EnvironmentFilter } from './origin/sent-environment.ts';
export { ToolSearch } from './origin/preparation/tool-search.ts';
export { MeshJobs } from './queries/mesh-jobs.ts';
export type { LogsTarget } from './queries/output-sink.ts';
export { errorAnswer } from './queries/own-jobs.ts';
export { errorOf, type PeerQuestions } from './queries/peer-questions.ts';
