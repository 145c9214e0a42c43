// Measures how much longer a command takes to start if it sees its project at the path of the origin.
import { spawn } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { loadSources } from './bench-api.mjs';
import { percentiles } from './bench-stats.mjs';

const ROUNDS = 200;
const WARM_ROUNDS = 20;

const silent = { info: () => undefined, warn: () => undefined };

async function spawnMs([file, ...args]) {
  const started = performance.now();
  await new Promise((resolve, reject) => {
    const child = spawn(file, args, { stdio: 'ignore' });
    child.once('error', reject);
    child.once('close', (code) => (code === 0 ? resolve() : reject(new Error(`${file} ended with ${code}`))));
  });
  return performance.now() - started;
}

/**
 * `bash -c true` in a view and without one, in turns.
 *
 * @returns milliseconds that the view adds at the median, or why this system has no views
 */
export async function measureView(folder) {
  const { PathViews } = await loadSources('src/processes/views/path-views.ts');
  const [tree, path] = [join(folder, 'view/tree'), join(folder, 'view/project')];
  mkdirSync(tree, { recursive: true });
  const views = new PathViews({ user: null, madeList: join(folder, 'view/made'), log: silent });
  await views.look();
  const view = await views.open(tree, [{ folder: '', path }]);
  if (view === null) return views.trouble ?? 'the view could not be made';
  const [plain, seen] = [[], []];
  for (let round = -WARM_ROUNDS; round < ROUNDS; round++) {
    const times = [
      await spawnMs(['bash', '-c', 'true']),
      await spawnMs(view.enter({ kind: 'line', line: 'true' }, path).argv),
    ];
    if (round < 0) continue;
    plain.push(times[0]);
    seen.push(times[1]);
  }
  views.close();
  return percentiles(seen).p50 - percentiles(plain).p50;
}
