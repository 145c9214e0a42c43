// An old Node.js gets the program only if somebody names both, as `node dist/cli.js`, a service's file
// or an agent's settings do. It then passes the call on to start.sh. So this file, which is part of
// dist/cli.js, has to work from Node.js 18 on.
import type * as ChildProcess from 'node:child_process';
import { namedDescriptors } from '../named-descriptors.ts';
import { takeBackVariables } from './node-variables.ts';

// As in src/util/version.ts and src/cli/run/exit-code.ts, which this file does not import so that
// it stays small.
const NODE_VERSION_MIN = 26;
const EXIT_MESHWORK = 125;

/** Calls `run` if this Node.js is new enough. Otherwise the call goes to one that is. */
export function onOwnNode(run: () => void): void {
  takeBackVariables(process.env);
  if (Number.parseInt(process.versions.node, 10) >= NODE_VERSION_MIN) run();
  else passOn(process.argv.slice(1));
}

function passOn(words: readonly string[]): void {
  const line = words.join(' ');
  if (line.includes('\uFFFD')) {
    const cause = `Node.js ${process.versions.node} can't pass on an argument that is not UTF-8`;
    console.error(`meshwork: ${cause}; nothing was done. Start ${words[0]} without \`node\``);
    process.exit(EXIT_MESHWORK);
  }

  const env = { ...process.env, MW_PASSED_ON: process.execArgv.join(' ') };
  const descriptors = namedDescriptors(line);
  // This keeps the process, which a service manager watches. But it closes descriptors from 3 on.
  if (descriptors.length === 0) process.execve?.('/bin/sh', ['sh', ...words], env);
  runAsChild(words, env, descriptors);
}

function runAsChild(
  words: readonly string[],
  env: NodeJS.ProcessEnv,
  descriptors: readonly number[],
): void {
  const { spawn } = require('node:child_process') as typeof ChildProcess;
  const { existsSync } = require('node:fs') as { existsSync: (path: string) => boolean };
  const { isatty } = require('node:tty') as { isatty: (descriptor: number) => boolean };

  const kept = [0, 1, 2, ...descriptors.filter((one) => existsSync(`/dev/fd/${one}`))];
  const stdio = Array.from({ length: Math.max(...kept) + 1 }, (_, descriptor) =>
    kept.includes(descriptor) ? descriptor : 'ignore',
  );
  const child = spawn('/bin/sh', words, { env, stdio });

  for (const signal of ['SIGTERM', 'SIGHUP'] as const) process.on(signal, () => child.kill(signal));
  // A terminal sends Ctrl-C to the child, too, which would count it twice.
  process.on('SIGINT', () => [0, 1, 2].some(isatty) || child.kill('SIGINT'));
  child.on('exit', (code, signal) => {
    if (signal === null) process.exit(code);
    process.removeAllListeners(signal).kill(process.pid, signal);
  });
}
