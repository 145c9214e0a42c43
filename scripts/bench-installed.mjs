// Measures what this repository's own dependencies cost a command on a peer, the first time and later.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PEER, spawned } from './bench-api.mjs';
import { both, ms } from './bench-report.mjs';
import { inTurns } from './bench-stats.mjs';
import { CHECKOUT, CLI_PATH } from './loopback-mesh.mjs';

const FIRST_ROUNDS = 3;
const LATER_ROUNDS = 20;
const WARM_ROUNDS = 3;

/** A repository with this one's lockfile. Its scripts are left out, since they need the sources. */
async function makeProject(root, { isInstalled = false, leftOut = '' } = {}) {
  const { scripts: _, ...manifest } = JSON.parse(readFileSync(join(CHECKOUT, 'package.json'), 'utf8'));
  mkdirSync(root, { recursive: true });
  writeFileSync(join(root, 'package.json'), JSON.stringify(manifest));
  writeFileSync(join(root, '.gitignore'), 'node_modules\n');
  writeFileSync(join(root, '.meshworkignore'), leftOut);
  const copied = ['package-lock.json', ...(isInstalled ? ['node_modules'] : [])];
  await spawned('cp', ['-a', ...copied.map((name) => join(CHECKOUT, name)), root]);
  await spawned('git', ['init', '-q', root]);
  return root;
}

/** @returns {Promise<string[][]>} rows of the first table */
export async function installedRows(mesh, step) {
  const at = (name) => join(mesh.folder, 'installed', name);
  const run = (root, ...words) =>
    spawned(process.execPath, [CLI_PATH, 'run', '--on', PEER, '--', ...words], mesh.environmentOf('desk'), root);

  step('dependencies, sent and by npm ci');
  const projects = [];
  for (let round = 0; round < FIRST_ROUNDS; round++)
    projects.push(await makeProject(at(`${round}`), { isInstalled: true }));
  const [full] = projects;
  const bare = await makeProject(at('bare'));
  await run(bare, 'true');
  const [first] = await inTurns(FIRST_ROUNDS, 0, [() => run(projects.pop(), 'true')]);
  // A node that is new to a project has none of its packages in npm's cache.
  const fresh = await makeProject(at('npm'), { leftOut: 'node_modules\n' });
  const [install] = await inTurns(1, 0, [() => run(fresh, 'npm', 'ci', '--no-audit', '--cache', at('cache'))]).catch(
    (error) => [{ p50: null, why: `${error.message}: it needs a registry` }],
  );

  step('later commands');
  const [without, later] = await inTurns(LATER_ROUNDS, WARM_ROUNDS, [() => run(bare, 'true'), () => run(full, 'true')]);
  return [
    ["first command with this repository's dependencies", ms(first.p50)],
    ['… `npm ci` there, with an empty cache', install.why ?? ms(install.p50)],
    ['… a later command', ...both(later)],
    ['… the same without dependencies', ...both(without)],
  ];
}
