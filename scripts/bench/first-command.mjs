// The first command in a project that a node has never seen, and the first one in a further work
// tree of it, such as a coding agent opens for each task.
import { addWorkTree, copyCheckout, timeFirstIn } from './checkout.mjs';
import { LINKS } from './network.mjs';
import { comparison, scaled } from './report.mjs';
import { withTestbed } from './testbed.mjs';

const ROUNDS = 3;
/** The highest ratios to ssh and rsync. */
const TARGETS = { project: 1, workTree: 0.7 };

/** Each project is a repository of its own, so none gains from the ones before it. */
async function timeFirstCommands(bed, rounds) {
  const roots = [];
  for (let round = 0; round < rounds; round++)
    roots.push(await copyCheckout(bed, `project-${round}`));
  return timeFirstIn(bed, roots);
}

async function timeFurtherWorkTrees(bed, project, rounds) {
  const roots = [];
  for (let round = 0; round < rounds; round++)
    roots.push(await addWorkTree(bed, project, `work-tree-${round}`));
  return timeFirstIn(bed, roots, project);
}

const measure = ({ scale }) =>
  withTestbed(LINKS.lan, async (bed) => {
    const rounds = scaled(ROUNDS, scale);
    const inProject = await timeFirstCommands(bed, rounds);
    const inWorkTree = await timeFurtherWorkTrees(bed, bed.path('project-0'), rounds);
    return [
      ['in a project', 'ssh and rsync', ...comparison(...inProject, TARGETS.project)],
      [
        'in a further work tree',
        'the same with `--copy-dest`',
        ...comparison(...inWorkTree, TARGETS.workTree),
      ],
    ];
  });

export const firstCommand = {
  needs: ['git', 'rsync'],
  table: {
    title: 'The first command',
    about:
      "In a copy of meshwork's checkout with its node_modules, on the LAN. A further work tree has the same " +
      `dependencies, with new times. Beside it: rsync, ssh and rsync back, over an open connection. Medians of ${ROUNDS}.`,
    columns: ['the first command', 'beside', 'meshwork', 'the other', 'ratio', 'target'],
  },
  measure,
};

export const firstOnMacs = {
  needs: [...firstCommand.needs, 'perl'],
  table: firstCommand.table,
  measure: ({ scale }) =>
    withTestbed({ ...LINKS.lan, isMac: true }, async (bed) => {
      const times = await timeFirstCommands(bed, scaled(ROUNDS, scale));
      return [['in a project, on imitated Macs', 'ssh and rsync', ...comparison(...times)]];
    }),
};
