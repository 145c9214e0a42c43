// What do earlier releases need?
//
// Nodes that speak version 1 or 2 of the protocol ("old" nodes) have no rounds. An old origin sends
// a manifest (the list of a project's files) and packs (their contents), and fetches a change pack
// when the job has ended. `packs/` has these formats. `origins/` serves an old origin from today's
// trees. `executors/` sends jobs to an old executor: ordinary rounds fill a mirror (a stand-in tree
// on this machine), which is sent as a manifest and later receives the job's changes. So the rules
// of `src/sync` decide in both cases. The folders named `thread` run in the sync thread. Only
// `src/daemon` imports these three folders, so they can be deleted when those releases are no
// longer supported. They are written to be right and short, not fast.
//
// `earlier-sentences.ts` is for all releases before protocol 6: it reads from their wording what
// later messages and records say in fields. `src/client/connection.ts` imports that one file, too.

import type { MirrorFiles } from './executors/thread/mirror-operations.ts';
import type { OldOriginFiles } from './origins/thread/old-trees.ts';

export {
  jobMessageWithKinds,
  queryMessageWithKinds,
  recordWithKinds,
  treeMessageWithKinds,
} from './earlier-sentences.ts';
export { AllJobEnds } from './executors/old-ends.ts';
export { OldStarts } from './executors/old-starts.ts';
export { ShippedJobs } from './executors/shipped-jobs.ts';
export { decoderRefusal } from './flawed-decoder.ts';
export { OldOrigins } from './origins/old-origins.ts';

/** What the sync thread does for these nodes. */
export type CompatFiles = MirrorFiles & OldOriginFiles;
