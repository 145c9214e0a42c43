// The first process in the job of a split run. It runs the user's command unchanged, with the
// catchers around it, spreads the compilations that they catch, and then sums up those and the
// calls of test runners.
import { realpathSync } from 'node:fs';
import { resolve } from 'node:path';
import { type JobId, messageOf, MS_PER_SECOND } from '../../util/index.ts';
import { writeJsonFile } from '../../platform/json-file.ts';
import { pause } from '../../platform/pause.ts';
import { system } from '../../platform/system/this-system.ts';
import { isInheritedVariable } from '../../protocol/inherited-variables.ts';
import { withBuildFacts } from '../../split/builds/build-log.ts';
import { SpreadBuild } from '../../split/builds/spread-build.ts';
import { catchingVariables, installRunnerCatchers, withoutCatchers } from '../../split/catching.ts';
import { writeJunit } from '../../split/suites/junit.ts';
import {
  copyOfLoaderVariables,
  LOADER_NOTICE,
  namesLoaderVariable,
} from '../../split/loader-variables.ts';
import { lineOf, reportFileOf, type SplitFacts } from '../../split/own-run.ts';
import { type SplitSettings, splitSettingsAt } from '../../split/project-split.ts';
import {
  CUSTOM_RUNNER,
  listingNoticeOf,
  wordsOfLine,
} from '../../split/suites/test-runners/custom/custom-runner.ts';
import { uncaughtCtestNotice } from '../../split/suites/test-runners/ctest/uncaught.ts';
import { installOwnCatchers } from '../../split/suites/test-runners/custom/own-catchers.ts';
import { standsFor } from '../../split/suites/test-runners/custom/stands-for.ts';
import { digestsOf, type NotedCall, Session, type SessionOrders } from '../../split/session.ts';
import { commandHistory } from '../../split/suites/suite-history.ts';
import { failureLinesOf, type Summary, summaryOf } from '../../split/summary.ts';
import type { JobSpec } from '../../client/types.ts';
import type { JobCall } from '../job-options.ts';
import { printErrorLines } from '../output/print.ts';
import { runInPlace } from './run-in-place.ts';
import { EXIT_MESHWORK, onSignal } from './exit-code.ts';
import { printSplitSummary } from './run-report.ts';
import { waitForSharedSignal } from '../../platform/shared-signals.ts';
import { jobSpecOf } from '../job-spec.ts';

/**
 * After Ctrl-C, a package manager may end before its runner's parts have. A job has 5 s before it
 * is killed.
 */
const CALLS_END_MS_MAX = 4 * MS_PER_SECOND;
const POLL_MS = 50;
const WHEN_OWN_RUNNER_APPLIES =
  "the lines of [split] replace only their runner alone, or what `command` there names, typed in the project's root";

/** @param batch the id under which the parts run, and under which the submitter finds the result */
export async function hostSplitRun(call: JobCall, batch: JobId): Promise<number> {
  const { home, words, options, json } = call;
  const spec = { ...jobSpecOf(words, options, false), batch };
  const { root, settings } = await splitSettingsAt(spec);
  const orders = ordersOf(call, spec, root, settings);
  const session = Session.create(orders, [process.execPath, call.cliPath]);
  try {
    const beganMs = performance.now();
    // `runInPlace` passes the signals on.
    const stoppedBy = onSignal(() => undefined, options.nohup);
    const build = new SpreadBuild(home, spec, orders.root, session.folder);
    const exitCode = await runWithCatchers(call, spec, session, orders, build.path);
    const tookMs = performance.now() - beganMs;
    await waitForSharedSignal({ exitCode }, () => stoppedBy() !== null);
    const hasTested = session.readCalls().length > 0;
    const ofCtest = hasTested
      ? null
      : uncaughtCtestNotice(spec.cwd, lineOf(spec.command), performance.timeOrigin + beganMs);
    const noticeIfInVain = hasTested || ofCtest !== null ? null : nothingSpread(settings);
    const ofBuild = await build.end({ tookMs, isCancelled: stoppedBy() !== null, noticeIfInVain });
    const calls = await endedCalls(session);
    const summary =
      calls.length === 0
        ? null
        : summaryOf(calls, realpathSync(spec.cwd), performance.now() - beganMs);
    const isCancelled = stoppedBy() !== null;
    const untested = isCancelled
      ? (ofBuild ?? { notices: [] })
      : withoutTests(call, spec, settings, withNotice(ofBuild, ofCtest));
    const facts =
      summary === null
        ? untested
        : withBuildFacts(withJunitWritten(summary, options.junit), ofBuild);
    const withLines = { ...facts, lastLines: lastLinesOf(facts, settings) };
    const isQuiet = options.splitQuiet === true;
    writeJsonFile(reportFileOf(home, batch), isQuiet ? withLines : facts, { makesFolder: true });
    // On one node, a build that several have shared takes at least as long.
    const buildMs = (ofBuild?.compiled?.length ?? 0) > 1 ? tookMs : 0;
    const history = {
      alone_ms: Math.max(summary?.aloneMs ?? 0, buildMs),
      costs_ms: [],
      was_hinted: true,
    };
    if (!isCancelled) await commandHistory(home, spec.cwd, lineOf(spec.command)).write(history);
    // With --json, the submitter puts these facts into the run object.
    if (!json && !isQuiet) printIntoLog(withLines, spec);
    return facts.error === undefined ? exitCode : EXIT_MESHWORK;
  } finally {
    session.remove();
  }
}

