// A web application of the usual size, while builds write thousands of files into it and into the
// project beside it.
import { checkDependenciesArrived, editAndRun, timeFirstIn } from './checkout.mjs';
import { daemonPids, memoryMib } from './daemon-costs.mjs';
import { byMeshwork } from './daily-work.mjs';
import { LINKS } from './network.mjs';
import { inTurns } from './programs.mjs';
import { makeRepository, sourceFiles, sourceText, writeFiles } from './projects.mjs';
import { comparison, mebibytes, median, scaled, verdict } from './report.mjs';
import { withTestbed } from './testbed.mjs';

const SOURCES = 6000;
const DEPENDENCY_FILES = 60_000;
const BUILT_FILES = 5000;
/** In the `node_modules` of this checkout, a folder has about this many files. */
const FILES_PER_FOLDER = 8;
const FOLDERS_PER_PACKAGE = 6;
/** A file of a package has up to this many texts of 1 kB. Most have few. */
const TEXTS_PER_FILE_MAX = 16;
const ROUNDS = 3;
const ROUNDS_IN_A_LOOP = 5;
const WARM_UPS = 2;
/** The highest ratios to ssh and rsync. */
const TARGETS = { loop: 0.26, otherBuild: 0.35, ownBuild: 1, first: 0.9 };
const LOADED_MIB_MAX = 300;

const BUILD_SCRIPT = `const { mkdirSync, rmSync, writeFileSync } = require('node:fs');
const text = require('node:crypto').randomBytes(1000).toString('hex');
rmSync('dist', { recursive: true, force: true });
for (let at = 0; at < Number(process.argv[2]); at++) {
  mkdirSync('dist/' + (at % 100), { recursive: true });
  writeFileSync('dist/' + (at % 100) + '/' + at + '.js', at + text);
}
`;

export function* dependencyFiles(count) {
  const texts = Array.from({ length: 1000 }, sourceText);
  for (let index = 0; index < count; index++) {
    const folder = Math.floor(index / FILES_PER_FOLDER);
    const name = `package-${Math.floor(folder / FOLDERS_PER_PACKAGE)}`;
    const from = index % (texts.length - TEXTS_PER_FILE_MAX);
    const textCount = Math.ceil(TEXTS_PER_FILE_MAX / (1 + (index % TEXTS_PER_FILE_MAX)));
    const text = `// ${index}\n${texts.slice(from, from + textCount).join('')}`;
    yield [`node_modules/${name}/lib-${folder}/file-${index}.js`, text];
  }
}

export async function makeApplication(bed, name, scale) {
  const root = await makeRepository(bed.here, bed.path(name), [
    ['.gitignore', 'node_modules\ndist\n'],
    ['README.md', ''],
    ['package.json', '{}\n'],
    ['package-lock.json', '{ "lockfileVersion": 3, "packages": {} }\n'],
    ['build.cjs', BUILD_SCRIPT],
    ...sourceFiles(scaled(SOURCES, scale)),
  ]);
  return writeFiles(root, dependencyFiles(scaled(DEPENDENCY_FILES, scale)));
}

/** The two contenders, with a step before each round that is not timed. */
function after(step, [ours, theirs]) {
  const prepare = async (round) => {
    await step();
    await ours.prepare(round);
  };
  return [{ ...ours, prepare }, theirs];
}

const timeLoop = (bed, root, scale) =>
  inTurns(
    { rounds: scaled(ROUNDS_IN_A_LOOP, scale), warmUps: WARM_UPS },
    editAndRun(bed, () => root),
  );

async function measureOnLinux(bed, scale) {
  const rounds = scaled(ROUNDS, scale);
  const root = await makeApplication(bed, 'application', scale);
  const firstTimes = [await timeFirstIn(bed, [root])];

  const contenders = editAndRun(bed, () => root);
  const loop = await timeLoop(bed, root, scale);

  const build = `node build.cjs ${scaled(BUILT_FILES, scale)}`;
  const other = await makeApplication(bed, 'other', scale / 100);
  const buildOther = () => byMeshwork(bed, other, build);
  const otherBuild = await inTurns({ rounds }, after(buildOther, contenders));

  // To replace a file costs far more once it is on the disk, as that of an earlier build mostly is.
  const buildHere = () => bed.here.run(['sh', '-c', `${build} && sync`], { cwd: root });
  const ownBuild = await inTurns({ rounds, warmUps: 1 }, after(buildHere, contenders));

  const mib = Math.max(...(await daemonPids(bed.mesh)).map(memoryMib));

  // The other first commands come last, since their projects stay in memory for a while.
  while (firstTimes.length < rounds) {
    const further = await makeApplication(bed, `application-${firstTimes.length}`, scale);
    firstTimes.push(await timeFirstIn(bed, [further]));
  }
  const first = [0, 1].map((contender) => median(firstTimes.map((times) => times[contender])));
  return { loop, otherBuild, ownBuild, first, mib };
}

async function measure({ scale }) {
  const linux = await withTestbed(LINKS.lan, (bed) => measureOnLinux(bed, scale));
  const loopOnMacs = await withTestbed({ ...LINKS.lan, isMac: true }, async (bed) => {
    const root = await makeApplication(bed, 'application', scale);
    const times = await timeLoop(bed, root, scale);
    await checkDependenciesArrived(bed, root);
    return times;
  });

  const built = `${scaled(BUILT_FILES, scale)} files`;
  const rowOf = (work, name) => [work, ...comparison(...linux[name], TARGETS[name])];
  const memory = verdict(`< ${LOADED_MIB_MAX} MiB`, linux.mib < LOADED_MIB_MAX);
  return [
    rowOf('an edit and a command', 'loop'),
    rowOf(`the same, after another project has built ${built}`, 'otherBuild'),
    rowOf(`the same, after this project has built its ${built} anew`, 'ownBuild'),
    rowOf('the first command', 'first'),
    ['an edit and a command on imitated Macs', ...comparison(...loopOnMacs)],
    ['memory of a daemon and its runner (PSS)', mebibytes(linux.mib), '', '', memory],
  ];
}

export const usualProject = {
  needs: ['git', 'perl', 'rsync'],
  table: {
    title: 'A project of the usual size',
    about:
      `${SOURCES} sources and ${DEPENDENCY_FILES} files in node_modules, on the LAN. Beside it: rsync, ssh and rsync back, ` +
      `over an open connection. Medians of ${ROUNDS_IN_A_LOOP} in the loop and of ${ROUNDS} elsewhere.`,
    columns: ['work', 'meshwork', 'ssh and rsync', 'ratio', 'target'],
  },
  measure,
};
