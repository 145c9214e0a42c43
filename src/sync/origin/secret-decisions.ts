import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { z } from 'zod';
import { MeshError, type NodeId } from '../../util/index.ts';
import { DecidedSecrets, type SecretDecision } from '../../commands/rules/secrets/secret-files.ts';
import { secretsCommand } from '../../commands/rules/secrets/undecided-secrets.ts';
import { readJsonFile } from '../../platform/files/json-file.ts';
import { realPathOf } from '../../platform/files/small-file-reader.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import { DECISIONS_MAX, TREE_PATH_BYTES_MAX } from '../../protocol/sync/file-limits.ts';
import { type CommitNote, commitNotesSchema, FirstCommits } from './secret-commits.ts';
import { SecretRecipients } from './secret-recipients.ts';
import { readSecretsFile, writeSecretsFile } from './secrets-files.ts';
import { VariableAnswers } from './variable-answers.ts';
import type { WorkTrees } from './work-trees.ts';

const ROOTS_MAX = 1024;
/** What begins the key of an entry that lists the skips which other work trees don't inherit. */
const NOT_INHERITED = 'not inherited from ';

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
/** The variable that a key stands for; null if it is a path. */
export const variableOf = (key: string): string | null =>
  VARIABLE_KEY.test(key) ? key.slice(1) : null;

/** By the key of each `send`, the nodes for which it holds. */
export type Recipients = ReadonlyMap<string, ReadonlySet<NodeId>>;

type Decisions = Readonly<Record<string, SecretDecision>>;
type StoredDecisions = z.infer<typeof fileSchema>;

export interface SkippingProject {
  readonly root: string;
  readonly otherWorkTrees: readonly string[];
  /** Those about files, of which at least one is a `skip`. */
  readonly decisions: Decisions;
  /** Set if only this member goes without the files, since it joined after their `send`. */
  readonly onlyFor?: NodeId;
}

/**
 * The user's decisions about untracked secrets in `MESHWORK_HOME/secrets.json`: by project, then by
 * path below it (as bytes; folders end in a slash) or by variable (`$NAME`). People may edit the
 * file, so it is read each time.
 *
 * Work trees may differ on purpose, as when one has a dummy in the place of the real `.env`. So what
 * was decided in a work tree comes first there. The others inherit it, and where two disagree, they
 * inherit `skip`. A project in git has up to three kinds of entries:
 *
 * | key                   | holds what was decided                                  |
 * |-----------------------|---------------------------------------------------------|
 * | `GIT_FOLDER for ROOT` | in the work tree at that root                           |
 * | `GIT_FOLDER`          | in any of the work trees. Such entries are only read    |
 * | `ROOT`                | for that folder alone, as before it was in git          |
 *
 * A removed work tree may be made again with the same secret. So its `skip` stays in its entry, and
 * can only stop being inherited. It is then repeated under `not inherited from KEY`.
 */
export class SecretDecisions {
  readonly #path: string;
  readonly #workTrees: WorkTrees;
  readonly #notesPath: string;
  readonly #commits: FirstCommits;
  readonly #members: () => readonly NodeId[];
  readonly #recipients: SecretRecipients;
  readonly #answers: VariableAnswers;

  /** @param members gives the present members of the mesh */
  constructor(
    path: string,
    workTrees: WorkTrees,
    searchPath?: string,
    members: () => readonly NodeId[] = () => [],
  ) {
    this.#members = members;
    this.#recipients = new SecretRecipients(join(dirname(path), 'secret-recipients.json'), members);
    this.#answers = new VariableAnswers(join(dirname(path), 'secret-variables.json'));
    this.#path = path;
    this.#workTrees = workTrees;
    this.#notesPath = join(dirname(path), 'secret-commits.json');
    this.#commits = new FirstCommits(searchPath);
  }

