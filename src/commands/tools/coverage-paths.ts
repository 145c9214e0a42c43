// coverage.py notes the absolute path of each source in its data, unless `relative_files` is set. Data
// from a node that shows the project at another path ends a report here with "No source for code".
import { resolve } from 'node:path';
import { wordSet, wordsIn } from '../../util/index.ts';
import { PYTEST_INI } from '../../toolchains/python.ts';
import { isOwnFile } from '../rules/shell/command-walk.ts';
import { type Caller, plainOptionValue, type ToolCall } from './tool-calls.ts';

/**
 * `coverage` passes its data from one command to the next, so it works only at the project's own path.
 * The other two make their report where they have measured, which is mostly all that is wanted.
 */
export type CoverageTool = 'coverage' | 'coverage with report' | 'pytest --cov';

export const RELATIVE_FILES_REMEDY =
  "set `relative_files = true` in coverage.py's settings for `run`";

const COVERAGE_PROGRAM = /^(?:python3-)?coverage(?:3|-3\.\d+)?$/;
const REPORTS = wordSet('report html xml json lcov annotate');
/** Projects in any language name a script or a task `coverage`, so the name alone is not enough. */
const SUBCOMMANDS = new Set([...REPORTS, 'run', 'combine', 'erase']);
const COVERAGE_FILES = wordsIn('.coveragerc .coveragerc.toml setup.cfg tox.ini pyproject.toml');
const PYTEST_FILES = Object.keys(PYTEST_INI);
const RELATIVE_FILES = /^[^#;\n]*\brelative_files[ \t]*[=:][ \t]*(?:true|yes|on|1)\b/im;
/** The value of `addopts` goes on in the lines that are indented. */
const COV_IN_ADDOPTS = /^addopts\b(?:.|\r?\n[ \t])*?--cov(?![\w-])/m;

/** The tool by which a command writes or reads data with absolute paths; null if it has none. */
export async function coverageWithAbsolutePaths(caller: Caller): Promise<CoverageTool | null> {
  const ofCoverage: ToolCall[] = [];
  let hasPytestCov = false;
  for (const call of caller.calls) {
    const isCoverage = COVERAGE_PROGRAM.test(call.name) && SUBCOMMANDS.has(call.operands[0] ?? '');
    if (!isCoverage && !(await isPytestCov(call, caller))) continue;
    if (await hasRelativeFiles(call, caller)) continue;
    if (isCoverage) ofCoverage.push(call);
    else hasPytestCov = true;
  }

  // In `pytest --cov && coverage xml`, the report is made where the data was.
  const runsCoverage = ofCoverage.some(({ operands }) => operands[0] === 'run');
  if (hasPytestCov && !runsCoverage) return 'pytest --cov';
  if (ofCoverage.length === 0) return null;
  return reportsOwnData(ofCoverage) ? 'coverage with report' : 'coverage';
}

/** Whether a recipe, task or script begins without earlier data, and ends with a report. */
function reportsOwnData([first, ...later]: readonly ToolCall[]): boolean {
  if (first === undefined) return false;
  // Whoever types these calls often asks for another report next, which needs the data here.
  if (first.caller === undefined && first.invocation.scripts.length === 0) return false;

  // Calls are in order only within one line or file, and a script's operand may choose one of them.
  const { caller, operands, words } = first;
  const mayChoose =
    caller !== undefined && isOwnFile(caller.invocation) && caller.operands.length > 0;
  if (mayChoose || later.some((one) => one.caller !== caller || one.isGuess)) return false;

  const appends = words.some((word) => /^(?:-am?|--append)$/.test(word));
  const beginsAnew = operands[0] === 'erase' || (operands[0] === 'run' && !appends);
  const last = later.findLast((one) => one.operands[0] !== 'erase');
  return beginsAnew && REPORTS.has(last?.operands[0] ?? '');
}

async function isPytestCov(call: ToolCall, caller: Caller): Promise<boolean> {
  if (call.program !== 'pytest' || call.words.includes('--no-cov')) return false;
  if (call.words.some((word) => /^--cov(?:=|$)/.test(word))) return true;
  return isInAnyFile(COV_IN_ADDOPTS, PYTEST_FILES, call, caller);
}

function hasRelativeFiles(call: ToolCall, caller: Caller): Promise<boolean> {
  const namedFile =
    plainOptionValue(call.words, /^--(?:rcfile|cov-config)$/) ??
    { ...caller.env, ...call.variables }['COVERAGE_RCFILE'];
  return isInAnyFile(RELATIVE_FILES, namedFile ? [namedFile] : COVERAGE_FILES, call, caller);
}

async function isInAnyFile(
  pattern: RegExp,
  files: readonly string[],
  { folder }: ToolCall,
  { reader }: Caller,
): Promise<boolean> {
  const texts = await Promise.all(files.map((file) => reader.text(resolve(folder, file))));
  return texts.some((text) => text !== null && pattern.test(text));
}
