// Keeps the end of a try's output in memory, so that a first and a second try can be compared.
import { HeadAndTail } from '../../util/index.ts';
import type { TryOutput } from '../rules/tries/alike-failures.ts';
import { ENDING_BYTES_MAX } from '../rules/tries/first-try.ts';
import { SignsOfLack } from '../rules/tries/signs-of-lack.ts';
import type { TryVariables } from './history/track-store.ts';
import type { OutputBytes } from './origin-streams.ts';

export class WatchedTry {
  readonly signsOfLack = new SignsOfLack();
  readonly variables: TryVariables;
  readonly #paths: readonly string[];
  readonly #endings = {
    stdout: new HeadAndTail(0, ENDING_BYTES_MAX),
    stderr: new HeadAndTail(0, ENDING_BYTES_MAX),
  };

  /** @param paths those of the project and of the home on the try's node */
  constructor(paths: readonly string[], variables: TryVariables) {
    this.#paths = paths;
    this.variables = variables;
  }

  read(bytes: Uint8Array, stream: keyof OutputBytes): void {
    this.signsOfLack.read(Buffer.from(bytes).toString('latin1'));
    this.#endings[stream].push(bytes);
  }

  get output(): TryOutput {
    const { stdout, stderr } = this.#endings;
    return { stdout: textOf(stdout), stderr: textOf(stderr), paths: this.#paths };
  }
}

const textOf = (ending: HeadAndTail): string =>
  Buffer.concat(Object.values(ending.kept())).toString();
