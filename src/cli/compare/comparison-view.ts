// Words a comparison for people: a row for each run, and then what is known of each difference.
import type { ComparedRun, Comparison } from '../../client/compare/comparison.ts';
import {
  cliCommand,
  escapeControls,
  formatDuration,
  namesOf,
  withShortIds,
} from '../../util/index.ts';
import { colourWanted } from '../output/print.ts';
import { type Cell, headerOf, painter, textTable } from '../output/text-table.ts';

const NONE = '–';
const HEADER = headerOf(['NODE', 'EXIT', 'TESTS', 'CHANGED', 'TIME', ''], []);

const VERDICTS: Readonly<Record<ComparedRun['verdict'], Cell>> = {
  local: { text: '' },
  same: { text: 'the same', colour: 'green' },
  'exit codes agree': { text: 'the exit codes agree', colour: 'yellow' },
  differs: { text: 'differs', colour: 'red' },
  flaky: { text: 'differed once, and agreed in a second run', colour: 'yellow' },
  'not compared': { text: 'not compared', colour: 'yellow' },
};

export function comparisonView({ runs, left_out: leftOut }: Comparison): string {
  const [here] = runs;
  const ofLeftOut = leftOut.map(
    ({ node, reasons }) => `${node} is left out: ${reasons.join('; ')}`,
  );
  if (here === undefined) {
    const why =
      leftOut.length === 0
        ? `there is no other node to compare with. \`${cliCommand('add HOST')}\` adds one`
        : 'no other node can run the command';
    return [`Nothing was compared: ${why}.`, ...ofLeftOut].map(shown).join('\n');
  }

  const table = textTable([HEADER, ...runs.map(rowOf)], painter(colourWanted()));
  const details = runs.flatMap((run) => detailsOf(run, here));
  return [table, ...[...details, ...ofLeftOut].map(shown)].join('\n');
}

const shown = (line: string): string => escapeControls(withShortIds(line));

function rowOf(run: ComparedRun): Cell[] {
  const { node, return_code: code, tests, changed, verdict, differences } = run;
  const counts = Object.entries(tests ?? {})
    .filter(([, count]) => count !== null && count > 0)
    .map(([name, count]) => `${count} ${name}`);
  const texts = [
    escapeControls(node),
    String(code ?? NONE),
    counts.join(', ') || NONE,
    String(changed.length || NONE),
    formatDuration(run.duration_ms),
  ];
  const cell = VERDICTS[verdict];
  const remark = differences.length === 0 ? cell.text : `${cell.text}: ${summaryOf(differences)}`;
  return [...texts.map((text) => ({ text })), { ...cell, text: remark }];
}

/** Names only the weightiest difference, since the other columns show the rest. */
function summaryOf(differences: ComparedRun['differences']): string {
  const [first] = differences;
  if (first?.kind === 'exit code') return `exit code ${first.second}, not ${first.first}`;

  const ofTests = differences.findLast((one) => one.kind === 'tests');
  if (ofTests === undefined) return 'the source files differ';
  const more = (ofTests.second ?? 0) - (ofTests.first ?? 0);
  return `${Math.abs(more)} ${more > 0 ? 'more' : 'fewer'} ${ofTests.count}`;
}

function detailsOf(run: ComparedRun, here: ComparedRun): string[] {
  const { node, causes, differences, output } = run;
  if (output === undefined) return causes.map((cause) => `${node}: ${cause}`);

  const paths = differences.flatMap((one) => (one.kind === 'source' ? one.path : []));
  const logs = [here, run].map(({ job_id: job }) => cliCommand(`logs ${job}`));
  const lines = [
    ...(paths.length === 0 ? [] : [`sources that differ: ${namesOf(paths)}`]),
    ...output.here.map((line) => `only on ${here.node}: ${line}`),
    ...output.there.map((line) => `only on ${node}: ${line}`),
    ...causes,
    `both outputs: ${logs.join(', ')}`,
    ...(run.avoided ? [`automatic routing now avoids ${node} for this command`] : []),
  ];
  return ['', `${node}:`, ...lines.map((line) => `  ${line}`)];
}