function ordersOf(
  { home }: JobCall,
  spec: SessionOrders['spec'],
  root: string,
  split: SplitSettings,
): SessionOrders {
  const { env, named_env: namedInherited = [] } = spec;
  return {
    home: home.path,
    job: process.env['MESHWORK_JOB_ID'] ?? null,
    spec: { ...spec, cwd: realpathSync(spec.cwd), env: {} },
    root: realpathSync(root),
    split,
    namedVariables: Object.keys(env).filter(
      (name) => namedInherited.includes(name) || !isInheritedVariable(name),
    ),
    variableDigests: digestsOf(withoutCatchers(process.env)),
  };
}

function runWithCatchers(
  { home, options, cliPath }: JobCall,
  spec: JobSpec,
  session: Session,
  orders: SessionOrders,
  buildCatchers: readonly string[],
): Promise<number> {
  const { command } = spec;
  const catchers = wouldLoseLoaderVariables(spec)
    ? []
    : [
        ...installOwnCatchers(session.folder, orders, process.env),
        ...buildCatchers,
        ...installRunnerCatchers(home, process.env, session.folder, cliPath),
      ];
  const env = {
    ...spec.env,
    ...catchingVariables(process.env, session.folder, cliPath, catchers),
    ...(system.protectsOwnPrograms && copyOfLoaderVariables({ ...process.env, ...spec.env })),
  };

  // In another folder, the same words are another suite.
  const isReplaced = orders.spec.cwd === orders.root && standsFor(orders.split, command);
  if (!isReplaced) return runInPlace({ ...spec, env }, options, '');
  const words = command.kind === 'line' ? wordsOfLine(command.line, process.env) : command.argv;
  const argv = [session.callScript, CUSTOM_RUNNER, '1', ...words];
  return runInPlace({ ...spec, env, command: { kind: 'argv', argv } }, options, '');
}

const wouldLoseLoaderVariables = ({ command }: JobSpec): boolean =>
  system.protectsOwnPrograms && namesLoaderVariable(lineOf(command));

async function endedCalls(session: Session): Promise<NotedCall[]> {
  const isRunning = ({ pid, result }: NotedCall): boolean =>
    result === null && system.process(pid) !== null;
  const untilMs = performance.now() + CALLS_END_MS_MAX;
  for (;;) {
    const calls = session.readCalls();
    if (calls.every(({ result }) => result !== null)) return calls;
    // A call may have noted its result just before its process ended.
    if (!calls.some(isRunning) || performance.now() > untilMs) return session.readCalls();
    await pause(POLL_MS);
  }
}

function withNotice(facts: SplitFacts | null, notice: string | null): SplitFacts | null {
  return notice === null ? facts : { ...facts, notices: [...(facts?.notices ?? []), notice] };
}

/** The facts of a command that has started no test runner. */
function withoutTests(
  call: JobCall,
  spec: JobSpec,
  settings: SplitSettings,
  ofBuild: SplitFacts | null,
): SplitFacts {
  const facts = wouldLoseLoaderVariables(spec) ? { notices: [LOADER_NOTICE] } : ofBuild;
  if (facts === null) return nothingCaught(call, settings);
  const { junit } = call.options;
  if (junit === undefined) return facts;
  const unwritten = `${junit} is not written: no runner that meshwork knows was started here`;
  return { ...facts, notices: [...facts.notices, unwritten] };
}

/** A build tool may as well have run the project's own suite, as `make check` does. */
function nothingSpread({ run }: SplitSettings): string {
  const seen = 'meshwork saw no compilation, and no test runner that it knows';
  if (run === null) return `nothing was spread: ${seen}`;
  return `the suite runs whole: ${seen}; ${WHEN_OWN_RUNNER_APPLIES}`;
}

function nothingCaught({ options }: JobCall, { run }: SplitSettings): SplitFacts {
  const junit = options.junit === undefined ? '' : `, and ${options.junit} is not written`;
  const remedy =
    run === null ? '[split] in .meshwork.toml can describe another' : WHEN_OWN_RUNNER_APPLIES;
  return {
    notices: [
      `the suite runs whole${junit}: no runner that meshwork knows was started here; ${remedy}`,
    ],
  };
}

function withJunitWritten({ facts, cases }: Summary, file: string | undefined): SplitFacts {
  try {
    if (file !== undefined) writeJunit(resolve(file), cases);
    return facts;
  } catch (error) {
    return {
      ...facts,
      error: {
        code: 'io',
        message: `the tests ran, but ${file} can't be written: ${messageOf(error)}`,
      },
    };
  }
}

function lastLinesOf(
  { notices, tests, route, error }: SplitFacts,
  settings: SplitSettings,
): string[] {
  const failures = tests === undefined ? [] : failureLinesOf(tests);
  const fault = error === undefined ? [] : `${error.message} [${error.code}]`;
  // The call has said this one before its listing.
  const unsaid = notices.filter((notice) => notice !== listingNoticeOf(settings));
  return [unsaid, failures, route ?? [], fault].flat();
}

/**
 * Prints the summary as output of this job. Only a terminal can tell whether the command has ended
 * its last line.
 */
function printIntoLog(
  facts: Required<Pick<SplitFacts, 'lastLines'>> & SplitFacts,
  spec: JobSpec,
): void {
  if (!process.stderr.isTTY && facts.lastLines.length > 0) printErrorLines('\n');
  printSplitSummary(facts, spec);
}
