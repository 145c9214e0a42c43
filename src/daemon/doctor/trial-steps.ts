import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ifThere } from '../../platform/if-there.ts';
import type { RunObject } from '../../protocol/control-socket.ts';
import type { TerminalSize } from '../../protocol/job-spec.ts';

/** Every byte once, which shows whether any is changed on the way. */
const BYTES = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));
const SIZE: TerminalSize = { columns: 97, rows: 31 };
const CODE = 42;
/** A command prints this when it waits for keys, or for its end. */
export const READY = 'ready';

export interface StepEnd {
  readonly result: RunObject;
  readonly stdout: Buffer;
  readonly stderr: Buffer;
  /** The project's folder here. */
  readonly root: string;
}

/** One feature that `doctor --try` tests, with one job. */
export interface Step {
  readonly name: string;
  /** For any POSIX `sh`. */
  readonly script: string;
  readonly stdin?: Buffer;
  readonly terminal?: TerminalSize;
  /** What is done once the command has printed READY. */
  readonly whenReady?: 'cancel' | { readonly keys: string };
  readonly hasWorked: (end: StepEnd) => boolean;
  /** For people: what has worked, and what has not. */
  readonly worked: string;
  readonly failed: string;
}

export function writeProject(root: string): void {
  writeFileSync(join(root, '.meshwork.toml'), '');
  writeFileSync(join(root, 'sent.bin'), BYTES);
  for (const name of ['changed.txt', 'deleted.txt']) writeFileSync(join(root, name), 'here\n');
}

export const FILES: Step = {
  name: 'files',
  script: 'mkdir made && cat sent.bin > made/copy.bin && echo there >> changed.txt && rm deleted.txt',
  hasWorked: ({ result, root }) => {
    const read = (name: string): Buffer | null => ifThere(() => readFileSync(join(root, name)));
    const areHome = read('made/copy.bin')?.equals(BYTES) === true && String(read('changed.txt')) === 'here\nthere\n';
    return result.success === true && areHome && !existsSync(join(root, 'deleted.txt'));
  },
  worked: 'a command found its project, and what it made, changed and deleted is here',
  failed: 'files did not go there and back',
};

export const STEPS: readonly Step[] = [
  FILES,
  {
    name: 'exit code',
    script: `echo out; echo err >&2; exit ${CODE}`,
    hasWorked: ({ result, stdout, stderr }) =>
      result.return_code === CODE && String(stdout) === 'out\n' && String(stderr) === 'err\n',
    worked: 'came back, with stdout and stderr apart',
    failed: `the code ${CODE} and one line each on stdout and stderr did not come back`,
  },
  {
    name: 'stdin',
    script: 'cat',
    stdin: BYTES,
    hasWorked: ({ result, stdout }) => result.success === true && stdout.equals(BYTES),
    worked: 'arrived byte for byte, and so did its end',
    failed: 'it did not arrive as it was sent',
  },
  {
    name: 'terminal',
    script: `test -t 0 && test -t 1 && stty size && echo ${READY} && read -r keys && echo "got $keys"`,
    terminal: SIZE,
    whenReady: { keys: 'keys\r' },
    hasWorked: ({ result, stdout }) =>
      result.success === true && stdout.includes(`${SIZE.rows} ${SIZE.columns}`) && stdout.includes('got keys'),
    worked: 'a command got one, with its size and the keys that were typed',
    failed: 'a command got none that works',
  },
  {
    name: 'cancel',
    // A child of the command reports the signal that it gets. If none comes, it ends by itself.
    script: `(trap 'echo ended; exit' TERM; sleep 90 & echo ${READY}; wait) & trap wait TERM; wait`,
    whenReady: 'cancel',
    hasWorked: ({ result, stdout }) => result.reason === 'cancelled' && stdout.includes('ended'),
    worked: 'ended a command and the process that it had started',
    failed: 'it did not reach all processes of a command',
  },
];
