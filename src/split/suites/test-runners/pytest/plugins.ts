// Starts pytest with meshwork's plugins, on this machine or in a part. The plugins lie in a folder
// of their own, find their orders beside them, and leave their notes in `../out/report`.
import { delimiter, isAbsolute, relative } from 'node:path';
import { line, REPORT, shellWords } from '../../../shell-lines.ts';
import type { Variables } from '../../../variables.ts';
import type { TestRunnerCall, ThisMachine } from '../../test-runner.ts';
import { type PlacedFiles, placeHere, placeInPart, type ProgramFiles } from '../program-files.ts';
import GUARD from './meshwork_guard.py' with { type: 'text' };
import LATE from './meshwork_late.py' with { type: 'text' };
import LIST from './meshwork_list.py' with { type: 'text' };
import LOADER from './meshwork_loader.py' with { type: 'text' };
import NOTES from './meshwork_notes.py' with { type: 'text' };
import OBSERVE from './meshwork_observe.py' with { type: 'text' };
import PART from './meshwork_part.py' with { type: 'text' };
import REPLAY from './meshwork_replay.py' with { type: 'text' };
import SHARING from './meshwork_sharing.py' with { type: 'text' };
import { type Note, notesIn } from './notes.ts';

const FOLDER = 'meshwork_plugins';
const LIBRARIES = { meshwork_loader: LOADER, meshwork_notes: NOTES, meshwork_guard: GUARD };
const PLUGINS = {
  meshwork_late: LATE,
  meshwork_list: LIST,
  meshwork_observe: OBSERVE,
  meshwork_part: PART,
  meshwork_replay: REPLAY,
  meshwork_sharing: SHARING,
};
/**
 * The name of a part's coverage data. coverage.py adds an ending for each process if its settings
 * say so.
 */
export const COVERAGE_DATA = 'coverage';
/** This file of a part names the files that the part has left. */
export const FILE_NAMES = 'names';

type Plugin = keyof typeof PLUGINS;
type Orders = Readonly<Record<string, unknown>>;

/** A start of pytest on this machine that has yet to happen. */
interface PreparedRun extends PlacedFiles {
  readonly argv: readonly string[];
  readonly env: Variables;
  /** What the plugins have noted so far. */
  readonly notes: () => Note[];
}

/**
 * The words that start pytest. A program of the project is named by a relative path, which holds on
 * every node.
 */
export function programOf({ program: [first = '', ...rest], cwd }: TestRunnerCall): string[] {
  if (!isAbsolute(first)) return [first, ...rest];
  const path = relative(cwd, first);
  return [path.includes('/') ? path : `./${path}`, ...rest];
}

const commandOf = (call: TestRunnerCall): string[] => [
  ...programOf(call),
  '-p',
  'meshwork_loader',
  ...call.args,
];

function filesFor(plugins: readonly Plugin[], orders: Orders): ProgramFiles {
  const modules = [
    ...Object.entries(LIBRARIES),
    ...plugins.map((name) => [name, PLUGINS[name]] as const),
  ];
  return {
    ...Object.fromEntries(modules.map(([name, text]) => [`${FOLDER}/${name}.py`, text])),
    [`${FOLDER}/orders.json`]: JSON.stringify({ ...orders, modules: plugins }),
  };
}

export function prepareRun(
  call: TestRunnerCall,
  here: ThisMachine,
  plugin: Plugin,
  orders: Orders = {},
): PreparedRun {
  const placed = placeHere(here, filesFor([plugin], orders));
  const pythonPath = [call.env['PYTHONPATH'] ?? [], placed.pathOf(FOLDER)].flat();
  return {
    ...placed,
    argv: commandOf(call),
    env: { PYTHONPATH: pythonPath.join(delimiter) },
    notes: () => notesIn(placed.result('report') ?? ''),
  };
}

/**
 * A node on which pytest does not get as far as its session lacks something, such as a package that
 * conftest.py needs.
 */
export function partLineOf(call: TestRunnerCall, orders: Orders, hasCoverage: boolean): string {
  const plugins: Plugin[] = ['meshwork_observe', 'meshwork_part', 'meshwork_sharing'];
  if (orders['schedule'] !== undefined) plugins.push('meshwork_late');
  const start = line(
    `mkdir "$mw/${FOLDER}" &&`,
    placeInPart(filesFor(plugins, { ...orders, is_replayed: true })),
    `PYTHONPATH="\${PYTHONPATH:+$PYTHONPATH:}$mw/${FOLDER}"`,
    hasCoverage ? `COVERAGE_FILE="$mw/out/${COVERAGE_DATA}"` : '',
    shellWords(commandOf(call)),
  );

  return [
    start,
    'mw_code=$?',
    `[ -s ${REPORT} ] || [ -e "$mw/out/unfit" ] || echo "pytest does not start there (exit $mw_code)" >"$mw/out/unfit"`,
    `ls "$mw/out" >"$mw/out/${FILE_NAMES}"`,
    'exit $mw_code',
  ].join('\n');
}
