// What does this command need?
//
// Before a job is placed, its origin reads the command without running it. `rules/` parses the shell line, follows
// wrappers, package scripts and makefiles, and gives the command a class: a heavy one such as `make` is worth sending, a
// bound one such as `git push` must stay. The files beside `rules/` then look at this machine: which files outside the
// project the command names (`outside-files.ts`), which tools and user settings it reads (`tools/`), and which servers on
// localhost it talks to (`local-servers.ts`). The result is a `PlacementRequest`, by which `src/jobs` chooses a node.
// `environment/` carries what a command inherits from its caller, such as variables, limits and git's identity. An
// executor uses `rules/exec-policy.ts` to decide whether it allows a command at all.
// Begin with `rules/classify.ts`. docs/placement.md has the user's view.

export { IdentityFiles } from './environment/git-identity.ts';
export { whatGitHolds } from './environment/git-variables.ts';
export {
  type Applied,
  applyContext,
  checkContext,
  type ContextTarget,
  isAboutWayBack,
  knowsContext,
  takeContext,
  wayBackAhead,
  withoutContext,
} from './environment/job-context.ts';
export { environmentHere, jobEnvironment, maySet } from './environment/job-environment.ts';
export { NOT_SERVED, type ServerAccess, withServers } from './local-servers.ts';
export { lacking, noticesThere, type ReasonToStay, whatItChanges, whatItSurelyChanges } from './outside-files.ts';
export { readPins, readScripts } from './package-scripts.ts';
export { toolsAsCalled } from './tools/caller-tools.ts';
export { callsOf, directoryFrom } from './tools/tool-calls.ts';
export { type Caller, toolSettings, whatIsOutside, whatLocks } from './tools/tool-needs.ts';
export { programsChosen, whatToolsChange } from './tools/tool-writes.ts';
export { otherSettings, settingsForOlder } from './tools/user-settings.ts';
export { viewNeedsOf } from './view-needs.ts';
