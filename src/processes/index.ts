// How does a command start, write and end?
//
// The daemon starts no command itself. It hands each to the runner (`runner/`), a companion process
// that owns the children, their pipes and their output logs, so that commands go on while the
// daemon restarts. `runner-client.ts` is the daemon's end of the socket between the two.
// The runner starts a command with pipes (`spawn.ts`) or on a terminal (`terminal.ts`).
// `process-tree.ts` and `control-groups.ts` find all its descendants, so that a cancel or a time
// limit ends them all. On Linux, `views/` puts the command into a mount namespace that shows the
// executor's copy of a project at the project's own path. Begin with `runner/attempt.ts`, which
// takes one request of the daemon, and `runner/command-run.ts`, which follows its command from the
// start to the last byte of output.

export { carriesCookie } from './attempt-cookie.ts';
export { leftoverGroups, cgroupsProblem, leaveJobGroup } from './control-groups.ts';
export { forgetCopiedRunner } from './copied-runner.ts';
export { FrameSocket } from './frame-socket.ts';
export {
  LOCAL_LAUNCHER,
  type Launchable,
  type Launcher,
  type OtherMachines,
} from './launcher-interface.ts';
export {
  isServerOfView,
  type JobTree,
  findProcessOf,
  killTrees,
  membersOf,
} from './process-tree.ts';
export { lookUpCommand } from './program-search.ts';
export type { RunHandlers, Runner, RunnerClient, RunRequest } from './runner-client.ts';
export { startRunner } from './runner-start.ts';
export type { PathView } from './views/held-view.ts';
export { PathViews } from './views/path-views.ts';
export { viewTrialWords } from './views/view-making.ts';
export { outermost, type ShownPlace } from './views/shown-places.ts';
