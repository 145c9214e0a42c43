// Cargo builds a crate's programs for its integration tests, since those may start them. So a user
// counts on a current `target/debug/app` after `cargo test`.
import { childPath, folderOf, nameOf } from '../../protocol/sync/tree-path.ts';
import { itemsBefore } from '../../util/index.ts';
import type { ProgramsOfTests, ProjectFiles, Selection, TestedPackage } from '../forms/builds.ts';

const RUNS_TESTS = /^(?:\+\S+ )?(?:t|test|nextest (?:r|run))(?: |$)/;
const SELECTS_OTHER_TARGETS = / --(?:lib|doc|bins?|examples?)[ =]/;
const SELECTS_INTEGRATION_TESTS = / --(?:tests?|bench(?:es)?|all-targets)[ =]/;
const CRATE_OPTION = / (?:-p ?|--package[ =])(\S+)/g;

/** The first group is the folder of the crate. */
const INTEGRATION_TEST = /^(?:(.*)\/)?tests\/[^/]+(?:\/main)?\.rs$/;
const SOURCE_OF_PROGRAM = /^(?:(.*)\/)?src\/bin\/([^/]+)(?:\/main)?\.rs$/;
/** Each captures the target folder of a program: it lies in a profile, perhaps below a platform. */
const PROGRAM = [/^(.+)\/[\w-]+\/[\w-]+$/s, /^(.+)\/\w+-[\w.-]+\/[\w-]+\/[\w-]+$/s];

const isManifest = (path: string): boolean => nameOf(path) === 'Cargo.toml';

export const programsOfTests: ProgramsOfTests = {
  selectedBy,
  isLayoutFile: (path) =>
    isManifest(path) || INTEGRATION_TEST.test(path) || SOURCE_OF_PROGRAM.test(path),
  packagesIn: cratesIn,
  builtBy: 'cargo build',
};

function selectedBy(operands: readonly string[], words: readonly string[]): Selection | null {
  if (!RUNS_TESTS.test(operands.join(' '))) return null;

  const options = ` ${itemsBefore(words, (word) => word === '--').join(' ')} `;
  if (SELECTS_OTHER_TARGETS.test(options) && !SELECTS_INTEGRATION_TESTS.test(options)) return null;
  return { packages: cratesOf(options), profile: profileOf(options) };
}

function cratesOf(options: string): Selection['packages'] {
  const names = [...options.matchAll(CRATE_OPTION)].map(([, name = '']) => name);
  // A glob, a version or a variable may stand for any crate.
  const arePlain = names.every((name) => /^[\w-]+$/.test(name));
  return arePlain && !/ --(?:workspace|all) /.test(options) ? names : 'all';
}

function profileOf(options: string): string | null {
  if (/ --(?:cargo-)?profile[ =]/.test(options)) return null;
  return / (?:-r|--release) /.test(options) ? 'release' : 'debug';
}

/** Empty unless Cargo has built a program here. */
function cratesIn(paths: readonly string[], files: ProjectFiles): TestedPackage[] {
  const manifests = paths.filter(isManifest);
  const programs = manifests.length === 0 ? [] : programsIn(files);
  if (programs.length === 0) return [];

  const tested = new Set(paths.flatMap((path) => matchOf(INTEGRATION_TEST, path)?.folder ?? []));
  const sources = paths.flatMap((path) => matchOf(SOURCE_OF_PROGRAM, path) ?? []);
  return manifests.map((path) => {
    const folder = folderOf(path);
    const manifest = files.textOf(path);
    const [name] = namesIn(manifest, '[package]');
    const hasTests = tested.has(folder) || manifest.includes('[[test]]');
    const ownNames = [
      ...(files.has(childPath(folder, 'src/main.rs')) ? [name] : []),
      ...namesIn(manifest, '[[bin]]'),
      ...sources.filter((source) => source.folder === folder).map((source) => source.name),
    ];
    return {
      folder,
      name,
      selectsMembers: name === undefined || /^\s*default-members\b/m.test(manifest),
      programs: programs.filter((one) => hasTests && ownNames.includes(nameOf(one))),
    };
  });
}

const programsIn = ({ executableProducts, has }: ProjectFiles): string[] =>
  executableProducts().filter((path) =>
    PROGRAM.flatMap((pattern) => pattern.exec(path)?.[1] ?? []).some((target) =>
      has(`${target}/.rustc_info.json`),
    ),
  );

function matchOf(pattern: RegExp, path: string): { folder: string; name?: string } | null {
  const match = pattern.exec(path);
  return match && { folder: match[1] ?? '', name: match[2] ?? '' };
}

const namesIn = (manifest: string, heading: string): string[] =>
  manifest
    .split(/^[ \t]*(?=\[)/m)
    .filter((table) => table.startsWith(heading))
    .flatMap((table) => /^[ \t]*name[ \t]*=[ \t]*["']([^"']+)/m.exec(table)?.[1] ?? []);
