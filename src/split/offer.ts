// Decides in the daemon whether a command is split without being asked, or gets a hint about
// `--split`. Only running it shows whether it starts a test runner or a compiler, so this goes by
// its words and its history, and decides no verdict.
import { isDeepStrictEqual } from 'node:util';
import { nullIfRefused } from '../client/run-reports.ts';
import type { ApiResults, ExplainReport, Home, JobSpec, SplitOffer } from '../client/types.ts';
import { walkCommand } from '../commands/rules/shell/command-walk.ts';
import type { ProjectLocation } from '../jobs/rules/history/command-key.ts';
import { type Facts, sharePlatform } from '../protocol/mesh/facts.ts';
import { LONG_SUITE_MS } from '../protocol/timings.ts';
import { checkProjectSettings } from '../sync/origin/project-settings.ts';
import { cliCommand, sumOf } from '../util/index.ts';
import { gainsOf, hasGained } from './gains.ts';
import { commandHistory, type CommandHistory } from './history.ts';
import { type SplitSettings, splitSettingsAt } from './project-split.ts';
import { lineOf, shellWords, typedWordsOf } from './shell-lines.ts';
import { standsFor } from './suites/test-runners/custom/stands-for.ts';

interface KnownNode {
  readonly isSelf: boolean;
  readonly reachable: boolean;
  readonly facts: Facts | null;
}

interface OfferContext {
  readonly home: Home;
  readonly project: ProjectLocation;
  /** How many jobs of this node wait for a slot. */
  readonly jobsQueued: number;
  /** How long the command took when it last ran unsplit; 0 if that is not known. */
  readonly lastMs: number;
  readonly classify: () => Promise<ApiResults['classify']>;
  readonly explain: () => Promise<ExplainReport>;
  readonly nodes: readonly KnownNode[];
}

const NO_OFFER: SplitOffer = { auto: false, hint: null };

/** How many nodes could share a command, and as what. */
interface Sharing {
  readonly what: 'suite' | 'build';
  readonly nodes: number;
}

/**
 * Decides whether to split a command automatically. If `tookMs` is given, the command has just run
 * unsplit, and may get a one-time hint about `--split` instead. Most commands are known to be
 * short, and cost only two file lookups.
 */
export function offerFor(
  spec: JobSpec,
  tookMs: number | null,
  context: OfferContext,
): Promise<SplitOffer> {
  return tookMs === null ? offerBeforeRun(spec, context) : offerAfterRun(spec, tookMs, context);
}

async function offerBeforeRun(spec: JobSpec, context: OfferContext): Promise<SplitOffer> {
  const answers = await Promise.all([isLongToSplit(spec, context), gainsNow(spec, context)]);
  return { auto: answers.includes(true), hint: null };
}

async function isLongToSplit(spec: JobSpec, context: OfferContext): Promise<boolean> {
  const history = await commandHistory(context.home, spec.cwd, lineOf(spec.command)).read();
  if (Math.max(context.lastMs, aloneMsIn(history)) <= LONG_SUITE_MS) return false;

  const settings = await validSettingsOf(spec);
  return settings?.auto === true && (await sharingOf(spec, settings, history, context)) !== null;
}

/** A shorter suite is worth the slots of several nodes only if it has gained, and they are free. */
async function gainsNow(spec: JobSpec, context: OfferContext): Promise<boolean> {
  const { home, project, lastMs, jobsQueued } = context;
  const gains = await gainsOf(home, project, lineOf(spec.command)).read();
  if (!hasGained(gains, lastMs) || jobsQueued > 0) return false;

  const settings = await validSettingsOf(spec);
  if (settings === null) return false;
  if (!(settings.auto ?? (await isAutoInMainWorkTree(settings, project)))) return false;

  const { candidates } = await context.explain();
  return candidates.filter(({ terms }) => terms['queue_wait'] === 0).length > 1;
}

/**
 * What `init` has set is missing in other work trees until it is committed. If more of `[split]` is
 * missing there, the suite may not be split as it was when it gained.
 */
async function isAutoInMainWorkTree(own: SplitSettings, { id }: ProjectLocation): Promise<boolean> {
  const main = await checkProjectSettings(id);
  return main.ok && isDeepStrictEqual(main.value.split, { ...own, auto: true });
}

