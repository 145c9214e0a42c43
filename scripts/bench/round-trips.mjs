// How many round trips a user waits for: the same work at two delays differs by that many times
// their difference.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  byMeshwork,
  bySsh,
  DAILY_NEEDS,
  editAndBuild,
  makeProject,
  PROJECT_FILES,
} from './daily-work.mjs';
import { mapOf } from './overhead.mjs';
import { check, inTurns } from './programs.mjs';
import { git, GIT_ENVIRONMENT, pathOf } from './projects.mjs';
import { duration, scaled, verdict } from './report.mjs';
import { withTestbed } from './testbed.mjs';

const DELAYS_MS = [10, 110];
const ROUNDS = 3;
const FORMATTED = Array.from({ length: 100 }, (_, index) => pathOf(index));

/** `true` leaves no trace, so its exit code is all that can be checked. */
const succeeds = (run) => ({ run, verify: () => undefined });

function firstCommand(bed, name, by) {
  const rootOf = (round) => bed.path(`${name}-${round}`);
  const last = pathOf(PROJECT_FILES - 4);
  return {
    prepare: (round) => makeProject(bed, `${name}-${round}`),
    run: (round) => by(bed, rootOf(round), `cat ${last}`, { fetches: false }),
    verify: (round, text) =>
      check(text === readFileSync(join(rootOf(round), last), 'utf8'), `${last} differs there`),
  };
}

function commitAndBuild(bed, cwd) {
  const build = editAndBuild(bed, cwd, byMeshwork, 'commit');
  const prepare = (round) => {
    build.prepare(round);
    return bed.here.run(git('commit', '-qam', `Edit ${round}`), { cwd, env: GIT_ENVIRONMENT });
  };
  return { ...build, prepare };
}

function formatter(bed, root) {
  const isFormatted = (round) => (path) =>
    readFileSync(join(root, path), 'utf8').startsWith(`// ${round}\n`);
  return {
    run: (round) => byMeshwork(bed, root, `sed -i '1i // ${round}' ${FORMATTED.join(' ')}`),
    verify: (round) =>
      check(FORMATTED.every(isFormatted(round)), "the formatter's changes are not here"),
  };
}

/**
 * @returns for each kind of work its title, its target, and the contenders: meshwork, and perhaps
 *   ssh
 */
function workOf(bed, ours, theirs) {
  const { here, ssh } = bed;
  return [
    [
      '`true` without files',
      2,
      succeeds(() => byMeshwork(bed, bed.path(), 'true')),
      succeeds(() => here.run(ssh.open('true'))),
    ],
    [
      '`true`, project unchanged',
      3,
      succeeds(() => byMeshwork(bed, ours, 'true')),
      succeeds(() => bySsh(bed, theirs, 'true')),
    ],
    [
      'an edit, `make`, the product comes home',
      4,
      editAndBuild(bed, ours, byMeshwork),
      editAndBuild(bed, theirs, bySsh),
    ],
    ['a commit here, then `make`', 5, commitAndBuild(bed, ours)],
    ['a formatter changes 100 files', 4, formatter(bed, ours)],
    [
      'the first command in the project',
      6,
      firstCommand(bed, 'new', byMeshwork),
      firstCommand(bed, 'sent', bySsh),
    ],
    ['`map` of 40 × `true`, two slots', 12, mapOf(bed, 40, ours)],
  ];
}

async function timeWork(bed, rounds) {
  const ours = await makeProject(bed, 'ours');
  const theirs = await makeProject(bed, 'theirs');
  for (const line of ['make', 'true']) await byMeshwork(bed, ours, line);
  await bySsh(bed, theirs, 'make');
  const rows = [];
  for (const [title, target, ...contenders] of workOf(bed, ours, theirs))
    rows.push({ title, target, times: await inTurns({ rounds }, contenders) });
  return rows;
}

export const roundTrips = {
  needs: DAILY_NEEDS,
  table: {
    title: 'Round trips',
    about: `In a project of ${PROJECT_FILES} files, from the waiting time at ${DELAYS_MS.join(' and at ')} ms there and back (medians of ${ROUNDS}), so those of TCP count too. A target is judged by the nearest whole number.`,
    columns: [
      'work',
      'meshwork',
      'ssh and rsync, open connection',
      'target',
      `meshwork at ${DELAYS_MS.join(' · ')} ms`,
    ],
  },
  async measure({ scale }) {
    const timesAt = (roundTripMs) =>
      withTestbed({ roundTripMs, mbits: 1000, slots: 2 }, (bed) =>
        timeWork(bed, scaled(ROUNDS, scale)),
      );
    const near = await timesAt(DELAYS_MS[0]);
    const far = await timesAt(DELAYS_MS[1]);
    return near.map(({ title, target, times }, row) => {
      const [ours, theirs] = times.map(
        (ms, at) => (far[row].times[at] - ms) / (DELAYS_MS[1] - DELAYS_MS[0]),
      );
      const waited = [times[0], far[row].times[0]].map(duration).join(' · ');
      return [
        title,
        ours.toFixed(1),
        theirs?.toFixed(1) ?? '–',
        verdict(`≤ ${target}`, Math.round(ours) <= target),
        waited,
      ];
    });
  },
};
