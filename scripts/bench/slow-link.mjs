// A batch in a project that the other node has never seen, behind a link so slow that the first
// copy takes far longer than the batch.
import { randomBytes } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { check } from './programs.mjs';
import { comparison, scaled } from './report.mjs';
import { meshwork, withTestbed } from './testbed.mjs';

const LINK = { name: 'slow', roundTripMs: 8, mbits: 5 };
const FILES = 40;
const FILE_BYTES = 1_500_000;
const SLOTS = 2;
/** The highest ratio to the same batch on this machine alone. */
const TARGET = 1.2;

/** @returns the names of its files, which nothing compresses */
async function makeProject({ here }, root, count) {
  mkdirSync(root);
  await here.run(['git', 'init', '-q'], { cwd: root });
  writeFileSync(join(root, 'work'), '#!/bin/sh\nsleep 1\nls "$1"\n', { mode: 0o755 });
  const names = Array.from({ length: count }, (_, index) => `${index}.bin`);
  for (const name of names) writeFileSync(join(root, name), randomBytes(FILE_BYTES));
  return names;
}

async function timeBatch({ here }, cwd, names, flags) {
  const input = `${names.join('\n')}\n`;
  const began = performance.now();
  const stdout = await here.run(meshwork('map', ...flags, './work {}'), { cwd, input });
  check(stdout === input, `the batch has printed ${stdout}`);
  return performance.now() - began;
}

export const slowLink = {
  needs: ['git'],
  table: {
    title: 'A batch on a slow link',
    about:
      `\`map\` over ${FILES} files of ${(FILES * FILE_BYTES) / 1e6} MB in all, which the other node lacks. ` +
      `Each item sleeps for 1 s, and each node has ${SLOTS} slots.`,
    columns: ['link', 'meshwork', 'with `--local`', 'ratio', 'target'],
  },
  measure: ({ scale }) =>
    withTestbed({ ...LINK, slots: SLOTS }, async (bed) => {
      const root = bed.path('project');
      const names = await makeProject(bed, root, scaled(FILES, scale));
      const inMesh = await timeBatch(bed, root, names, []);
      const alone = await timeBatch(bed, root, names, ['--local']);
      return [[`${LINK.mbits} Mbit/s`, ...comparison(inMesh, alone, TARGET)]];
    }),
};
