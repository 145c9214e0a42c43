// Counts what becomes of a build's files, and sums that up for the run object and for people.
import {
  addCount,
  groupedCountOf,
  escapeControls,
  formatDuration,
  isNodeId,
  namesOf,
  sumOf,
} from '../../util/index.ts';
import type { NodeReport } from '../../client/types.ts';
import { listOfNames, type SplitFacts } from '../split-facts.ts';
import { describeKeptCause, type KeptCause } from './kept-causes.ts';

const NOTICES_MAX = 20;
const CAUSES_MAX = 100;
const CAUSES_NAMED_MAX = 3;

export class BuildLog {
  readonly #notices = new Set<string>();
  readonly #compiled = new Map<NodeReport, number>();
  readonly #causes = new Set<string>();
  #keptCount = 0;

  /** Each text is told once. It may quote another node. */
  note(text: string): void {
    if (this.#notices.size < NOTICES_MAX) this.#notices.add(escapeControls(text));
  }

  countCompiled(node: NodeReport): void {
    addCount(this.#compiled, node);
  }

  countKept(cause: KeptCause): void {
    this.#keptCount += 1;
    if (this.#causes.size < CAUSES_MAX) this.#causes.add(escapeControls(describeKeptCause(cause)));
  }

  /** `route` is such as `412 files compiled on desk and tower, in 1 min 52 s`. */
  facts(tookMs: number): SplitFacts {
    const notices = [...this.#notices, ...this.#keptNotices()];
    if (this.#compiled.size === 0) return { notices };
    const shares = [...this.#compiled].toSorted(([a], [b]) => a.name.localeCompare(b.name));
    const nodes = shares.map(([node]) => node);
    const total = sumOf(shares, ([, files]) => files);
    const [onlyNode] = nodes.length === 1 ? nodes : [];
    const took = formatDuration(tookMs);
    return {
      notices,
      executed_on: nodes.map(({ name }) => name).join(', '),
      executed_on_id: onlyNode !== undefined && isNodeId(onlyNode.id) ? onlyNode.id : null,
      route: `${groupedCountOf(total, 'file')} compiled on ${listOfNames(nodes)}, in ${took}`,
      auto_routed: true,
      compiled: shares.map(([{ name }, files]) => ({ node: name, files })),
    };
  }

  #keptNotices(): string[] {
    if (this.#keptCount === 0) return [];
    const causes = namesOf([...this.#causes], this.#causes.size, CAUSES_NAMED_MAX);
    return [`${groupedCountOf(this.#keptCount, 'file')} had to compile here, because of ${causes}`];
  }
}

/** For a command that builds and tests. The verdict on the tests stays its last line. */
export function withBuildFacts(ofTests: SplitFacts, ofBuild: SplitFacts | null): SplitFacts {
  if (ofBuild === null) return ofTests;
  const { notices, route, compiled } = ofBuild;
  return {
    ...ofTests,
    notices: [notices, route ?? [], ofTests.notices].flat(),
    ...(compiled && { compiled }),
  };
}
