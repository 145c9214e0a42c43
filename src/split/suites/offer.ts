// Decides in the daemon whether a command is split without being asked, or gets a hint about
// `--split`. Only running it shows whether it starts a runner or a compiler, so this goes by its
// words and its history, and decides no verdict.
import { cliCommand } from '../../util/index.ts';
import { type Facts, sharePlatform } from '../../protocol/facts.ts';
import { LONG_SUITE_MS } from '../../protocol/timings.ts';
import { nullIfRefused } from '../../client/run-reports.ts';
import type { ApiResults, ExplainReport, Home, JobSpec, SplitOffer } from '../../client/types.ts';
import { lineOf } from '../own-run.ts';
import { splitSettingsAt } from '../project-split.ts';
import { standsFor } from './test-runners/custom/stands-for.ts';
import { shellWords } from '../shell-lines.ts';
import { commandHistory } from './suite-history.ts';

interface KnownNode {
  readonly isSelf: boolean;
  readonly reachable: boolean;
  readonly facts: Facts | null;
}

/** What the daemon knows of a command. */
interface OfferContext {
  readonly home: Home;
  /** How long the command took when it last ran unsplit; 0 if that is not known. */
  readonly lastMs: number;
  readonly classify: () => Promise<ApiResults['classify']>;
  readonly explain: () => Promise<ExplainReport>;
  readonly nodes: readonly KnownNode[];
}

const NO_OFFER: SplitOffer = { auto: false, hint: null };

/**
 * Decides whether to split a command automatically. If `tookMs` is given, the command has just run
 * unsplit, and may get a one-time hint about `--split` instead. Most commands are known to be
 * short, and cost only one file lookup.
 */
export async function offerFor(
  spec: JobSpec,
  tookMs: number | null,
  known: OfferContext,
): Promise<SplitOffer> {
  const file = commandHistory(known.home, spec.cwd, lineOf(spec.command));
  const history = await file.read();
  const splitMs = history.alone_ms ?? history.costs_ms.reduce((sum, [, ms]) => sum + ms, 0);
  const isAskedForHint = tookMs !== null;
  if ((tookMs ?? Math.max(known.lastMs, splitMs)) <= LONG_SUITE_MS) return NO_OFFER;
  if (isAskedForHint && history.was_hinted) return NO_OFFER;
  // Invalid settings are ignored here, because the job itself reports them.
  const found = await splitSettingsAt(spec).catch(nullIfRefused);
  // Where `auto` is set no hint is needed, and elsewhere nothing is split unasked.
  if (found === null || found.settings.auto === isAskedForHint) return NO_OFFER;
  const { names_runner: namesRunner, names_build: namesBuild, serves } = await known.classify();
  const isSuite = namesRunner === true || splitMs > 0 || standsFor(found.settings, spec.command);
  if (serves === true) return NO_OFFER;
  const forSuite = isSuite ? (await known.explain()).candidates.length : 0;
  const forBuild = namesBuild === true ? countCompilingNodes(known.nodes) : 0;
  const nodes = Math.max(forSuite, forBuild);
  if (nodes < 2) return NO_OFFER;
  if (!isAskedForHint) return { auto: true, hint: null };
  await file.write({ ...history, was_hinted: true });
  return { auto: false, hint: hintOf(spec, nodes, forSuite < forBuild ? 'build' : 'suite') };
}

/** A node compiles without the project, so it need not be one that could run the command. */
function countCompilingNodes(nodes: readonly KnownNode[]): number {
  const own = nodes.find(({ isSelf }) => isSelf)?.facts ?? null;
  if (own === null) return 0;

  const canCompile = ({ reachable, facts }: KnownNode): boolean =>
    reachable && facts?.tools['distcc'] !== undefined && sharePlatform(own, facts);
  return nodes.filter((node) => node.isSelf || canCompile(node)).length;
}

function hintOf({ command }: JobSpec, nodes: number, what: 'suite' | 'build'): string {
  const words = shellWords(command.kind === 'line' ? [command.line] : command.argv);
  const how = `\`${cliCommand(`run --split -- ${words}`)}\`, or \`split: true\` of cluster_bash`;
  return `${nodes} nodes could share this ${what}: ${how}. [split] auto = true in .meshwork.toml makes that the rule`;
}
