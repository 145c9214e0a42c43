// Measures `meshwork map` of many short commands on one peer, beside GNU parallel.
import { cpus } from 'node:os';
import { join } from 'node:path';
import { PEER, spawned } from './bench-api.mjs';
import { perSecond } from './bench-report.mjs';
import { installed } from './bench-ssh.mjs';
import { inTurns } from './bench-stats.mjs';
import { makeTree } from './bench-sync.mjs';
import { CLI_PATH } from './loopback-mesh.mjs';

const ITEMS = 1000;
export const BATCH_ROUNDS = 3;
const PROJECT_FILES = [300, 7500];
const FILE_BYTES = 7700;
const WIDTH = `-j${cpus().length}`;

/** @param options.env the environment of the programs, which names the node that submits @returns actions to time */
export async function batchOf({ folder, env, step, scale }) {
  const count = Math.max(20, Math.round(ITEMS * scale));
  step(`${count} × true`);
  const items = [':::', ...Array.from({ length: count }, (_, at) => String(at))];
  return {
    count,
    noParallel: await installed('parallel'),
    mapIn: (cwd) => () => spawned(process.execPath, [CLI_PATH, 'map', '--on', PEER, 'true {}', ...items], env, cwd),
    parallelOf: (words) => () => spawned('parallel', [WIDTH, ...words, ...items], env, folder),
  };
}

export async function batchRows(options) {
  const { folder, env, scale } = options;
  const { count, mapIn, parallelOf, noParallel } = await batchOf(options);
  const sizes = PROJECT_FILES.map((whole) => Math.ceil(whole * scale));
  const roots = sizes.map((files) =>
    makeTree(join(folder, `batch-${files}`), { files, bytes: files * FILE_BYTES }, files),
  );
  // The files are there before the batch begins.
  for (const root of roots) await spawned(process.execPath, [CLI_PATH, 'run', '--on', PEER, 'true'], env, root);
  const here = noParallel === null ? [parallelOf(['true {}'])] : [];
  const times = await inTurns(BATCH_ROUNDS, 0, [...roots.map(mapIn), ...here]);
  const rates = times.map(({ p50 }) => perSecond(count, p50));
  return [
    ...sizes.map((files, at) => [`\`map\` of ${count} × \`true\` in a project of ${files} unchanged files`, rates[at]]),
    [`… by GNU parallel here, \`${WIDTH}\``, noParallel ?? rates.at(-1)],
  ];
}
