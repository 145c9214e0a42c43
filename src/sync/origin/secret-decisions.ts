import { z } from 'zod';
import { cliCommand, holdsPath, MeshError, messageOf, quoteWord } from '../../util/index.ts';
import type { SecretDecision } from '../../commands/rules/secret-files.ts';
import { fileFault } from '../../platform/files/file-fault.ts';
import { readJsonFile, writeJsonFile } from '../../platform/files/json-file.ts';
import { TREE_PATH_BYTES_MAX } from '../../protocol/sync/manifest.ts';

const ROOTS_MAX = 1024;
const FILES_MAX = 1024;

const decisionSchema = z.enum(['send', 'skip']);
const fileSchema = z.record(
  z.string(),
  z.record(z.string().max(TREE_PATH_BYTES_MAX), decisionSchema),
);

/**
 * The key under which a decision about an environment variable is stored, beside those about paths.
 */
export const variableKey = (name: string): string => `$${name}`;
const VARIABLE_KEY = /^\$[A-Za-z_]\w*$/;

/**
 * The user's decisions about untracked secrets in `MESHWORK_HOME/secrets.json`: by root, then by
 * path below it (as bytes; folders end in a slash) or by variable (`$NAME`). People may edit the
 * file, so it is read each time.
 */
export class SecretDecisions {
  readonly #path: string;

  constructor(path: string) {
    this.#path = path;
  }

  /**
   * The decisions about files.
   * @throws MeshError `bad_config`: guessing could send a secret
   */
  of(root: string): Readonly<Record<string, SecretDecision>> {
    const decided = Object.entries(this.#read()[root] ?? {});
    return Object.fromEntries(decided.filter(([key]) => !VARIABLE_KEY.test(key)));
  }

  /**
   * Decisions about variables, from the innermost listed project around `folder`.
   * @throws MeshError `bad_config`
   */
  variablesOf(folder: string): Readonly<Record<string, SecretDecision>> {
    const all = this.#read();
    const around = Object.keys(all).filter((root) => holdsPath(root, folder));
    const nearest = around.toSorted((one, other) => other.length - one.length)[0] ?? '';
    const decided = Object.entries(all[nearest] ?? {}).filter(([key]) => VARIABLE_KEY.test(key));
    return Object.fromEntries(decided.map(([key, decision]) => [key.slice(1), decision]));
  }

  /**
   * @param files paths, or a `variableKey` for each variable
   * @param decision null makes meshwork ask the user again
   */
  decide(root: string, files: readonly string[], decision: SecretDecision | null): void {
    const all = this.#read();
    const decided = { ...all[root] };
    for (const file of files) {
      if (decision === null) delete decided[file];
      else decided[file] = decision;
    }
    if (Object.keys(decided).length > FILES_MAX) {
      throw new MeshError('limit', `more than ${FILES_MAX} files of ${root}: nothing was changed`);
    }

    const next = { ...all, [root]: decided };
    if (Object.keys(decided).length === 0) delete next[root];
    if (Object.keys(next).length > ROOTS_MAX) {
      throw new MeshError(
        'limit',
        `more than ${ROOTS_MAX} projects in ${this.#path}: nothing was changed`,
      );
    }
    this.#write(next);
  }

  #write(all: z.infer<typeof fileSchema>): void {
    try {
      writeJsonFile(this.#path, all, { indent: 1, makesFolder: true });
    } catch (error) {
      const why =
        fileFault(error, this.#path)?.message ??
        `${this.#path} cannot be written (${messageOf(error)})`;
      throw new MeshError('io', `${why}; nothing was changed`, error);
    }
  }

  #read(): z.infer<typeof fileSchema> {
    const read = readJsonFile(this.#path, fileSchema);
    if (read.ok) return read.value ?? {};

    const { cause } = read.error;
    const what = `${this.#path} cannot be read (${messageOf(cause).slice(0, 200)})`;
    throw new MeshError(
      'bad_config',
      `${what}: correct or remove it; nothing was sent or run`,
      cause,
    );
  }
}

/**
 * The command line that sends these secrets, or leaves them out for good, for the user to copy.
 * @param names relative to the root
 */
export function secretsCommand(decision: SecretDecision, names: readonly string[]): string {
  // A name may begin with a dash, which would look like an option.
  const words = names.map((name) => quoteWord(name.startsWith('-') ? `./${name}` : name));
  return cliCommand(`secrets ${decision} ${words.join(' ')}`);
}