async function offerAfterRun(
  spec: JobSpec,
  tookMs: number,
  context: OfferContext,
): Promise<SplitOffer> {
  if (spec.sync?.returns === false) return NO_OFFER;

  const file = commandHistory(context.home, spec.cwd, lineOf(spec.command));
  const history = await file.read();
  if (tookMs <= LONG_SUITE_MS || history.was_hinted || namesOneTestFile(spec)) return NO_OFFER;

  const settings = await validSettingsOf(spec);
  if (settings === null || settings.auto === true) return NO_OFFER;

  const sharing = await sharingOf(spec, settings, history, context);
  if (sharing === null) return NO_OFFER;

  await file.write({ ...history, was_hinted: true });
  return { auto: false, hint: hintOf(spec, sharing) };
}

/** Such as `a.test.ts` and `test_a.py`. */
const NAMED_AS_TEST = /(?:[._](?:test|spec)\.\w+|(?:^|\/)test_\w+\.py)$/;
const IN_TEST_FOLDER = /(?:^|\/)(?:tests?|__tests__)\/.*\.(?:[cm]?[jt]sx?|py)$/;

/** A split run divides a suite by files, so one file gains nothing. */
function namesOneTestFile({ command }: JobSpec): boolean {
  const { invocations } = walkCommand(command, { scripts: () => null });
  const files = invocations.flatMap(({ args }) =>
    args
      .map(({ text }) => text.replace(/::.*|:\d+$/s, ''))
      .filter((word, at, words) => {
        const mayBeValueOfOption = /^--?\w/.test(words[at - 1] ?? '');
        const isFile =
          NAMED_AS_TEST.test(word) || (IN_TEST_FOLDER.test(word) && !mayBeValueOfOption);
        return isFile && !word.startsWith('-');
      }),
  );
  return new Set(files).size === 1 && !files.some((file) => /[*?{$]/.test(file));
}

/** How long the command takes on one node, as its split runs have shown; 0 if it has had none. */
const aloneMsIn = (history: CommandHistory): number =>
  history.alone_ms ?? sumOf(history.costs_ms, ([, ms]) => ms);

/** Invalid settings are ignored here, because the job itself reports them. */
async function validSettingsOf(spec: JobSpec): Promise<SplitSettings | null> {
  const found = await splitSettingsAt(spec).catch(nullIfRefused);
  return found?.settings ?? null;
}

/** @returns null unless at least two nodes could share the command */
async function sharingOf(
  spec: JobSpec,
  settings: SplitSettings,
  history: CommandHistory,
  context: OfferContext,
): Promise<Sharing | null> {
  const {
    names_runner: namesTestRunner,
    names_build: namesBuild,
    serves: isServer,
  } = await context.classify();
  if (isServer === true) return null;

  const isSuite =
    namesTestRunner === true || aloneMsIn(history) > 0 || standsFor(settings, spec.command);
  const nodesForSuite = isSuite ? (await context.explain()).candidates.length : 0;
  const nodesForBuild = namesBuild === true ? countCompilingNodes(context.nodes) : 0;

  const nodes = Math.max(nodesForSuite, nodesForBuild);
  if (nodes < 2) return null;
  return { what: nodesForSuite < nodesForBuild ? 'build' : 'suite', nodes };
}

/** A node compiles without the project, so it need not be one that could run the command. */
function countCompilingNodes(nodes: readonly KnownNode[]): number {
  const own = nodes.find(({ isSelf }) => isSelf)?.facts ?? null;
  if (own === null) return 0;

  const canCompile = ({ reachable, facts }: KnownNode): boolean =>
    reachable && facts?.tools['distcc'] !== undefined && sharePlatform(own, facts);
  return nodes.filter((node) => node.isSelf || canCompile(node)).length;
}

function hintOf({ command }: JobSpec, { nodes, what }: Sharing): string {
  const words = shellWords(typedWordsOf(command));
  const how = `\`${cliCommand(`run --split -- ${words}`)}\`, or \`split: true\` of cluster_bash`;
  return `${nodes} nodes could share this ${what}: ${how}. [split] auto = true in .meshwork.toml makes that the rule`;
}
