// The process that codex-hook.sh starts. It loads nothing but the hook, from one file.
import { loadBundle } from '../platform/code-cache.ts';
import { onOwnNode } from '../platform/own-node/pass-on.ts';
import type { answerCodexHook } from './codex-hook.ts';

/** The name of the file that holds the bundled hook. scripts/build.mjs fills it in. */
declare const HOOK_FILE: string;

onOwnNode(() => {
  const hook = loadBundle<{ readonly answerCodexHook: typeof answerCodexHook }>(HOOK_FILE);
  // An explicit exit is faster than the teardown that Node.js does after its event loop has ended.
  void hook.answerCodexHook().then((code) => process.exit(code));
});
