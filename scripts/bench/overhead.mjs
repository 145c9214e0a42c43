// What meshwork costs when there is next to no work: one `true`, and a thousand.
import { readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { LINKS } from './network.mjs';
import { check, inTurns } from './programs.mjs';
import { comparison, scaled } from './report.mjs';
import { meshwork, runThere, withTestbed } from './testbed.mjs';

/** A new daemon looks at its machine and its tools, which would slow the first commands. */
const SETTLING_MS = 10_000;
const STARTS = 15;
const ITEMS = 1000;
const SLOTS = 2;

/**
 * A contender for `inTurns` that runs `true` for each item. `wordsOf` gets the option that asks for
 * a log of the jobs.
 */
function batchOf({ here, path }, count, cwd, wordsOf) {
  const items = Array.from({ length: count }, (_, at) => String(at));
  return {
    run: () => here.run([...wordsOf(['--joblog', path('joblog')]), ':::', ...items], { cwd }),
    verify() {
      const lines = readFileSync(path('joblog'), 'utf8').trim().split('\n').slice(1);
      const passed = lines.filter((line) => line.split('\t')[6] === '0').length;
      check(passed === count, `${passed} of ${count} items ran`);
    },
  };
}

export const mapOf = (bed, count, cwd) =>
  batchOf(bed, count, cwd, (log) => meshwork('map', '--on', 'there', ...log, 'true {}'));

async function measure(bed, scale) {
  const { here, ssh, path } = bed;
  await delay(SETTLING_MS * scale);

  const echo = (words) => ({
    run: () => here.run(words),
    verify: (_, printed) => check(printed === 'ran\n', `\`echo ran\` printed "${printed}"`),
  });
  const starts = [echo(runThere('echo ran')), echo(ssh.fresh('echo ran'))];
  const single = await inTurns({ rounds: scaled(STARTS, scale), warmUps: 2 }, starts);

  const count = scaled(ITEMS, scale, 20);
  const batches = await inTurns({ rounds: 1 }, [
    mapOf(bed, count, path()),
    batchOf(bed, count, path(), (log) => [
      'parallel',
      `-j${SLOTS}`,
      ...log,
      '--quote',
      ...ssh.open('true {}'),
    ]),
  ]);
  return [
    ['one short command', 'a fresh ssh', ...comparison(...single, 0.5)],
    [
      `\`map\` of ${count} × \`true\``,
      'GNU parallel over open ssh',
      ...comparison(...batches, 0.5),
    ],
  ];
}

export const overhead = {
  needs: ['parallel'],
  table: {
    title: 'Overhead',
    about: `On the LAN, without files, with ${SLOTS} slots and mDNS. The median of ${STARTS} commands, and one batch.`,
    columns: ['work', 'beside', 'meshwork', 'the other', 'ratio', 'target'],
  },
  measure: ({ scale }) =>
    withTestbed({ ...LINKS.lan, slots: SLOTS, mdns: true }, (bed) => measure(bed, scale)),
};
