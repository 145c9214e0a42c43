/** Finds out whether a command is a suite that can be split, before anything runs. */
import { join } from 'node:path';
import { createHash } from 'node:crypto';
import { mkdir, readdir, readFile, rm, stat } from 'node:fs/promises';
import { z } from 'zod';
import { MeshError, ownCommand, parseJson } from '../../util/index.ts';
import { LONG_SUITE_MS } from '../../protocol/timings.ts';
import type { SplitOffer } from '../../protocol/control-socket.ts';
import { userFiles } from '../../platform/user-files.ts';
import { withParents } from '../../platform/with-parents.ts';
import { readProjectSettings } from '../../sync/origin/project-settings.ts';
import type { Home } from '../home-paths.ts';
import type { ExplainReport, JobSpec } from '../types.ts';
import { quoted, RunsWhole } from './runner.ts';
import { findSuite, type Suite } from './suite.ts';
import { UNREADABLE, whenThere } from '../../platform/if-there.ts';
import { replaceFile } from '../../platform/replace-file.ts';
import { lineOf } from './own-run.ts';

export interface Found extends Suite {
  readonly root: string;
  readonly isAuto: boolean;
}

/** @throws RunsWhole, or MeshError `bad_config` */
export async function suiteOf({ command, cwd, sync }: JobSpec): Promise<Found> {
  const root = sync?.root ?? (await rootOf(cwd));
  const { list, run, junit, auto } = (await readProjectSettings(root)).split;
  const own = list === null || run === null ? null : { list, run, junit, root };
  return { ...(await findSuite(command, cwd, own)), root, isAuto: auto };
}

/** What the daemon knows of a command. */
interface Known {
  readonly home: Home;
  /** What it took when it last ran whole; 0 if that is not known. */
  readonly lastMs: number;
  readonly explain: () => Promise<ExplainReport>;
}

/**
 * Whether a command is split without being asked. With `tookMs` it has just run whole, and may get its one hint instead.
 * Most commands are known to be short, and for them only one file is looked for.
 */
export async function offerFor(
  spec: JobSpec,
  tookMs: number | null,
  { home, lastMs, explain }: Known,
): Promise<SplitOffer> {
  const none = { auto: false, hint: null };
  const history = await readSuiteHistory(home, spec);
  const splitMs = history.costs_ms.reduce((sum, [, ms]) => sum + ms, 0);
  if ((tookMs ?? Math.max(lastMs, splitMs)) <= LONG_SUITE_MS || (tookMs !== null && history.was_hinted)) return none;
  const suite = await suiteOf(spec).catch((error: unknown) => {
    // The job itself says what is wrong with the settings.
    if (error instanceof RunsWhole || error instanceof MeshError) return null;
    throw error;
  });
  // The lines of [split] stand for another command only if the user says so.
  if (suite === null || suite.isReplaced || (tookMs === null && !suite.isAuto)) return none;
  if (suite.runner.watchesAtTerminal === true && spec.terminal !== null) return none;
  const { length: nodes } = (await explain()).candidates;
  if (nodes < 2 || tookMs === null || suite.isAuto) return { ...none, auto: nodes >= 2 && tookMs === null };
  await writeSuiteHistory(home, spec, { ...history, was_hinted: true });
  const words = quoted(spec.command.kind === 'line' ? [spec.command.line] : spec.command.argv);
  const how = `\`${ownCommand(`run --split -- ${words}`)}\`, or \`split: true\` of cluster_bash`;
  const rule = '[split] auto = true in .meshwork.toml makes that the rule';
  return { ...none, hint: `${nodes} nodes could share this suite: ${how}. ${rule}` };
}

async function rootOf(cwd: string): Promise<string> {
  for (const folder of withParents(cwd))
    for (const mark of ['.meshwork.toml', '.git', '.meshworkignore'])
      if (await userFiles.exists(join(folder, mark))) return folder;
  return cwd;
}

/** What earlier runs of each suite took, in MESHWORK_HOME. It only saves time, so a damaged file counts as none. */

const SUITES_MAX = 200;

const historySchema = z.object({
  /** By unit. See plan.ts for costs and speeds. */
  costs_ms: z.array(z.tuple([z.string(), z.number().nonnegative()])).default([]),
  /** By the id of a node. */
  speeds: z.record(z.string(), z.number().positive()).default({}),
  failed: z.array(z.string()).default([]),
  /** The time of the longest unit, below which no split gets. */
  longest_ms: z.number().default(0),
  was_hinted: z.boolean().default(false),
});
export type SuiteHistory = z.infer<typeof historySchema>;

type Named = Pick<JobSpec, 'cwd' | 'command'>;

function fileOf(home: Home, { cwd, command }: Named): string {
  const hash = createHash('sha256').update(`${cwd}\0${lineOf(command)}`);
  return join(home.suites, `${hash.digest('hex')}.json`);
}

export async function readSuiteHistory(home: Home, suite: Named): Promise<SuiteHistory> {
  const text = await whenThere(readFile(fileOf(home, suite), 'utf8'), UNREADABLE);
  return historySchema.safeParse(parseJson(text ?? '')).data ?? historySchema.parse({});
}

/** Also forgets the suites that have not run for the longest time. @throws system errors */
export async function writeSuiteHistory(home: Home, suite: Named, history: SuiteHistory): Promise<void> {
  await mkdir(home.suites, { recursive: true, mode: 0o700 });
  replaceFile(fileOf(home, suite), JSON.stringify(history));
  const files = (await readdir(home.suites)).map((name) => join(home.suites, name));
  if (files.length <= SUITES_MAX) return;
  const aged = await Promise.all(
    files.map(async (file) => ({ file, ms: (await whenThere(stat(file)))?.mtimeMs ?? 0 })),
  );
  for (const { file } of aged.toSorted((a, b) => b.ms - a.ms).slice(SUITES_MAX)) await rm(file, { force: true });
}
