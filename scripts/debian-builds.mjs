// Builds ten libraries of Debian 12 with three compilers, each once plainly and once by `run --split`
// on two nodes, and compares all objects and dependency files byte for byte. It prints a table, and
// ends with 0 only if all are the same.
//
//   node scripts/debian-builds.mjs FOLDER [PACKAGE…]
//
// Build meshwork first. FOLDER has the packages below, as `apt-get source` unpacks them.
import { hash } from 'node:crypto';
import { cpSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { CLI_PATH, leaveCleanly, LoopbackMesh, runProgram } from './loopback-mesh.mjs';

const COMMAND_TIMEOUT_MS = 600_000;
/** With one slot here and many jobs, most files have to go to the other node. */
const SLOTS = { here: 1, there: 4 };
const JOBS = '-j12';
const COMPARED_FILE = /\.(?:o|d|Plo)$/;

const COMPILERS = [
  { CC: 'gcc', CXX: 'g++' },
  { CC: 'clang-14', CXX: 'clang++-14' },
  { CC: 'clang-19', CXX: 'clang++-19' },
];

const withMake = (words) => ({
  tool: 'make',
  configure: 'true',
  build: `make ${JOBS} CC=$CC CXX=$CXX ${words}`,
  clean: 'rm -f *.o',
});

const withAutotools = (folder, options) => ({
  tool: 'autotools, libtool',
  configure: `mkdir out && cd out && ../configure --disable-static --disable-maintainer-mode ${options}`,
  build: `make ${JOBS} -C out/${folder}`,
  clean: `make -C out/${folder} mostlyclean`,
});

const withCmake = (generator, target) => ({
  tool: `CMake, ${generator === 'Ninja' ? 'Ninja' : 'make'}`,
  configure: `cmake -B out -G '${generator}' -DCMAKE_BUILD_TYPE=RelWithDebInfo -DCMAKE_C_COMPILER_LAUNCHER=env -DCMAKE_CXX_COMPILER_LAUNCHER=env -DJANSSON_BUILD_DOCS=OFF`,
  build: `cmake --build out ${JOBS} --target ${target}`,
  clean: "find out -name '*.o' -delete -or -name '*.o.d' -delete",
});

const withMeson = (target) => ({
  tool: 'Meson',
  configure: 'meson setup out --buildtype=debugoptimized -Dtests=disabled -Ddoc=disabled',
  build: `ninja ${JOBS} -C out ${target}`,
  clean: "find out -name '*.o' -delete",
});

const PROJECTS = {
  bzip2: withMake('libbz2.a'),
  // clang 19 refuses hiredis without this option.
  hiredis: withMake('CFLAGS=-Wno-incompatible-pointer-types static'),
  tinyxml: withMake('DEBUG=YES tinyxml.o tinyxmlparser.o tinyxmlerror.o tinystr.o'),
  popt: withAutotools('src', '--disable-nls'),
  fribidi: withAutotools('lib', '--disable-debug'),
  zlib: { ...withMake('libz.a'), configure: "CFLAGS='-g -O2' ./configure --static" },
  libyaml: withCmake('Unix Makefiles', 'yaml'),
  jansson: withCmake('Ninja', 'jansson'),
  'double-conversion': withCmake('Ninja', 'double-conversion'),
  libsrtp2: withMeson('libsrtp2.a'),
};

async function outputOf(program, args, place) {
  const ran = await runProgram(program, args, { ...place, timeout: COMMAND_TIMEOUT_MS });
  if (ran.code !== 0) throw new Error(`${args.at(-1)} has failed:\n${ran.stdout}${ran.stderr}`);
  return ran.stdout;
}

const runPlainly = (line, place) => outputOf('sh', ['-c', line], place);

async function runSpread(line, place) {
  const words = [CLI_PATH, 'run', '--split', '--json', '--', line];
  return JSON.parse(await outputOf(process.execPath, words, place));
}

function sumsBelow(folder) {
  const paths = readdirSync(folder, { recursive: true }).filter((path) => COMPARED_FILE.test(path));
  return new Map(paths.map((path) => [path, hash('sha256', readFileSync(join(folder, path)))]));
}

/** Both builds run in the same folder, since objects hold its path. */
async function compareBuilds({ configure, build, clean }, place) {
  await runPlainly(configure, place);
  await runPlainly(build, place);
  const plain = sumsBelow(place.cwd);

  await runPlainly(clean, place);
  const { compiled = [], notices } = await runSpread(build, place);
  const spread = sumsBelow(place.cwd);

  const paths = new Set([...plain.keys(), ...spread.keys()]);
  return {
    fileCount: compiled.reduce((sum, { files }) => sum + files, 0),
    spreadCount: compiled.find(({ node }) => node === 'there')?.files ?? 0,
    differing: [...paths].filter((path) => plain.get(path) !== spread.get(path)),
    notices,
  };
}

async function compareWithEachCompiler(mesh, source, project) {
  const results = [];
  for (const compiler of COMPILERS) {
    const cwd = join(mesh.folder, 'project');
    cpSync(source, cwd, { recursive: true, preserveTimestamps: true, verbatimSymlinks: true });
    const env = { ...mesh.environmentOf('here'), ...compiler };
    results.push(await compareBuilds(project, { cwd, env }));
    rmSync(cwd, { recursive: true });
  }
  return results;
}

function cellOf({ spreadCount, differing, notices }) {
  const verdict = differing.length === 0 ? 'same' : `**differs**: ${differing.join(', ')}`;
  return [`${spreadCount} spread, ${verdict}`, ...notices].join('; ');
}

function printRow(cells) {
  console.log(`| ${cells.join(' | ')} |`);
}

async function startNodes(mesh) {
  for (const [name, slots] of Object.entries(SLOTS))
    await mesh.start(name, { environment: { MESHWORK_SLOTS: String(slots) } });
  await mesh.pair('here', 'there');
  await mesh.linked();
}

function sourceOf(name, folder) {
  const unpacked = readdirSync(folder).find((entry) => entry.startsWith(`${name}-`));
  if (!(name in PROJECTS) || unpacked === undefined)
    throw new Error(`run \`apt-get source ${Object.keys(PROJECTS).join(' ')}\` in ${folder}`);
  return { name, version: unpacked.slice(name.length + 1), path: join(folder, unpacked) };
}

const [folder = '.', ...chosen] = process.argv.slice(2);
const names = chosen.length > 0 ? chosen : Object.keys(PROJECTS);
const sources = names.map((name) => sourceOf(name, folder));

const mesh = new LoopbackMesh('mw-debian-');
leaveCleanly(() => mesh.remove());
try {
  await startNodes(mesh);
  const heads = ['project', 'version', 'built by', 'files', ...COMPILERS.map(({ CC }) => CC)];
  printRow(heads);
  printRow(heads.map(() => '---'));

  for (const { name, version, path } of sources) {
    const results = await compareWithEachCompiler(mesh, path, PROJECTS[name]);
    printRow([name, version, PROJECTS[name].tool, results[0].fileCount, ...results.map(cellOf)]);
    if (results.some(({ differing }) => differing.length > 0)) process.exitCode = 1;
  }
} finally {
  for (const problem of await mesh.remove()) console.error(problem);
}
