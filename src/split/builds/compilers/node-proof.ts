// No question shows all that a compiler does. So before the objects of a node count in a project,
// a few of its files compile here as well, and both objects must be the same, byte for byte. That
// is remembered for as long as neither compiler changes.
import { z } from 'zod';
import { MS_PER_SECOND } from '../../../util/index.ts';
import type { Home, NodeReport } from '../../../client/types.ts';
import { HistoryFile } from '../../history.ts';
import type { Compiler } from './compilers.ts';

const FILES_AT_FIRST = 3;
/** A node that has made another object once may do so only for some files. */
const FILES_AFTER_DIFFERENCE = 30;
/** A large file shows more of a compiler and costs more, so it counts once more for each of these. */
const FILE_WORTH_MS = MS_PER_SECOND;

const recordSchema = z.object({ owed_files: z.number().min(0).default(FILES_AT_FIRST) });
type ProofRecord = z.infer<typeof recordSchema>;

export class NodeProof {
  readonly #file: HistoryFile<ProofRecord>;
  readonly #owedAtFirst: number;
  #owedFiles: number;

  constructor(file: HistoryFile<ProofRecord>, { owed_files: owedFiles }: ProofRecord) {
    this.#file = file;
    this.#owedAtFirst = owedFiles;
    this.#owedFiles = owedFiles;
  }

  /** How many more files have to be compared. */
  get owedFiles(): number {
    return this.#owedFiles;
  }

  /** @param tookMs how long the file took here */
  countSame(tookMs: number): void {
    const worth = Math.min(FILES_AT_FIRST, 1 + Math.floor(tookMs / FILE_WORTH_MS));
    this.#owedFiles = Math.max(0, this.#owedFiles - worth);
  }

  countDifference(): void {
    this.#owedFiles = FILES_AFTER_DIFFERENCE;
  }

  /** @throws system errors */
  async save(): Promise<void> {
    if (this.#owedFiles !== this.#owedAtFirst)
      await this.#file.write({ owed_files: this.#owedFiles });
  }
}

/** The proofs of one project. A build has a few: its nodes times its compilers. */
export class NodeProofs {
  readonly #home: Pick<Home, 'suites'>;
  readonly #project: string;
  readonly #proofs = new Map<string, Promise<NodeProof>>();

  constructor(home: Pick<Home, 'suites'>, project: string) {
    this.#home = home;
    this.#project = project;
  }

  /** All uses of a compiler share one proof. */
  of(node: Pick<NodeReport, 'id'>, ours: Compiler, theirs: Compiler): Promise<NodeProof> {
    const key = ['proof', this.#project, node.id, ours.version, ours.stamp, theirs.stamp];
    const file = new HistoryFile(this.#home, key, recordSchema);
    const proof =
      this.#proofs.get(key.join()) ?? file.read().then((record) => new NodeProof(file, record));
    this.#proofs.set(key.join(), proof);
    return proof;
  }

  /** @throws system errors */
  async save(): Promise<void> {
    for (const proof of this.#proofs.values()) await (await proof).save();
  }
}
