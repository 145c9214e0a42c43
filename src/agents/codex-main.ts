import { loadBundle } from '../platform/code-cache.ts';
import type { answerCodexHook } from './codex-hook.ts';

/** The process that codex-hook.sh starts. It loads nothing but the hook, from one file: see scripts/build.mjs. */
declare const HOOK_FILE: string;

const hook = loadBundle<{ readonly answerCodexHook: typeof answerCodexHook }>(HOOK_FILE);
// An explicit exit is faster than the teardown that Node.js does after its event loop has ended.
void hook.answerCodexHook().then((code) => process.exit(code));
