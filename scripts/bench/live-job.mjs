// What a live job costs while nothing changes in a project of the usual size, and how soon a change
// arrives after such a pause.
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { daemonPids, processorMs } from './daemon-costs.mjs';
import { LINKS } from './network.mjs';
import { until } from './programs.mjs';
import { duration, median, scaled, verdict } from './report.mjs';
import { meshwork, runThere, withTestbed } from './testbed.mjs';
import { pause } from './turns.mjs';
import { makeApplication } from './usual-project.mjs';

const SETTLING_MS = 60_000;
/** Every file is checked at least once in this time. */
const MEASURED_MS = 600_000;
const PERCENT_MAX = 2;
const CHANGES = 5;
const PAUSE_BEFORE_CHANGE_MS = 8000;

/** @returns the percent of a core for each daemon */
async function idleCosts(mesh, scale) {
  const pids = await daemonPids(mesh);
  await pause(scaled(SETTLING_MS, scale));
  const before = pids.map(processorMs);
  const beganMs = performance.now();
  await pause(scaled(MEASURED_MS, scale));
  const measuredMs = performance.now() - beganMs;
  return pids.map((pid, at) => (100 * (processorMs(pid) - before[at])) / measuredMs);
}

async function timeChanges(from, to, label, scale) {
  const times = [];
  for (let change = 0; change < scaled(CHANGES, scale); change++) {
    // The random second keeps the changes out of step with the rounds.
    await delay(scaled(PAUSE_BEFORE_CHANGE_MS, scale) + 1000 * Math.random());
    const name = `${label}-${change}.c`;
    const began = performance.now();
    writeFileSync(join(from, name), name);
    await until(`the arrival of ${name}`, () => existsSync(join(to, name)));
    times.push(performance.now() - began);
  }
  return duration(median(times));
}

async function measureIn(bed, scale) {
  const cwd = await makeApplication(bed, 'application', scale);
  await bed.here.run(runThere('true'), { cwd });
  const job = meshwork('run', '--background', '--live', '--on', 'there', '--', 'sleep', '100000');
  await bed.here.run(job, { cwd });
  const percents = await idleCosts(bed.mesh, scale);

  const find = ['find', bed.path('there', 'workspaces', 'for'), '-name', 'build.cjs'];
  const tree = join((await bed.there.run(find)).trim(), '..');
  return [
    ...percents.map((percent) => `${percent.toFixed(1)} %`),
    verdict(`< ${PERCENT_MAX} %`, Math.max(...percents) < PERCENT_MAX),
    await timeChanges(cwd, tree, 'edit', scale),
    await timeChanges(tree, cwd, 'upload', scale),
  ];
}

async function measure({ scale }) {
  return [await withTestbed(LINKS.lan, (bed) => measureIn(bed, scale))];
}

export const liveJob = {
  needs: ['git'],
  table: {
    title: 'A live job that waits',
    about:
      'The share of a core that each daemon takes with its runner and their children, while nothing changes in the project of the ' +
      `usual size. Then the time until a new file has arrived, as medians of ${CHANGES}.`,
    columns: ['here', 'there', 'target', 'a file goes there', 'a file comes home'],
  },
  measure,
};
