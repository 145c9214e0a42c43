/**
 * Keeps all code but `src/sync/endpoint/only-copy.ts` from removing or replacing a project's files.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, it } from 'vitest';

/** `user-paths.test.ts` keeps the rest of the daemon away from a project's files. */
const SOURCES = resolve(import.meta.dirname, '../../src');
const IN_THREAD = /^sync\/(?!origin\/|executor\/|rules\/).*\.ts$/;

/** The files that may remove, replace or write to a file, by what they touch. */
const MAY_DESTROY: Record<string, string> = {
  "a project's files, for `Endpoint.place` and `Endpoint.clear`":
    'sync/endpoint/placer sync/endpoint/twin-links sync/endpoint/in-place-writer sync/endpoint/replaced-files sync/endpoint/folder-endpoint sync/files/remover',
  "a project's files, which they only move to a name that is free": 'sync/endpoint/renamer',
  'what is in `.git`, by the rules of git':
    'sync/repository/* sync/git/index-file sync/git/node-entries',
  'whole trees, by the limits of their node': 'sync/trees/tree-registry',
  'the folder of a project whose last tree the registry has removed': 'sync/trees/project-folders',
  'records, contents and staged files in MESHWORK_HOME': `sync/thread/origin-operations sync/files/appended-file sync/files/change-list sync/files/chunk-lists
    sync/shelf/* sync/trees/tree sync/trees/first-copy sync/trees/replaced-dependencies sync/trees/scan-request-file sync/trees/sibling-files sync/round/contents/fetcher sync/endpoint/receipts sync/round/contents/merge-texts sync/round/state/project-store sync/round/shelving/conflict-copies`,
  'a file of their own, to learn about the disk': 'sync/scan/disk-facts',
  'a file that their caller names, who is checked in turn':
    'sync/files/sparse-files sync/files/file-content',
};
const DESTROYS = new RegExp(
  String.raw`import \{[^}]*\b((rm|unlink|rename|f?truncate|cp|copyFile|(write|append)File|writev?)(Sync)?|createWriteStream|` +
    String.raw`replaceFile|writeJsonFile(Async)?|Remover|writeWhole|write(File)?WithHoles|copyWithHoles)\b[^}]*\} from|O_TRUNC|` +
    String.raw`import (\* as )?\w+ from 'node:fs`,
);
/** `Map.clear` has no argument, and `Placer.place` is reached only through a side. */
const CALLS_A_SIDE =
  /(?<!placer)\.(clear\([^)]|place\()|op: '(place|clear)'|new (Placer|InPlaceWriter)\(/;
const MAY_CALL: Record<string, string> = {
  'the one function': 'sync/endpoint/only-copy',
  'what carries out its calls':
    'sync/round/tree-client sync/trees/tree-server sync/endpoint/folder-endpoint sync/endpoint/placer',
};

const filesWith = (pattern: RegExp, allowed: Record<string, string>): string[] => {
  const names = Object.values(allowed).flatMap((list) => list.split(/\s+/));
  return readdirSync(SOURCES, { recursive: true, encoding: 'utf8' })
    .filter(
      (file) => IN_THREAD.test(file) && pattern.test(readFileSync(join(SOURCES, file), 'utf8')),
    )
    .filter(
      (file) => !names.some((name) => new RegExp(`^${name.replace('*', '.*')}\\.ts$`).test(file)),
    );
};

it('in the sync thread, only the listed files remove, replace or write to a file', () => {
  expect(filesWith(DESTROYS, {})).toContain('sync/endpoint/placer.ts');
  expect(filesWith(DESTROYS, MAY_DESTROY)).toEqual([]);
});

it('in the sync thread, only only-copy.ts asks an endpoint to change its files', () => {
  expect(filesWith(CALLS_A_SIDE, {})).toContain('sync/endpoint/only-copy.ts');
  expect(filesWith(CALLS_A_SIDE, MAY_CALL)).toEqual([]);
});
