// Finds the nodes that can compile a file. A compiler is asked once for each set of options and
// variables that it is called with, and the nodes once for each answer.
import { hash } from 'node:crypto';
import { messageOf, MS_PER_SECOND, RecentMap } from '../../../util/index.ts';
import { waitUpTo } from '../../../platform/pause.ts';
import type { ApiClient, JobSpec, NodeReport } from '../../../client/types.ts';
import type { BuildLog } from '../build-log.ts';
import type { CaughtProgram } from '../catching/caught-programs.ts';
import type { Compilation } from './compiler-arguments.ts';
import { compareCompiler, installCommandFor } from './compilers.ts';
import type { NodeProof, NodeProofs } from './node-proof.ts';
import { identifyInCall, type OwnCompiler, useOf } from './own-compiler.ts';

/** A node that takes longer to describe its compiler joins the build when it has. */
const SURVEY_MS_MAX = 5 * MS_PER_SECOND;
const SURVEYS_MAX = 1000;
/** Shells and make change these from folder to folder, and they say nothing of a compiler. */
const TRANSIENT_VARIABLE =
  /^(?:export|declare -x) (?:_|(?:OLD)?PWD|SHLVL|MAKELEVEL|M(?:AKE)?FLAGS)=.*\n/gm;

interface CompilerThere {
  readonly path: string;
  readonly proof: NodeProof;
}

/** The nodes that have a certain compiler. It grows as they answer. */
export type CapableNodes = ReadonlyMap<NodeReport, CompilerThere>;

export interface Survey {
  readonly compiler: OwnCompiler;
  readonly nodes: CapableNodes;
}

interface Asking {
  readonly nodes: CapableNodes;
  /** All nodes have answered, or their time is over. */
  readonly ended: Promise<void>;
}

interface SurveyOptions {
  readonly api: ApiClient;
  readonly run: JobSpec;
  readonly log: BuildLog;
  readonly others: readonly NodeReport[];
  readonly proofs: NodeProofs;
}

export class CompilerSurveys {
  readonly #options: SurveyOptions;
  readonly #onNode: () => void;
  readonly #compilers = new RecentMap<string, Promise<OwnCompiler | null>>(SURVEYS_MAX);
  readonly #askings = new RecentMap<string, Asking>(SURVEYS_MAX);
  /** By the path of the compiler. */
  readonly #firstAskings = new RecentMap<string, Asking>(SURVEYS_MAX);

  /** @param onNode is called whenever a node has turned out to be capable */
  constructor(options: SurveyOptions, onNode: () => void) {
    this.#options = options;
    this.#onNode = onNode;
  }

  /** @returns null if the catcher has gone, or the program does not answer as gcc and clang do */
  async surveyFor(file: CaughtProgram, compilation: Compilation): Promise<Survey | null> {
    const compiler = await this.#identify(file, compilation);
    if (compiler === null) return null;

    const asking = this.#askings.getOrCreate(JSON.stringify(compiler), () => this.#ask(compiler));
    // A build waits for the nodes once, or a small one would be over before they have answered.
    await this.#firstAskings.getOrCreate(compiler.path, () => asking).ended;
    return { compiler, nodes: asking.nodes };
  }

  /** After this, the log says which nodes were left out, however short the build was. */
  async ended(): Promise<void> {
    await Promise.all([...this.#askings.values()].map(({ ended }) => ended));
  }

  async #identify(file: CaughtProgram, compilation: Compilation): Promise<OwnCompiler | null> {
    const variables = await file.readVariables();
    if (variables === null) return null;
    const use = useOf(compilation);
    const key = hash('sha256', JSON.stringify(use) + variables.replaceAll(TRANSIENT_VARIABLE, ''));

    return this.#compilers.getOrCreate(key, async () => {
      const compiler = await identifyInCall(file, use);
      // The next call asks again if this one was cut off.
      if (file.isOver) this.#compilers.delete(key);
      return compiler;
    });
  }

  #ask(compiler: OwnCompiler): Asking {
    const { others, log } = this.#options;
    const nodes = new Map<NodeReport, CompilerThere>();
    const askNode = async (node: NodeReport): Promise<void> => {
      const there = await this.#compilerOf(node, compiler);
      if (there === null) return;
      nodes.set(node, there);
      this.#onNode();
    };

    const answers = others.map((node) =>
      askNode(node).catch((error: unknown) =>
        log.note(`${node.name} was left out: ${messageOf(error)}`),
      ),
    );
    return { nodes, ended: waitUpTo(Promise.all(answers), SURVEY_MS_MAX) };
  }

  /** @returns null if the node lacks this compiler, which is noted */
  async #compilerOf(node: NodeReport, ours: OwnCompiler): Promise<CompilerThere | null> {
    const { api, run, log, proofs } = this.#options;
    const comparison = await compareCompiler(api, node, run, ours);
    if (comparison.kind === 'same')
      return {
        path: comparison.compiler.path,
        proof: await proofs.of(node, ours, comparison.compiler),
      };

    const lacksDistcc = `lacks distcc: run \`${installCommandFor(node.os)}\` there`;
    log.note(
      `${node.name} was left out, since it ${comparison.kind === 'unfit' ? comparison.text : lacksDistcc}`,
    );
    return null;
  }
}
