// The process that codex-hook.sh starts. It loads nothing but the hook, from one file.
import { loadBundle } from '../platform/code-cache.ts';
import { refuseOldNode } from '../platform/old-node.ts';
import type { answerCodexHook } from './codex-hook.ts';

/** The name of the file that holds the bundled hook. scripts/build.mjs fills it in. */
declare const HOOK_FILE: string;

// The hook must not hand a command to a `meshwork` that would refuse it.
refuseOldNode();

const hook = loadBundle<{ readonly answerCodexHook: typeof answerCodexHook }>(HOOK_FILE);
// An explicit exit is faster than the teardown that Node.js does after its event loop has ended.
void hook.answerCodexHook().then((code) => process.exit(code));
