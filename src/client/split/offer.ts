// Decides in the daemon whether a command is split without being asked, or gets a hint about
// `--split`. Only running it shows whether it starts a runner, so this goes by its words and its
// history, and decides no verdict.
import { cliCommand } from '../../util/index.ts';
import { LONG_SUITE_MS } from '../../protocol/timings.ts';
import { nullIfRefused } from '../run-reports.ts';
import type { ApiResults, ExplainReport, Home, JobSpec, SplitOffer } from '../types.ts';
import { lineOf } from './own-run.ts';
import { splitSettingsAt } from './project-split.ts';
import { standsFor } from './runners/custom/stands-for.ts';
import { shellWords } from './shell-lines.ts';
import { commandHistory } from './suite-history.ts';

/** What the daemon knows of a command. */
interface OfferContext {
  readonly home: Home;
  /** How long the command took when it last ran unsplit; 0 if that is not known. */
  readonly lastMs: number;
  readonly classify: () => Promise<ApiResults['classify']>;
  readonly explain: () => Promise<ExplainReport>;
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
  const { names_runner: namesRunner, serves } = await known.classify();
  const isSuite = namesRunner === true || splitMs > 0 || standsFor(found.settings, spec.command);
  if (!isSuite || serves === true) return NO_OFFER;
  const { length: nodes } = (await known.explain()).candidates;
  if (nodes < 2) return NO_OFFER;
  if (!isAskedForHint) return { auto: true, hint: null };
  await file.write({ ...history, was_hinted: true });
  return { auto: false, hint: hintOf(spec, nodes) };
}

function hintOf({ command }: JobSpec, nodes: number): string {
  const words = shellWords(command.kind === 'line' ? [command.line] : command.argv);
  const how = `\`${cliCommand(`run --split -- ${words}`)}\`, or \`split: true\` of cluster_bash`;
  return `${nodes} nodes could share this suite: ${how}. [split] auto = true in .meshwork.toml makes that the rule`;
}
