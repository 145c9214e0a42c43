// Measures `run --split` beside a Slurm cluster of two hosts with two CPUs each. The files of the
// suite only wait, since all hosts share the cores of this machine.
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { loadSources } from '../load-sources.mjs';
import { check, ENVIRONMENT, until } from './programs.mjs';
import { scaled, seconds, verdict } from './report.mjs';
import { meshwork, withMesh } from './testbed.mjs';

const FILES = 16;
const FILE_MS = 5000;
/** As shares of the time that the files wait together. */
const TARGETS = { idle: 0.35, full: 1.15 };
const SUITE = ['node', '--test', '--test-concurrency=1'];

async function startNodes(mesh, slurm) {
  await slurm.start();
  mkdirSync(slurm.nodeHome, { mode: 0o700 });
  symlinkSync(slurm.nodeHome, join(mesh.folder, 'hpc'));
  await mesh.start('here', { config: 'slots = 1\n', environment: ENVIRONMENT });
  await mesh.start('hpc', { environment: { ...ENVIRONMENT, ...slurm.nodeEnv } });
  await mesh.pair('here', 'hpc');
  await mesh.linked();
}

async function writeSuite(programs, cwd, fileMs) {
  mkdirSync(cwd);
  const test = `require('node:test')('waits', (_, done) => setTimeout(done, ${fileMs}));\n`;
  for (let at = 0; at < FILES; at++) writeFileSync(join(cwd, `${at}.test.js`), test);
  await programs.run(['git', 'init', '--quiet'], { cwd });
}

async function measure(mesh, programs, slurm, fileMs) {
  await startNodes(mesh, slurm);
  const cwd = join(mesh.folder, 'suite');
  await writeSuite(programs, cwd, fileMs);

  const untilTaken = (percent) =>
    until(`a cluster that is ${percent} % taken`, async () => {
      const { nodes } = await mesh.status('here');
      return nodes.some(({ name, cpu_percent: taken }) => name === 'hpc' && taken === percent);
    });
  const bySplit = async (title, target) => {
    const words = meshwork('run', '--split', '--json', '--', ...SUITE);
    const began = performance.now();
    const stdout = await programs.run(words, {
      cwd,
      env: { MESHWORK_HOME: mesh.homes.get('here') },
    });
    const ms = performance.now() - began;

    const { tests, parts, notices } = JSON.parse(stdout);
    check(tests?.passed === FILES, `not all files passed: ${JSON.stringify({ notices, tests })}`);
    const share = ms / (FILES * fileMs);
    const sizes = parts
      .filter(({ return_code: code }) => code === 0)
      .map(({ node, units }) => `${node} ${units}`);
    return [
      title,
      seconds(ms),
      `${share.toFixed(2)} ×`,
      verdict(`≤ ${target} ×`, share <= target),
      sizes.join(', '),
    ];
  };

  await untilTaken(0);
  const first = await bySplit('idle cluster, first run', TARGETS.idle);
  await untilTaken(0);
  const later = await bySplit('idle cluster, later run', TARGETS.idle);

  await slurm.ask(
    'sbatch',
    '--nodes=2',
    '--exclusive',
    '-o',
    '/dev/null',
    '--wrap',
    'exec sleep 600',
  );
  await untilTaken(100);
  return [first, later, await bySplit('full cluster', TARGETS.full)];
}

export const cluster = {
  needs: ['git', 'bindfs', 'munged', 'slurmctld', 'slurmd', 'srun'],
  table: {
    title: 'A split suite on a cluster',
    about: `${FILES} files that only wait, with one slot here and two hosts of two CPUs there, on loopback. One run each.`,
    columns: ['run', 'time', 'of all waits', 'target', 'files in each part'],
  },
  async measure({ scale }) {
    check(process.getuid() === 0, 'only root can start Slurm');
    const { TestSlurm } = await loadSources('test/fixtures/slurm.ts');
    const slurm = new TestSlurm({ PATH: ENVIRONMENT.PATH, HOME: ENVIRONMENT.HOME });
    const fileMs = scaled(FILE_MS, scale);
    return withMesh(
      (mesh, programs) => measure(mesh, programs, slurm, fileMs),
      () => slurm.stop(),
    );
  },
};
