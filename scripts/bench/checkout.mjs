// An edit and a short command in a copy of this checkout with its node_modules, by meshwork and by
// ssh with rsync.
import { appendFileSync, realpathSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { loadSources } from '../load-sources.mjs';
import { CHECKOUT } from '../loopback-mesh.mjs';
import { byMeshwork } from './daily-work.mjs';
import { check, inTurns } from './programs.mjs';
import { git, GIT_ENVIRONMENT } from './projects.mjs';

/** It lies in the top folder, since the imitated Macs of the bench report no edit elsewhere. */
const EDITED = 'README.md';
const COMMAND = `tail -n 1 ${EDITED}`;
/** The `*` leaves out caches such as `.vite`, which are not sent. */
const COUNT_DEPENDENCIES = 'find node_modules/* -type f | wc -l';

export const countDependencies = async ({ here }, cwd) =>
  Number(await here.run(['sh', '-c', COUNT_DEPENDENCIES], { cwd }));

/** As after an install, the files of the dependencies have new times. */
async function install({ here }, root, installedIn = CHECKOUT) {
  const dependencies = realpathSync(join(installedIn, 'node_modules'));
  await here.run(['cp', '-R', dependencies, join(root, 'node_modules')]);
  writeFileSync(join(root, 'Makefile'), 'package.json:\n\tfalse\n');
  return root;
}

export async function copyCheckout(bed, name) {
  const root = bed.path(name);
  await bed.here.run(git('clone', '--quiet', `file://${CHECKOUT}`, root), {
    env: GIT_ENVIRONMENT,
  });
  return install(bed, root);
}

export async function addWorkTree(bed, project, name) {
  const root = bed.path(name);
  await bed.here.run(git('worktree', 'add', '--quiet', root), {
    cwd: project,
    env: GIT_ENVIRONMENT,
  });
  return install(bed, root, project);
}

/**
 * What a user of ssh does for the same result: send the project, run the command, and fetch what
 * that has changed.
 */
export async function bySsh({ here, ssh }, cwd, line, similarProject) {
  const copy = `${cwd}.copy`;
  const options = similarProject === undefined ? [] : [`--copy-dest=${similarProject}.copy`];
  await here.run(ssh.rsync(...options, './', `there:${copy}/`), { cwd });
  const stdout = await here.run(ssh.open(`cd ${copy} && ${line}`));
  await here.run(ssh.rsync(`there:${copy}/`, './'), { cwd });
  return stdout;
}

/** Afterwards nothing waits to be written, and the project's files are in the page cache. */
export const settleDisk = ({ here }, root) =>
  here.run(['sh', '-c', 'sync && find . -type f -exec cat {} + > /dev/null'], { cwd: root });

/** Gives each contender the same disk. Otherwise the first would read the files for the second. */
export function onSettledDisk(bed, rootOf, contenders) {
  return contenders.map((contender) => ({
    ...contender,
    async prepare(round) {
      await settleDisk(bed, rootOf(round));
      await contender.prepare(round);
    },
  }));
}

/**
 * Checks that the project's tree has all files of its packages. It looks at the node's disk, since a
 * further command could bring what the timed one has left out.
 */
export async function checkDependenciesArrived(bed, root) {
  const { treeAt } = await loadSources('test/fixtures/tree-places.ts');
  const tree = treeAt({ home: bed.there.env.MESHWORK_HOME }, root);
  const here = await countDependencies(bed, root);
  const there = tree === null ? 0 : await countDependencies(bed, tree);
  check(here > 0 && there === here, `node_modules has ${here} files here, and ${there} there`);
}

/** Times the first command in each of these projects. */
export async function timeFirstIn(bed, roots, similarProject) {
  const rootOf = (round) => roots[round];
  const contenders = editAndRun(bed, rootOf, similarProject);
  const times = await inTurns({ rounds: roots.length }, onSettledDisk(bed, rootOf, contenders));
  for (const root of roots) await checkDependenciesArrived(bed, root);
  return times;
}

let edits = 0;

/**
 * The two contenders for `inTurns`.
 * @param rootOf gives the project of a round
 * @param similarProject one that rsync has sent before, and from whose copy it takes what it can
 * @param byOurs runs a line on the other node, and returns its output
 */
export function editAndRun(bed, rootOf, similarProject, byOurs = byMeshwork) {
  const ways = [
    (root) => byOurs(bed, root, COMMAND),
    (root) => bySsh(bed, root, COMMAND, similarProject),
  ];
  return ways.map((runIn) => ({
    prepare: (round) => appendFileSync(join(rootOf(round), EDITED), `edit ${++edits}\n`),
    run: (round) => runIn(rootOf(round)),
    verify: (_, printed) =>
      check(printed === `edit ${edits}\n`, `after edit ${edits}, the command printed ${printed}`),
  }));
}
