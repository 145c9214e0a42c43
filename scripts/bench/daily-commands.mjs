// The commands that people type between their jobs, each beside what they would use without meshwork.
import { LINKS } from './network.mjs';
import { check, inTurns } from './programs.mjs';
import { git, GIT_ENVIRONMENT, makeRepository, sourceFiles } from './projects.mjs';
import { comparison, scaled } from './report.mjs';
import { meshwork, runThere, settle, withTestbed } from './testbed.mjs';

const FILES = 3000;
const ROUNDS = 3;
const MARK = '// edited';
/** A file that a job has written in place is put back in place, and any other is swapped. */
const EDITS = {
  'written in place': `git ls-files | while read -r file; do echo '${MARK}' >> "$file"; done`,
  replaced: `git ls-files | xargs sed -i '1i ${MARK}'`,
};

/** A contender for `inTurns` that runs these words, and must print something that matches. */
const printing = ({ here }, cwd, words, pattern) => ({
  run: () => here.run(words, { cwd, env: GIT_ENVIRONMENT }),
  verify: (_, printed) =>
    check(pattern.test(printed), `${words.join(' ')} printed: ${printed.slice(0, 500)}`),
});

/** A contender that edits all files, and must show each edit. */
const showingEdits = ({ here }, cwd, edit, words, count) => ({
  prepare: () => here.run(edit, { cwd, env: GIT_ENVIRONMENT }),
  run: () => here.run(words, { cwd, env: GIT_ENVIRONMENT }),
  verify(_, printed) {
    const shown = printed.split(MARK).length - 1;
    check(shown === count, `${words.join(' ')} showed ${shown} of ${count} edits`);
  },
});

/** A contender that must leave the project as it was committed. */
const takingBack = ({ here }, cwd, words) => ({
  // On some disks it takes much longer to delete a file that has reached the disk.
  prepare: () => Promise.all([here.run(['sync', '--file-system', cwd]), settle()]),
  run: () => here.run(words, { cwd, env: GIT_ENVIRONMENT }),
  async verify() {
    const left = await here.run(git('status', '--short'), { cwd, env: GIT_ENVIRONMENT });
    check(left === '', `${words.join(' ')} left changes: ${left.slice(0, 500)}`);
  },
});

async function rowsOfEdit(bed, { ours, theirs, count, rounds }, [how, line]) {
  const [diff, gitDiff, undo, gitCheckout] = await inTurns({ rounds }, [
    showingEdits(bed, ours, runThere(line), meshwork('diff'), count),
    showingEdits(bed, theirs, ['sh', '-c', line], git('diff'), count),
    takingBack(bed, ours, meshwork('undo')),
    takingBack(bed, theirs, git('checkout', '--quiet', '.')),
  ]);
  return [
    [`\`undo\`, files ${how}`, '`git checkout`', ...comparison(undo, gitCheckout)],
    [`\`diff\`, files ${how}`, '`git diff`', ...comparison(diff, gitDiff)],
  ];
}

async function rowsOfQuestions(bed, { ours, rounds }) {
  const { here, ssh } = bed;
  const copy = `there:${ours}.copy/`;
  await here.run(runThere('true'), { cwd: ours });
  await here.run(ssh.rsync('--exclude=/.git', './', copy), { cwd: ours });
  const byRsync = ssh.rsync('--exclude=/.git', '--checksum', '--dry-run', '-i', './', copy);

  const [start, status, explain, checked, rsync] = await inTurns({ rounds, warmUps: 1 }, [
    printing(bed, ours, [process.execPath, '--print', '0'], /0/),
    printing(bed, ours, meshwork('status'), /there/),
    printing(bed, ours, meshwork('explain', '--', 'make'), /there/),
    printing(bed, ours, meshwork('workspaces', 'check'), /there/),
    printing(bed, ours, byRsync, /^$/),
  ]);
  return [
    ['`status`', 'the start of Node.js', ...comparison(status, start)],
    ['`explain`', 'the start of Node.js', ...comparison(explain, start)],
    ['`workspaces check`', '`rsync --checksum --dry-run`', ...comparison(checked, rsync)],
  ];
}

async function measure(bed, scale) {
  const files = sourceFiles(scaled(FILES, scale));
  const setting = {
    ours: await makeRepository(bed.here, bed.path('ours'), files),
    theirs: await makeRepository(bed.here, bed.path('theirs'), files),
    count: files.length,
    rounds: scaled(ROUNDS, scale),
  };
  const rows = await rowsOfQuestions(bed, setting);
  for (const edit of Object.entries(EDITS)) rows.push(...(await rowsOfEdit(bed, setting, edit)));
  return rows;
}

export const dailyCommands = {
  needs: ['git', 'rsync'],
  table: {
    title: 'Commands of daily use',
    about: `In a project of ${FILES} sources, on the LAN. Before \`diff\` and \`undo\`, a job has changed each of them. Medians of ${ROUNDS}.`,
    columns: ['command', 'beside', 'meshwork', 'the other', 'ratio'],
  },
  measure: ({ scale }) => withTestbed(LINKS.lan, (bed) => measure(bed, scale)),
};
