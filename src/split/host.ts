// The work of the first process in the job of a split run. It runs the user's command unchanged,
// with the catchers around it, spreads the compilations that they catch, and then leaves the facts
// of those and of the calls of test runners for the job's submitter.
import { realpathSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Command, JobSpec, StopSignal } from '../client/types.ts';
import { writeJsonFile } from '../platform/files/json-file.ts';
import { waitForSharedSignal } from '../platform/shared-signals.ts';
import { system } from '../platform/system/this-system.ts';
import { messageOf } from '../util/index.ts';
import { withBuildFacts } from './builds/build-log.ts';
import { SpreadBuild } from './builds/spread-build.ts';
import { catchingVariables, installTestRunnerCatchers, withoutCatchers } from './catching.ts';
import { gainsAt, noteSplitRun } from './gains.ts';
import { commandHistory } from './history.ts';
import {
  copyOfLoaderVariables,
  LOADER_NOTICE,
  wouldLoseLoaderVariables,
} from './loader-variables.ts';
import { type SplitSettings, splitSettingsAt } from './project-split.ts';
import { digestsOf, Session, type SessionOrders } from './session.ts';
import { lineOf } from './shell-lines.ts';
import { factsFileOf, type SplitFacts } from './split-facts.ts';
import { namedVariablesOf, type OwnProgram, type SplitJob } from './split-job.ts';
import { failureLinesOf } from './suites/failure-lines.ts';
import { writeJunit } from './suites/junit.ts';
import { type Summary, summaryOf } from './suites/summary.ts';
import { uncaughtCtestNotice } from './suites/test-runners/ctest/uncaught.ts';
import { installCustomCatchers } from './suites/test-runners/custom/custom-catchers.ts';
import {
  CUSTOM_TEST_RUNNER,
  listingNoticeOf,
  wordsOfLine,
} from './suites/test-runners/custom/custom.ts';
import { standsFor } from './suites/test-runners/custom/stands-for.ts';
import {
  nothingCaughtNotice,
  nothingSpreadNotice,
  unwrittenJunitNotice,
} from './suites/uncaught-notices.ts';

interface HostedCommand extends OwnProgram {
  readonly spec: SplitJob;
  /** The file of `--junit`. */
  readonly junit: string | undefined;
  /** The submitter prints the last lines, so they are left for it with the facts. */
  readonly isSummedUpBySubmitter: boolean;
}

/** What the command line does for the first process. */
interface HostProcess {
  /** From now on, a signal does not end this process. The result tells which has come first. */
  readonly watchSignals: () => () => StopSignal | null;
  /** Runs a command on this process's streams, and gives its exit code. */
  readonly runAsChild: (spec: JobSpec) => Promise<number>;
}

interface CommandEnd {
  readonly exitCode: number;
  readonly tookMs: number;
  readonly isCancelled: boolean;
  /** Null if it has started no test runner that was caught. */
  readonly suites: Summary | null;
  /** Null if it has called neither a compiler nor a build tool. */
  readonly build: SplitFacts | null;
  /** Set if it has called ctest where no catcher stands. */
  readonly ctestNotice: string | null;
}

/** @throws MeshError `bad_config` */
export async function hostCommand(
  command: HostedCommand,
  host: HostProcess,
): Promise<{ readonly exitCode: number; readonly facts: SplitFacts }> {
  const orders = await ordersFor(command);
  const session = Session.create(orders, [process.execPath, command.cliPath]);
  try {
    const end = await runToEnd(command, host, session, orders);

    const facts = factsOf(command, orders.split, end);
    const withLastLines = { ...facts, lastLines: lastLinesOf(facts, orders.split) };
    const forSubmitter = command.isSummedUpBySubmitter ? withLastLines : facts;
    writeJsonFile(factsFileOf(command.home, command.spec.batch), forSubmitter, {
      makesFolder: true,
    });

    if (!end.isCancelled) await Promise.all([noteTimeAlone(command, end), noteGain(command, end)]);
    return { exitCode: end.exitCode, facts: withLastLines };
  } finally {
    session.remove();
  }
}

async function ordersFor({ home, spec }: HostedCommand): Promise<SessionOrders> {
  const { root, settings } = await splitSettingsAt(spec);
  return {
    home: home.path,
    job: process.env['MESHWORK_JOB_ID'] ?? null,
    spec: { ...spec, cwd: realpathSync(spec.cwd), env: {} },
    root: realpathSync(root),
    split: settings,
    namedVariables: namedVariablesOf(spec),
    variableDigests: digestsOf(withoutCatchers(process.env)),
  };
}

async function runToEnd(
  command: HostedCommand,
  host: HostProcess,
  session: Session,
  orders: SessionOrders,
): Promise<CommandEnd> {
  const { home, spec } = command;
  const beganMs = performance.now();
  const stoppedBy = host.watchSignals();
  const isCancelled = (): boolean => stoppedBy() !== null;
  const spread = new SpreadBuild(home, spec, orders.root, session.folder);

  const exitCode = await host.runAsChild(
    withCatchers(command, session, orders, spread.pathFolders),
  );
  const tookMs = performance.now() - beganMs;
  await waitForSharedSignal({ exitCode }, isCancelled);

  const hasTested = session.readCalls().length > 0;
  const ctestNotice = hasTested
    ? null
    : uncaughtCtestNotice(spec.cwd, lineOf(spec.command), performance.timeOrigin + beganMs);
  const hasFoundTests = hasTested || ctestNotice !== null;
  const noticeIfInVain = hasFoundTests ? null : nothingSpreadNotice(orders.split);
  const build = await spread.end({ tookMs, isCancelled: isCancelled(), noticeIfInVain });

  const calls = await session.endedCalls();
  const suites =
    calls.length === 0
      ? null
      : summaryOf(calls, realpathSync(spec.cwd), performance.now() - beganMs);
  return { exitCode, tookMs, isCancelled: isCancelled(), suites, build, ctestNotice };
}

