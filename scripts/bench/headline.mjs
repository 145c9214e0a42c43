// What users do most: an edit, a build there, and the product here.
import { byMeshwork, bySsh, DAILY_NEEDS, editAndBuild, makeProject, PROJECT_FILES } from './daily-work.mjs';
import { LINKS, titleOf } from './network.mjs';
import { inTurns } from './programs.mjs';
import { comparison, scaled } from './report.mjs';
import { withTestbed } from './testbed.mjs';

const ROUNDS = 7;
/** The first sends the project. */
const WARM_UPS = 2;

export const headline = {
  needs: DAILY_NEEDS,
  table: {
    title: 'An edit, a build there, the product here',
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
      rows.push([titleOf(link), ...comparison(ours, theirs, link === LINKS.lan ? 1 : 0.5)]);
    }
    return rows;
  },
};
