// Nodes look at their tools only once a minute. If tools are all that keeps a job from a node, that
// node is asked to look again before the job is placed, so that a tool is found as soon as it is
// installed.
import { isDeepStrictEqual } from 'node:util';
import { type NodeId, type Random, RecentMap } from '../../../util/index.ts';
import type { PlacementRequest, ToolRules } from '../../../commands/rules/placement-request.ts';
import type { ThisNode } from '../../../mesh/index.ts';
import { nowMs } from '../../../platform/machine-loop.ts';
import { waitUntil } from '../../../platform/pause.ts';
import { type Reason, TOOL_CHARS_MAX, TOOLS_WANTED_MAX } from '../../../protocol/jobs/jobs.ts';
import { hasBareClient } from '../../../protocol/mesh/facts.ts';
import { requiredTools } from '../../executor/tools-here.ts';
import type { PeerQuestions } from '../../queries/peer-questions.ts';
import type { Origin } from '../../rules/scheduling/origin.ts';
import { place } from '../../rules/scheduling/placement.ts';

/** A node may have to run a login shell, and ask new tools for their versions. */
const ANSWER_MS_MAX = 3000;
/** A node announces changed facts apart from its answer, once it has noted that on its disk. */
const FACTS_MS_MAX = 1000;
const FACTS_POLL_MS = 10;
/** For this long, the items of a batch share one question to a node. */
const BATCH_SHARES_MS = 5000;
const SEARCHES_KEPT_MAX = 256;

interface ToolSearchOptions extends Pick<ThisNode, 'link' | 'factsOfNode'> {
  readonly origin: Pick<Origin, 'candidates'>;
  readonly jobs: { readonly questions: Pick<PeerQuestions, 'ask'> };
  readonly random: Random;
}

export class ToolSearch {
  readonly #options: ToolSearchOptions;
  readonly #rules: ToolRules;
  readonly #searchesOfBatches = new RecentMap<
    string,
    { readonly atMs: number; readonly done: Promise<void> }
  >(SEARCHES_KEPT_MAX);

  constructor(options: ToolSearchOptions, rules: ToolRules) {
    this.#options = options;
    this.#rules = rules;
  }

  /**
   * Asks the nodes that lack only tools for the job. It waits for them only if no other node could
   * be sent the job.
   */
  async askNodesThatLackTools(request: PlacementRequest, batch: string | undefined): Promise<void> {
    const { origin, random, factsOfNode, link } = this.#options;
    const required = requiredTools(request.requires);
    const names = [...request.tools, ...required].filter(
      (name) => name.length > 0 && name.length <= TOOL_CHARS_MAX,
    );
    if (names.length === 0) return;

    const placement = place(request, { nodes: origin.candidates(), rules: this.#rules, random });
    const mayCapabilityBeTool = required.length > 0;
    const isAboutTools = ({ code }: Reason): boolean =>
      code === 'tool_missing' ||
      code === 'tool_version' ||
      (code === 'capability' && mayCapabilityBeTool);
    // Once a node has an engine again, its platform no longer speaks against it.
    const mayHaveEngineNow = (id: NodeId): boolean =>
      request.mustLeave !== undefined &&
      names.some((name) => hasBareClient(factsOfNode(id) ?? { tools: {} }, name));
    const searches = placement.rejected
      .filter(({ id, reasons }) => reasons.every(isAboutTools) || mayHaveEngineNow(id))
      .filter(({ id }) => link(id) !== null)
      .map(({ id }) => this.#searchOncePerBatch(id, names.slice(0, TOOLS_WANTED_MAX), batch));

    const hasOtherNode =
      placement.kind === 'candidates' && placement.ordered.some(({ isSelf }) => !isSelf);
    if (!hasOtherNode) await Promise.all(searches);
  }

  #searchOncePerBatch(node: NodeId, names: string[], batch: string | undefined): Promise<void> {
    if (batch === undefined) return this.#search(node, names);

    const key = JSON.stringify([batch, node, names]);
    const last = this.#searchesOfBatches.get(key);
    if (last !== undefined && nowMs() - last.atMs < BATCH_SHARES_MS) return last.done;

    const done = this.#search(node, names);
    this.#searchesOfBatches.set(key, { atMs: nowMs(), done });
    return done;
  }

  /**
   * Resolves once the node's facts here show what it has found. Without an answer, the known facts
   * count.
   */
  async #search(node: NodeId, names: string[]): Promise<void> {
    const { jobs, factsOfNode } = this.#options;
    const answer = await jobs.questions.ask(node, { kind: 'tools', names }, ANSWER_MS_MAX);
    if (answer.kind !== 'tools') return;

    const haveFactsArrived = (): boolean =>
      isDeepStrictEqual(factsOfNode(node)?.tools, answer.tools);
    await waitUntil(haveFactsArrived, FACTS_POLL_MS, FACTS_MS_MAX);
  }
}
