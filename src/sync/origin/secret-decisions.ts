import { existsSync } from 'node:fs';
import { z } from 'zod';
import { cliCommand, MeshError, messageOf, quoteWord } from '../../util/index.ts';
import { DecidedSecrets, type SecretDecision } from '../../commands/rules/secret-files.ts';
import { fileFault } from '../../platform/files/file-fault.ts';
import { readJsonFile, writeJsonFile } from '../../platform/files/json-file.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import { TREE_PATH_BYTES_MAX } from '../../protocol/sync/manifest.ts';
import type { WorkTrees } from './work-trees.ts';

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

type Decisions = Readonly<Record<string, SecretDecision>>;
type StoredDecisions = z.infer<typeof fileSchema>;

/**
 * The user's decisions about untracked secrets in `MESHWORK_HOME/secrets.json`: by project, then by
 * path below it (as bytes; folders end in a slash) or by variable (`$NAME`). People may edit the
 * file, so it is read each time.
 *
 * A project in git is known by the git folder that its work trees share. Releases up to 1.4.0 stored
 * decisions by the root of one work tree. Such a decision comes first there, and last in the others.
 */
export class SecretDecisions {
  readonly #path: string;
  readonly #workTrees: WorkTrees;

  constructor(path: string, workTrees: WorkTrees) {
    this.#path = path;
    this.#workTrees = workTrees;
  }

  /** Call this before the decisions for a job in this folder are read. */
  async locate(folder: string): Promise<void> {
    if (existsSync(this.#path)) await this.#workTrees.locate(folder);
  }

  /**
   * The decisions about files.
   * @throws MeshError `bad_config`: guessing could send a secret
   */
  of(root: string): Decisions {
    const decided = Object.entries(this.#holdingAt(root, this.#read()));
    return Object.fromEntries(decided.filter(([key]) => !VARIABLE_KEY.test(key)));
  }

  /**
   * Decisions about variables, from the innermost project around `folder` that has any decision.
   * @throws MeshError `bad_config`
   */
  variablesOf(folder: string): Decisions {
    const all = this.#read();
    const around = withParents(folder).map((root) => Object.entries(this.#holdingAt(root, all)));
    const nearest = around.find((decided) => decided.length > 0) ?? [];
    const ofVariables = nearest.filter(([key]) => VARIABLE_KEY.test(key));
    return Object.fromEntries(ofVariables.map(([key, decision]) => [key.slice(1), decision]));
  }

  /**
   * Decides for all work trees. But `send` lifts no `skip` that is stored for another one alone.
   * @param files paths, or a `variableKey` for each variable
   * @param decision null makes meshwork ask the user again
   */
  async decide(
    root: string,
    files: readonly string[],
    decision: SecretDecision | null,
  ): Promise<void> {
    await this.#workTrees.locate(root);
    const { shared, others } = this.#workTrees.counterpartsOf(root);
    const all = this.#read();
    const store = (project: string, file: string, stored: SecretDecision | null): void => {
      const { [file]: _earlier, ...rest } = all[project] ?? {};
      const decided = stored === null ? rest : { ...rest, [file]: stored };
      if (Object.keys(decided).length === 0) delete all[project];
      else all[project] = decided;
    };

    for (const file of files) {
      for (const project of decision === 'send' ? [root] : [root, ...others])
        store(project, file, null);
      // What is stored for this root comes first, so an exception to its folders belongs there, too.
      if (skips(new DecidedSecrets(all[root] ?? {}), file)) store(root, file, decision);
      store(shared, file, decision);
    }

    if (Object.keys(all[shared] ?? {}).length > FILES_MAX) {
      throw new MeshError('limit', `more than ${FILES_MAX} files of ${root}: nothing was changed`);
    }
    if (Object.keys(all).length > ROOTS_MAX) {
      throw new MeshError(
        'limit',
        `more than ${ROOTS_MAX} projects in ${this.#path}: nothing was changed`,
      );
    }
    this.#write(all);
  }

  #holdingAt(root: string, all: StoredDecisions): Decisions {
    const { shared, others } = this.#workTrees.counterpartsOf(root);
    const ofOthers = others.map((other) => all[other]).filter((decided) => decided !== undefined);
    // Where other work trees disagree, `skip` wins.
    const undisputed = ofOthers.map((decided) => withoutSending(decided, ofOthers));
    const ofShared = all[shared] ?? {};
    const merged = [...undisputed, ofShared, all[root] ?? {}].reduce((weaker, stronger) => ({
      ...withoutSending(weaker, [stronger]),
      ...stronger,
    }));
    // A work tree that did not exist at the time of a `skip` may still have an earlier `send`.
    const skipped = Object.entries(ofShared).filter(([, decision]) => decision === 'skip');
    return { ...merged, ...Object.fromEntries(skipped) };
  }

  #write(all: StoredDecisions): void {
    try {
      writeJsonFile(this.#path, all, { indent: 1, makesFolder: true });
    } catch (error) {
      const why =
        fileFault(error, this.#path)?.message ??
        `${this.#path} cannot be written (${messageOf(error)})`;
      throw new MeshError('io', `${why}; nothing was changed`, error);
    }
  }

  #read(): StoredDecisions {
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

const skips = (decided: DecidedSecrets, key: string): boolean =>
  (decided.ofName(key) ?? decided.ofFolders(key)) === 'skip';

/** The decisions, except those that would send what one of the others skips. */
function withoutSending(decisions: Decisions, others: readonly Decisions[]): Decisions {
  const decided = others.map((other) => new DecidedSecrets(other));
  const kept = Object.entries(decisions).filter(
    ([key, decision]) => decision === 'skip' || !decided.some((other) => skips(other, key)),
  );
  return Object.fromEntries(kept);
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
