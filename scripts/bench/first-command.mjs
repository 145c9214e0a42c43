// The first command in a project that a node has never seen, and the first one in a further work
// tree of it, such as a coding agent opens for each task.
import { addWorkTree, copyCheckout, countDependencies, timeFirstIn } from './checkout.mjs';
import { LINKS } from './network.mjs';
import { writeFiles } from './projects.mjs';
import { comparison, scaled } from './report.mjs';
import { READING_MS, SessionTimer } from './sessions.mjs';
import { withTestbed } from './testbed.mjs';
import { dependencyFiles, makeApplication } from './usual-project.mjs';

const ROUNDS = 3;
/** The highest ratios to ssh and rsync. */
const TARGETS = { project: 1, atOnce: 1.1, afterReading: 0.2 };
/** The highest ratio of a command's time beside a copy to its time alone. */
const BESIDE_COPY_MAX = 1.05;
const DEPENDENCY_FILES = 12_000;

/** Made-up packages add the files that the checkout lacks, so the size does not change with it. */
async function makeProject(bed, name) {
  const root = await copyCheckout(bed, name);
  return writeFiles(root, dependencyFiles(DEPENDENCY_FILES - (await countDependencies(bed, root))));
}

/** Each project is a repository of its own, so none gains from the ones before it. */
async function timeFirstCommands(bed, rounds) {
  const roots = [];
  for (let round = 0; round < rounds; round++)
    roots.push(await makeProject(bed, `project-${round}`));
  return timeFirstIn(bed, roots);
}

async function timeFurtherWorkTrees(bed, project, rounds) {
  const roots = [];
  for (let round = 0; round < rounds; round++)
    roots.push(await addWorkTree(bed, project, `work-tree-${round}`));
  return timeFirstIn(bed, roots, project);
}

async function rowBesideCopy(timer, rounds) {
  const title = 'a command that runs here while a copy is sent ahead';
  if (!timer.sendsAhead) return [title, `not measured: ${timer.whyNoCopy()}`];
  const { besideMs, aloneMs, commands } = await timer.timeBesideCopies(rounds);
  const counted = `${title} (${commands} in all)`;
  return [counted, 'the same with no copy', ...comparison(besideMs, aloneMs, BESIDE_COPY_MAX)];
}

const inWorkTreeRow = (title, times, target) => [
  title,
  'ssh and rsync with `--copy-dest`',
  ...comparison(...times, target),
];

async function measure(bed, rounds) {
  const inProject = await timeFirstCommands(bed, rounds);
  const inWorkTree = await timeFurtherWorkTrees(bed, bed.path('project-0'), rounds);
  return [
    ['in a project', 'ssh and rsync', ...comparison(...inProject, TARGETS.project)],
    inWorkTreeRow('in a further work tree', inWorkTree, TARGETS.atOnce),
  ];
}

/** The rows that need a copy come first, since none is sent ahead to a disk that is getting full. */
async function measureSessions(bed, scale) {
  const rounds = scaled(ROUNDS, scale);
  // The checkout can't be made smaller for a trial.
  const project = await (scale === 1
    ? makeProject(bed, 'project')
    : makeApplication(bed, 'project', scale));
  const timer = await SessionTimer.prepare(bed, project);
  const afterReading = await timer.timeFirstCommands(rounds, READING_MS);
  const besideCopy = await rowBesideCopy(timer, rounds);
  const atOnce = await timer.timeFirstCommands(rounds, 0);
  return [
    inWorkTreeRow(
      `the first command, ${READING_MS / 1000} s after the session has opened`,
      afterReading,
      TARGETS.afterReading,
    ),
    inWorkTreeRow('the same at once', atOnce, TARGETS.atOnce),
    besideCopy,
  ];
}

export const firstCommand = {
  needs: ['git', 'rsync'],
  table: {
    title: 'The first command',
    about:
      `In a copy of meshwork's checkout with ${DEPENDENCY_FILES} files in node_modules, on the LAN. A further work tree has the same ` +
      `dependencies, with new times. Beside it: rsync, ssh and rsync back, over an open connection. Medians of ${ROUNDS}.`,
    columns: ['the first command', 'beside', 'meshwork', 'the other', 'ratio', 'target'],
  },
  measure: ({ scale }) => withTestbed(LINKS.lan, (bed) => measure(bed, scaled(ROUNDS, scale))),
};

export const sessions = {
  needs: firstCommand.needs,
  table: {
    title: "An agent's session in a further work tree",
    about:
      `In work trees of meshwork's checkout with ${DEPENDENCY_FILES} files in node_modules, on the LAN. meshwork has chosen the other node ` +
      "for a check before. The first command goes by `cluster_bash`, and requires that node's label, since so short a command would stay here. " +
      `Beside it: rsync, ssh and rsync back, over an open connection. Medians of ${ROUNDS}.`,
    columns: ['work', 'beside', 'meshwork', 'the other', 'ratio', 'target'],
  },
  measure: ({ scale }) => withTestbed(LINKS.lan, (bed) => measureSessions(bed, scale)),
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
