// What does this command need?
//
// Before a job is placed, its origin reads the command without running it. `rules/` parses the
// shell line, follows wrappers, package scripts and makefiles, and gives the command a class: a
// heavy one such as `make` is worth sending, a bound one such as `git push` must stay. The files
// beside `rules/` then look at this machine: which files outside the project the command names
// (`outside-files.ts`), which tools and user settings it reads (`tools/`), which servers on
// localhost it talks to (`local-servers.ts`), and what its tasks do (`task-findings.ts`, `tasks/`).
// The result is a `PlacementRequest`, by which `src/jobs` chooses a node. `environment/` carries what a
// command inherits from its caller, such as variables, limits and git's identity. An executor uses
// `rules/exec-policy.ts` to decide whether it allows a command at all.
//
// Begin with `rules/classify.ts`. docs/reference/placement.md has the user's view.

export { neededOf } from './environment/equal-environments.ts';
export { IdentityFiles } from './environment/git-identity.ts';
export {
  type Applied,
  applyContext,
  checkContext,
  type ContextTarget,
  captureContext,
  earlyTunnelNotice,
  type UnopenedPort,
} from './environment/job-context.ts';
export {
  environmentHere,
  jobEnvironment,
  reportOfLogin,
  maySet,
  variablesWithPlaces,
} from './environment/job-environment.ts';
export { whatLocks } from './file-locks.ts';
export { type ServerAccess, type ServerNeeds, findLocalServers } from './local-servers.ts';
export { noticesThere, whatItChanges, whatItSurelyChanges } from './outside-files.ts';
export {
  examineTasks,
  isKnownDespiteDev,
  type TaskFindings,
  whyTaskStays,
} from './task-findings.ts';
export { gitReasonToStay } from './git-hook-variables.ts';
export {
  type EnvironmentNeeds,
  findOutsideEnvironments,
  NO_ENVIRONMENTS,
} from './tools/outside-environments.ts';
export { buildScriptsOf } from './tools/build-scripts.ts';
export { packageForGpu, userPackagesToCompare } from './tools/python-packages.ts';
export { programsChosen } from './tools/chosen-programs.ts';
export {
  type CoverageTool,
  coverageWithAbsolutePaths,
  RELATIVE_FILES_REMEDY,
} from './tools/coverage-paths.ts';
export { callsOf } from './tools/followed-calls.ts';
export { buildsGoByOs, buildsSeveralGoPackages } from './tools/go-packages.ts';
export { coverageAmong, type StateUse, type StateUser, stateUsesOf } from './tools/left-state.ts';
export { type BuildingTest, buildingTestsAmong } from './tools/building-tests.ts';
export { programMakingOf, programUseOf, runsCtestWithoutBuilding } from './tools/program-use.ts';
export { lookupIn } from './rules/shell/script-texts.ts';
export { readPins, readScripts } from './tools/project-files.ts';
export { knownChecksOf } from './tools/known-checks.ts';
export {
  doesOnlyManageContainers,
  surelyCallsContainerTool,
  withoutUnreachedSweeps,
} from './tools/sure-calls.ts';
export { type Caller, directoryFrom } from './tools/tool-calls.ts';
export { whatIsOutside } from './tools/tool-needs.ts';
export { whatToolsChange } from './tools/tool-writes.ts';
export { sourceToolsOf, toolsAsCalled } from './tools/tools-as-called.ts';
export { otherSettings, toolSettings } from './tools/user-settings.ts';
export { programWithoutView, socketUserOf } from './view-needs.ts';
