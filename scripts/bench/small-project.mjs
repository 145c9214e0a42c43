// An edit, a build there and the product here, in a project so small that only the link, the start
// of programs and the machine's other processes count.
import { mkdirSync } from 'node:fs';
import {
  byMeshwork,
  bySsh,
  DAILY_NEEDS,
  editAndBuild,
  makeProject,
  PROJECT_FILES,
} from './daily-work.mjs';
import { helper, LINKS, titleOf } from './network.mjs';
import { check, inTurns } from './programs.mjs';
import { comparison, scaled } from './report.mjs';
import { openSession, withTestbed } from './testbed.mjs';
import { measuredBuild } from './turns.mjs';

const ROUNDS = 15;
/** The first sends the project. */
const WARM_UPS = 2;
const IDLE_PROCESSES = 300;
const OPEN_FILES = 30;
/** The highest ratios to ssh and rsync: by the name of the link, and on a busy desktop. */
const TARGETS = {
  LAN: { mcp: 0.7, cli: 1.1 },
  far: { mcp: 0.5, cli: 0.5 },
  desktop: { mcp: 0.9, cli: 1.3 },
};

/** @returns a way to run a line in `root`, through an MCP server */
async function connectMcp(bed, root) {
  const session = await openSession(bed, root);
  return async (_bed, cwd, command) => {
    const result = await session.call('offload_to', { node_id: 'there', command, cwd });
    check(result.return_code === 0, `\`${command}\` by MCP gave ${JSON.stringify(result)}`);
  };
}

/** Both hosts see these processes, until the testbed is removed. */
async function startDesktop({ programs, path }) {
  const cwd = path('desktop');
  const program = path('idle-processes');
  mkdirSync(cwd);
  await programs.run(['cc', '-O2', '-pthread', '-o', program, helper('idle-processes.c')]);
  // The testbeds of two builds see each other's processes, so each starts its share.
  const count = IDLE_PROCESSES / measuredBuild().buildCount;
  await programs.serve([program, String(count), String(OPEN_FILES)], /ready/, { cwd });
}

async function measureLink(bed, link, scale) {
  const agents = await makeProject(bed, 'agents');
  const contenders = [
    editAndBuild(bed, await makeProject(bed, 'ours'), byMeshwork),
    editAndBuild(bed, agents, await connectMcp(bed, agents)),
    editAndBuild(bed, await makeProject(bed, 'theirs'), bySsh),
  ];
  const rowsOf = async (machine, targets) => {
    const turns = { rounds: scaled(ROUNDS, scale), warmUps: WARM_UPS };
    const [cli, mcp, theirs] = await inTurns(turns, contenders);
    return [
      [titleOf(link), machine, 'CLI', ...comparison(cli, theirs, targets?.cli)],
      ['', machine, 'MCP', ...comparison(mcp, theirs, targets?.mcp)],
    ];
  };

  const bare = await rowsOf('bare', TARGETS[link.name]);
  if (link !== LINKS.lan) return bare;
  await startDesktop(bed);
  return [...bare, ...(await rowsOf('a busy desktop', TARGETS.desktop))];
}

export const smallProject = {
  needs: DAILY_NEEDS,
  table: {
    title: 'A small project',
    about:
      `\`make\` compiles one file of a project of ${PROJECT_FILES}. Beside it: rsync, ssh and rsync over an open connection. ` +
      `A busy desktop has ${IDLE_PROCESSES} idle processes with ${OPEN_FILES} open files each, and some have several threads. Medians of ${ROUNDS}.`,
    columns: ['link', 'machines', 'by', 'meshwork', 'ssh and rsync', 'ratio', 'target'],
  },
  async measure({ links, scale }) {
    const rows = [];
    for (const link of links)
      rows.push(...(await withTestbed(link, (bed) => measureLink(bed, link, scale))));
    return rows;
  },
};
