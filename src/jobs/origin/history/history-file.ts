import { z } from 'zod';
import { readJsonFile, writeJsonFileAsync } from '../../../platform/files/json-file.ts';
import { CORES_MAX } from '../../../protocol/mesh/facts.ts';
import { nodeIdSchema } from '../../../protocol/mesh/trust.ts';
import { type Logger, median, type NodeId } from '../../../util/index.ts';
import {
  CORE_USES_MAX,
  EMPTY_HISTORY,
  type HistorySnapshot,
  KEYS_MAX,
  type Sample,
  SAMPLES_MAX,
} from '../../rules/history/duration-history.ts';
import { NODES_MAX, speedByClaim } from '../../rules/history/node-speeds.ts';
import { type MemorySnapshot, PEAKS_MAX } from '../../rules/history/memory-history.ts';

/** The limits below allow no larger file, so a larger one is not from meshwork. */
const FILE_BYTES_MAX = 8 * 1024 * 1024;
const SAMPLE_NODES_MAX = KEYS_MAX;
const SECONDS_MAX = 1e9;
const KEPT_DIGITS = 4;
const rounded = (seconds: number): number => Number(seconds.toPrecision(KEPT_DIGITS));
const historyKey = z.string().regex(/^[0-9a-f]{16}$/);

/**
 * A flat list, which is parsed fast: for each sample the node's index in `ids`, and the seconds.
 */
const samplesSchema = z
  .array(z.number().min(0).max(SECONDS_MAX))
  .min(2)
  .max(2 * SAMPLES_MAX);

const coreUseSchema = z.strictObject({
  parallelShare: z.number().min(0).max(1),
  threadsMax: z.int().min(1).max(CORES_MAX),
});
const speedSchema = z.strictObject({
  slowness: z.number(),
  variance: z.number().positive(),
  claimed: z.number(),
  isUnchecked: z.boolean(),
  allowanceS: z.number().nonnegative(),
});

/** Fewer stored comparisons than this tell nothing of a node. */
const COMPARISONS_MIN = 3;
const COMPARISONS_MAX = 31;

const historyFileSchema = z.strictObject({
  version: z.literal(1),
  ids: z.array(nodeIdSchema).max(SAMPLE_NODES_MAX),
  /**
   * In a file without `speeds`: the base-2 logarithms of how slow runs were beside those on an
   * ordinary node.
   */
  nodes: z
    .array(
      z.strictObject({ node: nodeIdSchema, comparisons: z.array(z.number()).max(COMPARISONS_MAX) }),
    )
    .max(NODES_MAX),
  runs: z.array(z.tuple([historyKey, samplesSchema])).max(KEYS_MAX),
  /** Memory peaks in bytes of earlier runs, by the command's key. */
  memory: z
    .array(z.tuple([historyKey, z.array(z.number().nonnegative()).min(1).max(PEAKS_MAX)]))
    .max(KEYS_MAX)
    .optional(),
  core_uses: z
    .array(z.tuple([historyKey, z.array(coreUseSchema).min(1).max(CORE_USES_MAX)]))
    .max(KEYS_MAX)
    .optional(),
  speeds: z
    .array(z.tuple([nodeIdSchema, speedSchema]))
    .max(NODES_MAX)
    .optional(),
});

interface KeptHistory {
  readonly durations: HistorySnapshot;
  readonly memory: MemorySnapshot;
}

/** Returns an empty history if the file is missing or unusable. */
export function readHistory(path: string, self: NodeId, log: Logger): KeptHistory {
  const read = readJsonFile(path, historyFileSchema, FILE_BYTES_MAX);
  if (!read.ok) {
    const error = `it ${read.error.what}`;
    log.warn('the history of durations cannot be used and begins anew', { path, error });
  }
  if (!read.ok || read.value === null) return { durations: EMPTY_HISTORY, memory: [] };

  const { ids, nodes, runs, memory = [], core_uses: coreUses = [], speeds } = read.value;
  const sampledRuns = runs.map(([key, flatSamples]) => [key, samplesOf(flatSamples, ids)] as const);
  return {
    durations: {
      runs: sampledRuns.filter(([, samples]) => samples.length > 0),
      coreUses,
      speeds: speeds ?? speedsByComparisons(nodes, self),
    },
    memory,
  };
}

function speedsByComparisons(
  nodes: z.infer<typeof historyFileSchema>['nodes'],
  self: NodeId,
): HistorySnapshot['speeds'] {
  const known = nodes.filter(({ comparisons }) => comparisons.length >= COMPARISONS_MIN);
  const slowness = new Map(known.map((one) => [one.node, Math.LN2 * median(one.comparisons)]));
  const here = slowness.get(self) ?? 0;
  slowness.delete(self);
  return [...slowness].map(([node, there]) => [
    node,
    { ...speedByClaim(0), slowness: there - here },
  ]);
}

function samplesOf(nodeIndexesAndSeconds: readonly number[], ids: readonly NodeId[]): Sample[] {
  const samples: Sample[] = [];
  for (let at = 0; at + 1 < nodeIndexesAndSeconds.length; at += 2) {
    const nodeIndex = nodeIndexesAndSeconds[at];
    const seconds = nodeIndexesAndSeconds[at + 1];
    if (nodeIndex === undefined || seconds === undefined) continue;

    const node = ids[nodeIndex];
    if (node !== undefined) samples.push({ node, seconds });
  }
  return samples;
}

/**
 * Replaces the whole file or, if that fails, nothing.
 * @throws the system's error
 */
export async function writeHistory(
  path: string,
  { durations, memory }: KeptHistory,
): Promise<void> {
  const allSamples = durations.runs.flatMap(([, samples]) => samples);
  const ids = [...new Set(allSamples.map(({ node }) => node))];
  const indexOfNode = new Map(ids.map((id, at) => [id, at]));
  const runs = durations.runs.map(([key, samples]) => [
    key,
    samples.flatMap(({ node, seconds }) => [indexOfNode.get(node) ?? 0, rounded(seconds)]),
  ]);

  await writeJsonFileAsync(path, {
    version: 1,
    ids,
    nodes: [],
    runs,
    memory,
    core_uses: durations.coreUses,
    speeds: durations.speeds,
  });
}
