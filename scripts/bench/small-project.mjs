// An edit, a build there and the product here, in a project so small that only the link and the
// start of programs count.
import {
  byMeshwork,
  bySsh,
  DAILY_NEEDS,
  editAndBuild,
  makeProject,
  PROJECT_FILES,
} from './daily-work.mjs';
import { titleOf } from './network.mjs';
import { inTurns } from './programs.mjs';
import { comparison, scaled } from './report.mjs';
import { withTestbed } from './testbed.mjs';

const ROUNDS = 7;
/** The first sends the project. */
const WARM_UPS = 2;
/** The highest ratio to ssh and rsync. On shorter links, the start of Node.js and the scans decide. */
const TARGETS = { far: 0.5 };

export const smallProject = {
  needs: DAILY_NEEDS,
  table: {
    title: 'A small project',
    about: `\`make\` compiles one file of a project of ${PROJECT_FILES}. Beside it: rsync, ssh and rsync over an open connection. Medians of ${ROUNDS}.`,
    columns: ['link', 'meshwork', 'ssh and rsync', 'ratio', 'target'],
  },
  async measure({ links, scale }) {
    const rows = [];
    for (const link of links) {
      const [ours, theirs] = await withTestbed(link, async (bed) =>
        inTurns({ rounds: scaled(ROUNDS, scale), warmUps: WARM_UPS }, [
          editAndBuild(bed, await makeProject(bed, 'ours'), byMeshwork),
          editAndBuild(bed, await makeProject(bed, 'theirs'), bySsh),
        ]),
      );
      rows.push([titleOf(link), ...comparison(ours, theirs, TARGETS[link.name])]);
    }
    return rows;
  },
};
