import { firstWord, mayDropInput, QUICK, runsDaemon } from './cli/first-word.ts';
import { loadBundle } from './platform/code-cache.ts';
import { onOwnNode } from './platform/own-node/pass-on.ts';
import type { main } from './main.ts';

// This becomes dist/cli.js, below the lines of platform/own-node/start.sh. Node.js compiles it at
// each start, so it only chooses which build of src/main.ts to load.

/**
 * These are the file names of the builds of src/main.ts. scripts/build.mjs says which parts each
 * build has.
 */
declare const FILES: Readonly<
  Record<'quick' | 'daemon' | 'mcp' | 'hooks' | 'map' | 'rest', string>
>;

function fileFor(words: readonly string[]): string {
  const command = firstWord(words);
  if (runsDaemon(words)) return FILES.daemon;
  if (command === 'mcp') return FILES.mcp;
  if (command === 'hook') return FILES.hooks;
  if (command === 'map') return FILES.map;
  const isJobOfSplitRun = command === 'run' && words.some((word) => word.startsWith('--split-id='));
  if (isJobOfSplitRun || mayDropInput(words)) return FILES.rest;
  return QUICK.includes(command) ? FILES.quick : FILES.rest;
}

onOwnNode(() => {
  const words = process.argv.slice(2);
  // The exit code if `main` never settles. Node.js uses the same one for a top-level `await` that
  // never settles.
  process.exitCode = 13;
  // An explicit exit is faster than the teardown that Node.js does after its event loop has ended.
  process.once('beforeExit', () => process.exit());
  void loadBundle<{ readonly main: typeof main }>(fileFor(words), firstWord(words))
    .main(words, __filename)
    .then((code) => (process.exitCode = code));
});
