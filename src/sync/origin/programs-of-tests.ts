// Where each machine keeps its own build, tests on a node must neither leave an old program here nor
// pass on an old one there. This finds the cases that are known before the command starts.
import { basename, dirname, join, relative, resolve } from 'node:path';
import type { CargoTest } from '../../commands/index.ts';
import { fileOf } from '../../commands/rules/test-selection.ts';
import { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import { isItemOfBatch, type JobSpec, type SyncSpec } from '../../protocol/jobs/job-spec.ts';
import {
  cliCommand,
  holdsPath,
  type NodeId,
  quoted,
  quoteWord,
  textOfBytes,
} from '../../util/index.ts';
import type { Crate } from '../thread/origin-interface.ts';
import type { JobProject } from './job-project.ts';
import { isLoneNamedJob, type RunnerCall, type Submission } from './unscanned-project.ts';

/** If only a further file names an outdated program, a notice tells of it after the tests. */
const FILES_READ_MAX = 1024;

/** The programs here that the command's tests would build, and so leave outdated on another node. */
export function programsOfCargoTests(
  scanned: JobProject,
  { spec, sync, classified }: Submission,
): string[] {
  const isAccepted = spec.requires.os !== null || sync.outputs.length > 0;
  if (isAccepted || !usesSharedTree(sync) || isItemOfBatch(spec)) return [];

  const programs = (classified.cargoTests ?? []).flatMap((test) =>
    cratesSelectedBy(test, scanned)
      .flatMap((crate) => crate.programs)
      .filter((path) => test.profile === null || basename(dirname(path)) === test.profile),
  );
  return [...new Set(programs)];
}

/** A private tree has no program of earlier commands, and its user expects none here. */
export const usesSharedTree = ({ clean, returns }: SyncSpec): boolean => returns && !clean;

function cratesSelectedBy(test: CargoTest, { project, survey }: JobProject): readonly Crate[] {
  const { crates } = survey;
  if (test.crates === 'all') return crates;
  if (test.crates.length > 0) return crates.filter(({ name = '' }) => test.crates.includes(name));

  const pathOf = (crate: Crate): string => join(project.root, crate.folder);
  const [nearest] = withParents(test.folder).flatMap((folder) =>
    crates.filter((crate) => pathOf(crate) === folder),
  );
  if (nearest === undefined) return [];
  if (!nearest.selectsMembers) return [nearest];
  return crates.filter((crate) => holdsPath(pathOf(nearest), pathOf(crate)));
}

/** Other files among the tests, such as `conftest.py`, may serve each of them. */
const FILE_WITH_OWN_TESTS = /\/test_[^/]*$|[._](?:test|spec)\.\w+$/;

/** For a command whose node the user has named: why each node would test an outdated program. */
export async function refusalsForOldPrograms(
  scanned: JobProject,
  submission: Submission,
): Promise<Map<NodeId, string>> {
  const { spec, sync } = submission;
  const refusals = new Map<NodeId, string>();
  const isAtRisk = scanned.programUse === 'tests' && usesSharedTree(sync);
  if (!isAtRisk || !isLoneNamedJob(spec) || spec.requires.os !== null) return refusals;

  const reader = new SmallFileReader();
  for (const [at, node] of scanned.nodesWithTree.entries()) {
    const outdated = scanned.survey.outdatedPrograms[at] ?? [];
    const why =
      outdated.length === 0 ? null : await whyRefused(scanned, outdated, submission, reader);
    if (why !== null) refusals.set(node, why);
  }
  return refusals;
}

/** Null unless a file of the command's tests names one of these programs. */
async function whyRefused(
  scanned: JobProject,
  outdated: readonly string[],
  { spec, classified: { testRunners = [] } }: Submission,
  reader: SmallFileReader,
): Promise<string | null> {
  const { root } = scanned.project;
  const cwd = join(root, textOfBytes(scanned.folder));
  const paths = scanned.survey.testFiles.map((path) => join(root, path));
  const files = new Set(testRunners.flatMap((call) => filesRunBy(call, paths)));

  for (const file of files.values().take(FILES_READ_MAX)) {
    const text = (await reader.text(file)) ?? '';
    const named = outdated.filter((program) => mentionOf(program).test(text));
    if (named.length === 0) continue;

    const builds = await Promise.all(named.map((one) => buildOf(join(root, one), cwd, reader)));
    const advice = adviceOf([...new Set(builds)], spec);
    return `${relative(cwd, file)} names ${named[0]}, whose build there is outdated. To build it there first, ${advice}`;
  }
  return null;
}

function filesRunBy({ program, words, folder }: RunnerCall, paths: readonly string[]): string[] {
  if (program === 'ctest') return [];
  const files = paths.filter((path) => path.endsWith('.py') === (program === 'pytest'));
  const named = words
    .map((word) => resolve(folder, fileOf(word)))
    .filter((path) => files.some((file) => holdsPath(path, file)));

  return files.filter((file) =>
    (named.length > 0 ? named : [folder]).some(
      (path) =>
        holdsPath(path, file) ||
        (!FILE_WITH_OWN_TESTS.test(file) && holdsPath(dirname(file), path)),
    ),
  );
}

/**
 * Finds `debug/app`, and also `"debug" / "app"` or `'debug', 'app'`. A name alone says too little, so
 * a program at the top of the project counts only behind a slash.
 */
function mentionOf(program: string): RegExp {
  const folder = dirname(program);
  const before = folder === '.' ? '/' : String.raw`\b${RegExp.escape(basename(folder))}["' ]*[/,]`;
  return new RegExp(String.raw`${before}["' ]*${RegExp.escape(basename(program))}(?![\w./-])`);
}

/** The command that builds a program, going by the nearest file of a build tool above it. */
async function buildOf(program: string, cwd: string, reader: SmallFileReader): Promise<string> {
  const fromCwd = (path: string): string => quoteWord(relative(cwd, path) || '.');
  for (const folder of withParents(dirname(program))) {
    const has = (name: string): Promise<boolean> => reader.exists(join(folder, name));
    if (await has('CMakeCache.txt')) return `cmake --build ${fromCwd(folder)}`;

    const build = await buildIn(folder, relative(folder, program), reader);
    if (build !== null) return folder === cwd ? build : `(cd ${fromCwd(folder)} && ${build})`;
    if (await has('.git')) break;
  }
  return 'YOUR_BUILD';
}

/** @param program its path from that folder */
async function buildIn(
  folder: string,
  program: string,
  reader: SmallFileReader,
): Promise<string | null> {
  const profile = /^target\/([\w-]+)\/[^/]+$/.exec(program)?.[1];
  const manifest = await reader.text(join(folder, 'Cargo.toml'));
  if (manifest !== null && profile !== undefined) {
    const members = manifest.includes('[workspace]') ? ' --workspace' : '';
    return `cargo build${members}${profile === 'debug' ? '' : ` --profile ${profile}`}`;
  }

  const makefile = await reader.text(join(folder, 'Makefile'));
  if (makefile === null) return null;
  return `\n${makefile}`.includes(`\n${program}:`) ? `make ${quoteWord(program)}` : 'make';
}

function adviceOf(builds: readonly string[], { command, target, from_mcp }: JobSpec): string {
  const typed = command.kind === 'line' ? command.line : command.argv.map(quoteWord).join(' ');
  const line = [...builds, typed].join(' && ');
  if (from_mcp === true || target.kind !== 'node') return `give it the line \`${line}\``;
  return `run \`${cliCommand(`run --on ${target.node} -- ${quoted(line)}`)}\``;
}
