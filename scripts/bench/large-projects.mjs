// Many files, a large file and a long history, each beside rsync on the LAN.
import { randomBytes } from 'node:crypto';
import { appendFileSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { byMeshwork } from './daily-work.mjs';
import { LINKS } from './network.mjs';
import { check, inTurns } from './programs.mjs';
import { git, GIT_ENVIRONMENT, pathOf, sourceFiles, sourceText, writeFiles } from './projects.mjs';
import { comparison, MIB, scaled } from './report.mjs';
import { withTestbed } from './testbed.mjs';
import { pause } from './turns.mjs';

const LARGE_TABLE = {
  title: 'Large projects',
  about: 'On the LAN, until the command has ended. Medians of 3, and one run of the insert.',
  columns: ['work', 'beside', 'meshwork', 'the other', 'ratio'],
};
const ROUNDS = 3;
const PAUSE_MS = 130_000;
const NO_GIT = ['.meshwork.toml', ''];

/**
 * Times a short command by meshwork, beside rsync alone. That command, `proof`, must print the same
 * there as here. So must `line`, which checks the whole tree after the last round and is not timed.
 */
async function besideRsync(bed, turns, { rootOf, prepare, proof, line }) {
  const { here, ssh } = bed;
  const expect = async (round, command, printed) => {
    const expected = await here.run(['sh', '-c', command], { cwd: rootOf(round) });
    check(printed === expected, `\`${command}\` prints ${expected} here, but ${printed} there`);
  };
  return inTurns(turns, [
    {
      prepare,
      run: (round) => byMeshwork(bed, rootOf(round), proof),
      async verify(round, printed) {
        await expect(round, proof, printed);
        const isLast = round === (turns.warmUps ?? 0) + turns.rounds - 1;
        if (isLast) await expect(round, line, await byMeshwork(bed, rootOf(round), line));
      },
    },
    {
      run: (round) => here.run(ssh.rsync(`${rootOf(round)}/`, `there:${rootOf(round)}.copy/`)),
      verify: async (round) =>
        expect(round, proof, await here.run(ssh.open(`cd ${rootOf(round)}.copy && ${proof}`))),
    },
  ]);
}

const partOf = (measure) => ({
  needs: ['git', 'rsync'],
  table: LARGE_TABLE,
  measure: ({ scale }) => withTestbed(LINKS.lan, async (bed) => [await measure(bed, scale)]),
});

export const firstSync = partOf(async (bed, scale) => {
  const count = scaled(50_000, scale);
  const rootOf = (round) => bed.path(`project-${round}`);
  const times = await besideRsync(
    bed,
    { rounds: scaled(ROUNDS, scale) },
    {
      rootOf,
      prepare: (round) => writeFiles(rootOf(round), [NO_GIT, ...sourceFiles(count)]),
      proof: `cat ${pathOf(count - 1)}`,
      line: "find . -name '*.c' | LC_ALL=C sort | xargs cat | cksum",
    },
  );
  return [`first sync of ${count} files`, 'rsync', ...comparison(...times)];
});

export const insert = partOf(async (bed, scale) => {
  const mib = scaled(1024, scale, 16);
  const root = writeFiles(bed.path('project'), [NO_GIT]);
  const path = join(root, 'image.bin');
  for (let written = 0; written < mib; written++) appendFileSync(path, randomBytes(MIB));
  // The first round sends the whole file, and is not counted.
  const prepare = (round) => {
    if (round === 0) return;
    const bytes = readFileSync(path);
    rmSync(path);
    for (const part of [bytes.subarray(0, (mib * MIB) / 2), 'x', bytes.subarray((mib * MIB) / 2)])
      appendFileSync(path, part);
  };
  const proof = `wc -c < image.bin && tail -c +${(mib * MIB) / 2 - 1000} image.bin | head -c 2000 | cksum`;
  const turns = { rounds: 1, warmUps: 1 };
  const times = await besideRsync(bed, turns, {
    rootOf: () => root,
    prepare,
    proof,
    line: 'cksum image.bin',
  });
  return [`one byte inserted into ${mib} MiB`, 'rsync', ...comparison(...times)];
});

/**
 * The input of `git fast-import`: a commit with all files, and then commits that change one each.
 */
function historyOf(files, commits) {
  const data = (text) => `data ${text.length}\n${text}\n`;
  const commit = (at, changes) =>
    `commit refs/heads/main\ncommitter bench <bench@example.org> ${1_700_000_000 + at} +0000\n${data(`Commit ${at}`)}` +
    changes.map(([path, text]) => `M 644 inline ${path}\n${data(text)}`).join('');
  const changesOf = (at) => (at === 0 ? sourceFiles(files) : [[pathOf(at % files), sourceText()]]);
  return Array.from({ length: commits }, (_, at) => commit(at, changesOf(at))).join('');
}

export const unchanged = partOf(async (bed, scale) => {
  const files = scaled(75_000, scale);
  const commits = scaled(20_000, scale);
  const root = bed.path('project');
  const options = { cwd: root, env: GIT_ENVIRONMENT };
  await bed.programs.run(git('init', '-q', '-b', 'main', root), { env: GIT_ENVIRONMENT });
  await bed.programs.run(git('fast-import', '--quiet'), {
    ...options,
    input: historyOf(files, commits),
  });
  await bed.programs.run(git('reset', '-q', '--hard'), options);
  const line = "git rev-parse HEAD && find . -name '*.c' | wc -l";
  const turns = { rounds: ROUNDS, warmUps: 2 };
  const prepare = (round) => (round < turns.warmUps ? undefined : pause(PAUSE_MS * scale));
  const times = await besideRsync(bed, turns, { rootOf: () => root, prepare, proof: 'true', line });
  return [
    `\`true\` in an unchanged project of ${files} files with ${commits} commits, after 130 s`,
    'rsync',
    ...comparison(...times),
  ];
});