/** @param buildCatchers the folders of those for compilers and build tools */
function withCatchers(
  { home, cliPath, spec }: HostedCommand,
  session: Session,
  orders: SessionOrders,
  buildCatchers: readonly string[],
): JobSpec {
  const catchers = wouldLoseLoaderVariables(spec.command)
    ? []
    : [
        ...installCustomCatchers(session.folder, orders, process.env),
        ...buildCatchers,
        ...installTestRunnerCatchers(home, process.env, session.folder, cliPath),
      ];
  const catching = catchingVariables(process.env, session.folder, cliPath, catchers);
  const loaderCopy = system.protectsOwnPrograms
    ? copyOfLoaderVariables({ ...process.env, ...spec.env })
    : {};
  const env = { ...spec.env, ...catching, ...loaderCopy };

  // In another folder, the same words are another suite.
  const isCustomSuite = orders.spec.cwd === orders.root && standsFor(orders.split, spec.command);
  return {
    ...spec,
    env,
    command: isCustomSuite ? asCustomCall(spec.command, session) : spec.command,
  };
}

/** Hands a command that the lines of `[split]` stand for to meshwork, as a catcher would. */
function asCustomCall(command: Command, session: Session): Command {
  const words = command.kind === 'line' ? wordsOfLine(command.line, process.env) : command.argv;
  const programWordCount = '1';
  const argv = [session.callScript, CUSTOM_TEST_RUNNER, programWordCount, ...words];
  return { kind: 'argv', argv };
}

function factsOf(command: HostedCommand, settings: SplitSettings, end: CommandEnd): SplitFacts {
  const { suites, build, isCancelled } = end;
  if (suites !== null) return withBuildFacts(withJunitWritten(suites, command.junit), build);
  if (isCancelled) return build ?? { notices: [] };

  const seen = whatWasSeenInstead(command.spec.command, end);
  if (seen === null) return { notices: [nothingCaughtNotice(settings, command.junit)] };
  return command.junit === undefined ? seen : withNotice(seen, unwrittenJunitNotice(command.junit));
}

/** The facts of a command whose test runners were not caught; null if it has shown nothing else. */
function whatWasSeenInstead(
  command: Command,
  { build, ctestNotice }: CommandEnd,
): SplitFacts | null {
  if (wouldLoseLoaderVariables(command)) return { notices: [LOADER_NOTICE] };
  return ctestNotice === null ? build : withNotice(build, ctestNotice);
}

function withNotice(facts: SplitFacts | null, notice: string): SplitFacts {
  const earlier = facts?.notices ?? [];
  return { ...facts, notices: [...earlier, notice] };
}

function withJunitWritten({ facts, cases }: Summary, file: string | undefined): SplitFacts {
  try {
    if (file !== undefined) writeJunit(resolve(file), cases);
    return facts;
  } catch (error) {
    const message = `the tests ran, but ${file} can't be written: ${messageOf(error)}`;
    return { ...facts, error: { code: 'io', message } };
  }
}

function lastLinesOf(
  { notices, tests, route, error }: SplitFacts,
  settings: SplitSettings,
): string[] {
  // The call has said this one before its listing.
  const lines = notices.filter((notice) => notice !== listingNoticeOf(settings));
  if (tests !== undefined) lines.push(...failureLinesOf(tests));
  if (route != null) lines.push(route);
  if (error !== undefined) lines.push(`${error.message} [${error.code}]`);
  return lines;
}

/** By this time, `offer.ts` decides whether `[split] auto` splits the command again. */
function noteTimeAlone({ home, spec }: HostedCommand, end: CommandEnd): Promise<void> {
  // On one node, a build that several have shared takes at least as long.
  const wasBuildShared = (end.build?.compiled?.length ?? 0) > 1;
  const aloneMs = Math.max(end.suites?.aloneMs ?? 0, wasBuildShared ? end.tookMs : 0);

  const history = commandHistory(home, spec.cwd, lineOf(spec.command));
  return history.write({ alone_ms: aloneMs, costs_ms: [], was_hinted: true });
}

async function noteGain({ home, spec }: HostedCommand, end: CommandEnd): Promise<void> {
  const { tests, parts = [], error } = end.suites?.facts ?? {};
  await noteSplitRun(await gainsAt(home, spec.cwd, lineOf(spec.command)), {
    // A pipe may hide the exit code of the tests.
    hasPassed: end.exitCode === 0 && (tests?.failed ?? 0) === 0 && error === undefined,
    wasShared: new Set(parts.map(({ node }) => node)).size > 1,
    tookMs: end.tookMs,
    aloneMs: end.suites?.aloneMs ?? 0,
  });
}
