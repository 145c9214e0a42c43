// An edit and a build in a project of 600 files, by meshwork and by ssh with rsync. These are
// contenders for `inTurns`.
import { join } from 'node:path';
import { check } from './programs.mjs';
import { makeRepository, sourceFiles, writeFiles } from './projects.mjs';
import { runThere } from './testbed.mjs';

export const PROJECT_FILES = 600;
export const DAILY_NEEDS = ['cc', 'git', 'make', 'rsync'];

const mainOf = (text) => [
  'main.c',
  `#include <stdio.h>\nint main(void) { return printf("${text}") < 0; }\n`,
];

export const makeProject = (bed, name) =>
  makeRepository(bed.here, bed.path(name), [
    ['.gitignore', 'build\n'],
    ['Makefile', 'build/app: main.c\n\tmkdir -p build && cc -o $@ $<\n'],
    mainOf('unedited'),
    ...sourceFiles(PROJECT_FILES - 3),
  ]);

export const byMeshwork = (bed, cwd, line) => bed.here.run(runThere(line), { cwd });

/** What a careful user of ssh does: send the sources, run the command, and fetch the products. */
export async function bySsh({ here, ssh }, cwd, line, { fetches = true } = {}) {
  const copy = `${cwd}.copy`;
  await here.run(ssh.rsync('--exclude=/.git', '--exclude=/build', './', `there:${copy}/`), { cwd });
  const stdout = await here.run(ssh.open(`cd ${copy} && ${line}`));
  if (fetches) await here.run(ssh.rsync(`there:${copy}/build/`, 'build/'), { cwd });
  return stdout;
}

/** @param by `byMeshwork` or `bySsh` */
export function editAndBuild(bed, root, by, label = 'edit') {
  return {
    prepare: (round) => writeFiles(root, [mainOf(`${label} ${round}`)]),
    run: () => by(bed, root, 'make'),
    async verify(round) {
      const printed = await bed.here.run([join(root, 'build/app')]);
      check(
        printed === `${label} ${round}`,
        `after ${label} ${round}, the program here prints "${printed}"`,
      );
    },
  };
}
