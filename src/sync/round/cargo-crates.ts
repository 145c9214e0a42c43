// Finds the programs here that Cargo builds on its way to a crate's integration tests. It goes by the
// scan, so a program that `[ship] exclude` names does not count.
import { type Entries, type Entry, isProductEntry } from '../../protocol/sync/file-entry.ts';
import { childPath, folderOf, nameOf } from '../../protocol/sync/tree-path.ts';
import { textOfBytes } from '../../util/index.ts';
import { readByteText } from '../files/byte-files.ts';
import { pathSearch } from '../rules/related-maps.ts';
import { isExecutable } from '../rules/round/named-builds.ts';
import { foldersAbove } from '../rules/round/path-states.ts';
import type { Crate } from '../thread/origin-interface.ts';

/** The first group is the folder of the crate. */
const INTEGRATION_TEST = /^(?:(.*)\/)?tests\/[^/]+(?:\/main)?\.rs$/;
const SOURCE_OF_PROGRAM = /^(?:(.*)\/)?src\/bin\/([^/]+)(?:\/main)?\.rs$/;
/** A path from Cargo's target folder: a profile and a name, perhaps below a platform. */
const PROGRAM = /^(?:\/\w+-[\w.-]+)?\/[\w-]+\/[\w-]+$/;

const cargoFilesIn = pathSearch<Entry>(
  (entry, path) =>
    !isProductEntry(entry) &&
    (nameOf(path) === 'Cargo.toml' || INTEGRATION_TEST.test(path) || SOURCE_OF_PROGRAM.test(path)),
);
const executablesIn = pathSearch<Entry>((entry) => isProductEntry(entry) && isExecutable(entry));

/**
 * Empty unless Cargo has built a program here.
 * @param root the project's path, as bytes
 */
export function cratesIn(root: string, entries: Entries): Crate[] {
  const files = cargoFilesIn(entries);
  const manifests = files.filter((path) => nameOf(path) === 'Cargo.toml');
  const programs = manifests.length === 0 ? [] : programsOfCargoIn(entries);
  if (programs.length === 0) return [];

  const tested = new Set(files.flatMap((path) => matchOf(INTEGRATION_TEST, path)?.folder ?? []));
  const sources = files.flatMap((path) => matchOf(SOURCE_OF_PROGRAM, path) ?? []);
  return manifests.map((path) => {
    const folder = folderOf(path);
    const manifest = readByteText(`${root}/${path}`) ?? '';
    const [name] = namesIn(manifest, '[package]');
    const hasTests = tested.has(folder) || manifest.includes('[[test]]');
    const ownNames = [
      ...(entries.has(childPath(folder, 'src/main.rs')) ? [name] : []),
      ...namesIn(manifest, '[[bin]]'),
      ...sources.filter((source) => source.folder === folder).map((source) => source.name),
    ];
    return {
      folder: textOfBytes(folder),
      name,
      selectsMembers: name === undefined || /^\s*default-members\b/m.test(manifest),
      programs: programs
        .filter((one) => hasTests && ownNames.includes(nameOf(one)))
        .map(textOfBytes),
    };
  });
}

function programsOfCargoIn(entries: Entries): string[] {
  return executablesIn(entries).filter((path) =>
    foldersAbove(path).some(
      (target) =>
        PROGRAM.test(path.slice(target.length)) && entries.has(`${target}/.rustc_info.json`),
    ),
  );
}

function matchOf(pattern: RegExp, path: string): { folder: string; name?: string } | null {
  const match = pattern.exec(path);
  return match && { folder: match[1] ?? '', name: match[2] ?? '' };
}

const namesIn = (manifest: string, heading: string): string[] =>
  manifest
    .split(/^[ \t]*(?=\[)/m)
    .filter((table) => table.startsWith(heading))
    .flatMap((table) => /^[ \t]*name[ \t]*=[ \t]*["']([^"']+)/m.exec(table)?.[1] ?? []);