  /** Call this when the daemon starts, so that what an earlier release has stored gets its members. */
  noteFirstMembers(): void {
    if (existsSync(this.#path)) this.#recipients.read();
  }

  /** Lets every `send` hold for a node that this machine has installed. */
  noteInstalled(node: NodeId): void {
    this.#recipients.noteInstalled(node);
  }

  /**
   * The standing answer about secret variables for that node. A project's own decision comes first.
   * @throws MeshError `bad_config`
   */
  answerFor(node: NodeId): SecretDecision | undefined {
    return this.#answers.of(node);
  }

  /**
   * @param answer null makes meshwork ask again
   * @returns the nodes whose answer has changed
   * @throws MeshError `bad_config`, `io`
   */
  setAnswer(nodes: readonly NodeId[], answer: SecretDecision | null): NodeId[] {
    return this.#answers.set(nodes, answer);
  }

  /** Call this before the decisions for a job in this folder are read. */
  async locate(folder: string): Promise<void> {
    if (!existsSync(this.#path)) return;
    await this.#workTrees.locate(folder);

    // A damaged file stops only the jobs whose decisions are read.
    const notes = readJsonFile(this.#notesPath, commitNotesSchema);
    if (!notes.ok || notes.value === null) return;

    const around = this.#workTrees.repositoriesAround(await realPathOf(folder));
    const idOf = ({ repository, commit }: CommitNote): string => `${commit} in ${repository}`;
    const areMissing = new Map<string, boolean>();
    for (const note of notes.value)
      if (around.includes(note.repository) && !areMissing.has(idOf(note)))
        areMissing.set(idOf(note), await this.#commits.isMissing(note));

    const isMissing = (note: CommitNote): boolean => areMissing.get(idOf(note)) ?? note.isMissing;
    if (notes.value.every((note) => note.isMissing === isMissing(note))) return;
    // The user may have decided something while git ran.
    const updated = this.#readNotes().map((note) => ({ ...note, isMissing: isMissing(note) }));
    writeSecretsFile(this.#notesPath, updated);
  }

  /**
   * The decisions about files.
   * @param node leaves out each `send` that does not hold for it
   * @throws MeshError `bad_config`: guessing could send a secret
   */
  of(root: string, node?: NodeId): Decisions {
    return aboutFiles(this.#holdingFor(node, root, this.#read()));
  }

  /**
   * Who gets the files of `of`, and the variables of `variablesOf`.
   * @throws MeshError `bad_config`
   */
  recipientsAt(root: string): Recipients {
    const all = this.#read();
    const nearest = this.#nearestDecided(root, all);
    const sends = [...this.#recipientsAt(nearest, all)];
    return new Map(sends.filter(([key]) => nearest === root || VARIABLE_KEY.test(key)));
  }

  /**
   * The projects at or above a folder in which a file is skipped, or is held back from a member.
   * @throws MeshError `bad_config`
   */
  skippingAround(folder: string): SkippingProject[] {
    const all = this.#read();
    const skipping = withParents(folder).flatMap((root) => {
      const decisions = aboutFiles(this.#holdingAt(root, all));
      if (!Object.values(decisions).includes('skip')) return [];
      return { root, otherWorkTrees: this.#workTrees.counterpartsOf(root).others, decisions };
    });
    return [...skipping, ...withParents(folder).flatMap((root) => this.#heldBackAt(root, all))];
  }

  #heldBackAt(root: string, all: StoredDecisions): SkippingProject[] {
    const sends = [...this.#recipientsAt(root, all)].filter(([key]) => !VARIABLE_KEY.test(key));
    if (sends.length === 0) return [];
    return this.#members().flatMap((node) => {
      const held = sends.filter(([, recipients]) => !recipients.has(node));
      const decisions = Object.fromEntries(held.map(([key]) => [key, 'skip'] as const));
      return held.length === 0 ? [] : { root, otherWorkTrees: [], decisions, onlyFor: node };
    });
  }

  /**
   * Decisions about variables, from the innermost project around `folder` that has any decision.
   * @param node leaves out each `send` that does not hold for it
   * @throws MeshError `bad_config`
   */
  variablesOf(folder: string, node?: NodeId): Decisions {
    const all = this.#read();
    const nearest = this.#holdingFor(node, this.#nearestDecided(folder, all), all);
    const ofVariables = Object.entries(nearest).filter(([key]) => VARIABLE_KEY.test(key));
    return Object.fromEntries(ofVariables.map(([key, decision]) => [key.slice(1), decision]));
  }

  /**
   * @param files paths, or a `variableKey` for each variable
   * @param decision null makes meshwork ask the user again, unless another work tree has a `skip`
   * @returns the other work trees that send one of the files by a decision of their own, and
   *   those in which a `skip` of one holds
   */
  async decide(
    root: string,
    files: readonly string[],
    decision: SecretDecision | null,
  ): Promise<Record<'stillSending' | 'stillSkipping', readonly string[]>> {
    await this.#workTrees.locate(root);
    const present = await this.#workTrees.presentOthersOf(root);
    const { shared, others } = this.#workTrees.counterpartsOf(root);
    const own = workTreeKey(shared, root);
    const newNotes = decision === 'send' ? await this.#notesFor(root, own, files) : [];

    const all = readSecretsFile(this.#path, fileSchema) ?? {};
    const notes = this.#readNotes();
    const before = structuredClone(withoutForeign(all, notes));
    const sends = (other: string, file: string): boolean =>
      before[workTreeKey(shared, other)]?.[file] === 'send';
    const store = (project: string, file: string, stored: SecretDecision | null): void => {
      delete all[project]?.[file];
      if (stored !== null) (all[project] ??= {})[file] = stored;
    };
    const forget = (project: string, file: string): void => {
      store(project, file, null);
      store(NOT_INHERITED + project, file, null);
    };
    const supersede = (project: string, file: string): void => {
      // An entry of the whole repository has no path at which its `skip` could go on holding.
      const holdsAtItsPath = all[project]?.[file] === 'skip' && project !== shared;
      if (holdsAtItsPath) store(NOT_INHERITED + project, file, 'skip');
      else forget(project, file);
    };

    const ofPresent = present.map((other) => workTreeKey(shared, other));
    const isSuperseded = (project: string, file: string): boolean => {
      if (all[project]?.[file] === 'send')
        return decision === null || (decision === 'skip' && !ofPresent.includes(project));
      // A `skip` is changed only where it was given. If that work tree is gone or not known, a `send`
      // can't tell whose secret it would let go, unless every other work tree sends its own.
      if (ofPresent.includes(project) || present.includes(project)) return false;
      return decision === null || present.every((other) => sends(other, file));
    };

    // The notes are written first. So one goes only after its `send` has, or for a new `send`.
    const named = new Set(files);
    const keptNotes = notes.filter(({ project, file }) => {
      const isRenewed = decision === 'send' && project === own && named.has(file);
      return all[project]?.[file] === 'send' && !isRenewed;
    });
    const related = [shared, ...others, ...workTreeKeysIn(all, shared)];
    for (const file of files) {
      for (const project of related) if (isSuperseded(project, file)) supersede(project, file);
      forget(root, file);
      forget(own, file);
      store(own, file, decision);
    }
    for (const [project, decided] of Object.entries(all))
      if (Object.keys(decided).length === 0) delete all[project];

    this.#refuseTooMany(all, own, root);
    if (decision === 'send')
      this.#recipients.noteSend(own, files, (project, key) => all[project]?.[key] === 'send');
    if (notes.length + newNotes.length > 0)
      writeSecretsFile(this.#notesPath, [...keptNotes, ...newNotes]);
    writeSecretsFile(this.#path, all);

    const after = withoutForeign(all, keptNotes);
    const skipped = files.filter((file) => related.some((key) => all[key]?.[file] === 'skip'));
    return {
      stillSending: present.filter((other) => files.some((file) => sends(other, file))),
      stillSkipping: present.filter((other) => {
        const holding = this.#holdingAt(other, after);
        return skipped.some((file) => holding[file] === 'skip');
      }),
    };
  }

  async #notesFor(root: string, project: string, files: readonly string[]): Promise<CommitNote[]> {
    const [repository] = this.#workTrees.repositoriesAround(root);
    if (repository === undefined) return [];
    const commit = await this.#commits.of(repository);
    if (commit === null) return [];
    return files.map((file) => ({ project, file, repository, commit, isMissing: false }));
  }

  #refuseTooMany(all: StoredDecisions, own: string, root: string): void {
    // Variables count apart, since `--all` decides about them once the files are stored.
    const keys = Object.keys(all[own] ?? {});
    const variables = keys.filter((key) => VARIABLE_KEY.test(key)).length;
    if (Math.max(variables, keys.length - variables) > DECISIONS_MAX) {
      const text = `${root} would have decisions about more than ${DECISIONS_MAX} secrets: name their folders instead; nothing was changed`;
      throw new MeshError('limit', text);
    }
    if (Object.keys(all).filter((key) => !key.startsWith(NOT_INHERITED)).length > ROOTS_MAX) {
      throw new MeshError(
        'limit',
        `more than ${ROOTS_MAX} projects in ${this.#path}: nothing was changed`,
      );
    }
  }

  /** The innermost project around a folder that has any decision, or else the folder. */
  #nearestDecided(folder: string, all: StoredDecisions): string {
    const isDecided = (root: string): boolean => Object.keys(this.#holdingAt(root, all)).length > 0;
    return withParents(folder).find(isDecided) ?? folder;
  }

  #holdingFor(node: NodeId | undefined, root: string, all: StoredDecisions): Decisions {
    const holding = this.#holdingAt(root, all);
    if (node === undefined) return holding;
    const recipients = this.#recipientsAt(root, all);
    const isHeldBack = (key: string): boolean => recipients.get(key)?.has(node) === false;
    return Object.fromEntries(Object.entries(holding).filter(([key]) => !isHeldBack(key)));
  }

  /** A work tree's own `send` comes first. Without one, it inherits the recipients of all others. */
  #recipientsAt(root: string, all: StoredDecisions): Recipients {
    const sent = Object.entries(this.#holdingAt(root, all)).filter(([, one]) => one === 'send');
    if (sent.length === 0) return new Map();

    const { shared, others } = this.#workTrees.counterpartsOf(root);
    const own = workTreeKey(shared, root);
    const related = [shared, root, ...others, ...workTreeKeysIn(all, shared)];
    const recipientsOf = this.#recipients.read();
    return new Map(
      sent.map(([key]) => {
        const sends = (project: string): boolean => all[project]?.[key] === 'send';
        const senders = sends(own) ? [own] : related.filter(sends);
        return [key, new Set(senders.flatMap((project) => [...recipientsOf(project, key)]))];
      }),
    );
  }

  #holdingAt(root: string, all: StoredDecisions): Decisions {
    const { shared, others } = this.#workTrees.counterpartsOf(root);
    const storedAt = (project: string): Decisions => all[project] ?? {};
    const inheritedFrom = (project: string): Decisions => {
      const notInherited = storedAt(NOT_INHERITED + project);
      const decided = Object.entries(storedAt(project));
      return Object.fromEntries(decided.filter(([key, one]) => notInherited[key] !== one));
    };

    const ofOthersUpTo14 = withSkipWinning(others.map(inheritedFrom));
    const of15 = storedAt(shared);
    const ofEarlierReleases = overrule(overrule(ofOthersUpTo14, of15), storedAt(root));
    // A work tree that did not exist at the time of a `skip` may still have an earlier `send`.
    const skippedBy15 = Object.entries(of15).filter(([, decision]) => decision === 'skip');

    const inherited = withSkipWinning([
      { ...ofEarlierReleases, ...Object.fromEntries(skippedBy15) },
      ...workTreeKeysIn(all, shared).map(inheritedFrom),
    ]);
    return overrule(inherited, storedAt(workTreeKey(shared, root)));
  }

  /** The stored decisions, without each `send` that was given for another repository. */
  #read(): StoredDecisions {
    return withoutForeign(readSecretsFile(this.#path, fileSchema) ?? {}, this.#readNotes());
  }

  #readNotes(): CommitNote[] {
    return readSecretsFile(this.#notesPath, commitNotesSchema) ?? [];
  }
}

const aboutFiles = (decisions: Decisions): Decisions =>
  Object.fromEntries(Object.entries(decisions).filter(([key]) => !VARIABLE_KEY.test(key)));

function withoutForeign(all: StoredDecisions, notes: readonly CommitNote[]): StoredDecisions {
  const foreign = notes.filter(({ isMissing }) => isMissing);
  if (foreign.length === 0) return all;

  const kept = structuredClone(all);
  for (const { project, file } of foreign)
    if (kept[project]?.[file] === 'send') delete kept[project][file];
  return kept;
}

/**
 * The key has the git folder, so that a decision outlasts its work tree, and does not hold for another
 * project in that place. Outside of git, the folder stands for itself.
 */
const workTreeKey = (shared: string, root: string): string =>
  shared === root ? root : `${shared} for ${root}`;

const workTreeKeysIn = (all: StoredDecisions, shared: string): string[] =>
  Object.keys(all).filter((key) => key.startsWith(`${shared} for /`));

const overrule = (weaker: Decisions, stronger: Decisions): Decisions => ({
  ...withoutSending(weaker, [new DecidedSecrets(stronger)]),
  ...stronger,
});

function withSkipWinning(all: readonly Decisions[]): Decisions {
  const decided = all.map((one) => new DecidedSecrets(one));
  return Object.fromEntries(all.flatMap((one) => Object.entries(withoutSending(one, decided))));
}

export const skips = (decided: DecidedSecrets, key: string): boolean =>
  (decided.ofName(key) ?? decided.ofFolders(key)) === 'skip';

/** The decisions, except those that would send what one of the others skips. */
function withoutSending(decisions: Decisions, others: readonly DecidedSecrets[]): Decisions {
  const kept = Object.entries(decisions).filter(
    ([key, decision]) => decision === 'skip' || !others.some((other) => skips(other, key)),
  );
  return Object.fromEntries(kept);
}

/** Both commands for undecided files, with what each of them means. */
export function choiceText(names: readonly string[]): string {
  const pronoun = names.length === 1 ? 'it' : 'them';
  return `\`${secretsCommand('send', names)}\` copies ${pronoun} to the other machines, \`${secretsCommand('skip', names)}\` lets commands run there without ${pronoun}`;
}
