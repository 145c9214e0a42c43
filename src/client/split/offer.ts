/** Finds out whether a command is a suite that can be split, before anything runs. */
import { join } from 'node:path';
import { MeshError, cliCommand } from '../../util/index.ts';
import { LONG_SUITE_MS } from '../../protocol/timings.ts';
import { userFiles } from '../../platform/user-files.ts';
import { withParents } from '../../platform/with-parents.ts';
import { readProjectSettings } from '../../sync/origin/project-settings.ts';
import type { ExplainReport, Home, JobSpec, SplitOffer } from '../types.ts';
import { CannotSplit } from './runner.ts';
import { findSuite, type Suite } from './suite.ts';
import { quoted } from './shell-lines.ts';
import { readSuiteHistory, writeSuiteHistory } from './suite-history.ts';

export interface FoundSuite extends Suite {
  readonly root: string;
  readonly isAuto: boolean;
}

/** @throws CannotSplit, or MeshError `bad_config` */
export async function suiteOf({ command, cwd, sync }: JobSpec): Promise<FoundSuite> {
  const root = sync?.root ?? (await rootOf(cwd));
  const { list, run, junit, auto } = (await readProjectSettings(root)).split;
  const own = list === null || run === null ? null : { list, run, junit, root };
  return { ...(await findSuite(command, cwd, own)), root, isAuto: auto };
}

/** What the daemon knows of a command. */
interface OfferContext {
  readonly home: Home;
  /** How long the command took when it last ran unsplit; 0 if that is not known. */
  readonly lastMs: number;
  readonly explain: () => Promise<ExplainReport>;
}

/**
 * Decides whether to split a command automatically. If `tookMs` is given, the command has just run unsplit, and may get
 * a one-time hint about `--split` instead. Most commands are known to be short, and cost only one file lookup.
 */
export async function offerFor(spec: JobSpec, tookMs: number | null, known: OfferContext): Promise<SplitOffer> {
  const { home, lastMs, explain } = known;
  const none = { auto: false, hint: null };
  const history = await readSuiteHistory(home, spec);
  const splitMs = history.costs_ms.reduce((sum, [, ms]) => sum + ms, 0);
  if ((tookMs ?? Math.max(lastMs, splitMs)) <= LONG_SUITE_MS || (tookMs !== null && history.was_hinted)) return none;
  const suite = await suiteOf(spec).catch((error: unknown) => {
    // Invalid settings are ignored here, because the job itself reports them.
    if (error instanceof CannotSplit || error instanceof MeshError) return null;
    throw error;
  });
  // The commands under [split] in .meshwork.toml replace a different command only if the user asks for a split.
  if (suite === null || suite.isReplaced || (tookMs === null && !suite.isAuto)) return none;
  if (suite.runner.watchesAtTerminal === true && spec.terminal !== null) return none;
  const { length: nodes } = (await explain()).candidates;
  if (nodes < 2 || tookMs === null || suite.isAuto) return { ...none, auto: nodes >= 2 && tookMs === null };
  await writeSuiteHistory(home, spec, { ...history, was_hinted: true });
  const words = quoted(spec.command.kind === 'line' ? [spec.command.line] : spec.command.argv);
  const how = `\`${cliCommand(`run --split -- ${words}`)}\`, or \`split: true\` of cluster_bash`;
  const rule = '[split] auto = true in .meshwork.toml makes that the rule';
  return { ...none, hint: `${nodes} nodes could share this suite: ${how}. ${rule}` };
}

async function rootOf(cwd: string): Promise<string> {
  for (const folder of withParents(cwd))
    for (const mark of ['.meshwork.toml', '.git', '.meshworkignore'])
      if (await userFiles.exists(join(folder, mark))) return folder;
  return cwd;
}
