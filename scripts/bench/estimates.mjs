// How well `explain` foretells a command's time on an idle and on a busy node, from runs under
// either load.
import { setTimeout as delay } from 'node:timers/promises';
import { LINKS } from './network.mjs';
import { check } from './programs.mjs';
import { duration, scaled, verdict } from './report.mjs';
import { meshwork, whileBusy, withTestbed } from './testbed.mjs';

const LEARNING_RUNS = 3;
const BUSY_LOOPS = 2;
/**
 * A node measures its load once a second, so the last command's own use of the processor shows this
 * long.
 */
const SETTLE_MS = 2200;
/**
 * Estimates are to be within this factor of the outcome, if the load is that of the earlier runs.
 */
const ERROR_FACTOR_MAX = 1.5;

const WORK = {
  computes: (scale) => `i=0; while [ $i -lt ${scaled(250_000, scale)} ]; do i=$((i + 1)); done`,
  waits: (scale) => `sleep ${1.5 * scale}`,
};

/**
 * Commands that do the same work, and have a history of their own for each load under which they
 * first run.
 */
const commandsOf = (learnt, scale) =>
  Object.entries(WORK).map(([work, lineOf]) => ({
    work,
    learnt,
    line: `: ${learnt}; ${lineOf(scale)}`,
  }));

async function answerOf({ here }, verb, { line }) {
  return JSON.parse(await here.run(meshwork(verb, '--json', '--on', 'there', '--', line)));
}

async function learn(bed, commands, scale) {
  for (const command of commands) {
    for (let run = 0; run < scaled(LEARNING_RUNS, scale); run++) {
      await delay(SETTLE_MS);
      await answerOf(bed, 'run', command);
    }
  }
}

async function compare(bed, commands, load) {
  const rows = [];
  for (const command of commands) {
    await delay(SETTLE_MS);
    const { expected, candidates } = await answerOf(bed, 'explain', command);
    check(expected.source === 'history', `\`${command.line}\` has no history`);
    const estimateMs = candidates[0].terms.run * 1000;
    const { duration_ms: tookMs } = await answerOf(bed, 'run', command);
    const ratio = estimateMs / tookMs;
    const isNear = Math.max(ratio, 1 / ratio) <= ERROR_FACTOR_MAX;
    const target = command.learnt === load ? verdict(`within ${ERROR_FACTOR_MAX} ×`, isNear) : '';
    const times = [duration(estimateMs), duration(tookMs), `${ratio.toFixed(2)} ×`];
    rows.push([command.work, command.learnt, load, ...times, target]);
  }
  return rows;
}

async function measure(bed, scale) {
  const learntIdle = commandsOf('idle', scale);
  const learntBusy = commandsOf('busy', scale);
  await learn(bed, learntIdle, scale);
  const idle = await compare(bed, learntIdle, 'idle');
  const busy = await whileBusy(bed.there, BUSY_LOOPS, async () => {
    await learn(bed, learntBusy, scale);
    return compare(bed, [...learntBusy, ...learntIdle], 'busy');
  });
  return [...idle, ...busy, ...(await compare(bed, learntBusy, 'idle'))];
}

export const estimates = {
  needs: [],
  table: {
    title: 'Estimates',
    about: `What \`explain\` expects on a node with one core after ${LEARNING_RUNS} runs, and what the next run takes. A busy node also runs ${BUSY_LOOPS} endless loops.`,
    columns: [
      'the command',
      'earlier runs',
      'the node now',
      'estimate',
      'outcome',
      'ratio',
      'target',
    ],
  },
  measure: ({ scale }) => withTestbed(LINKS.lan, (bed) => measure(bed, scale)),
};
