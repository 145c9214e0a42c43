/** Keeps all code but `src/adapters/workspace/side/only-copy.ts` from removing or replacing a project's files. */
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, it } from 'vitest';

/** `user-paths.test.ts` keeps the rest of the daemon away from a project's files. */
const WORKSPACE = resolve(import.meta.dirname, '../../src/adapters/workspace');

/** The files that may remove, replace or write to a file, by what they touch. */
const MAY_DESTROY: Record<string, string> = {
  "a project's files, for `Side.place` and `Side.clear`":
    'side/placer side/rewriter side/displaced side/folder-side files/tree-folders',
  "a project's files, which they only move to a name that is free": 'side/renamer old-origins/placing',
  'what is in `.git`, by the rules of git': 'repository/* git/index-file git/node-entries',
  'whole trees, by the limits of their node': 'trees/trees',
  'mirrors, which are copies of trees on older nodes': 'old-executors/*',
  'records, contents and staged files in MESHWORK_HOME': `origin-operations executor-operations files/stored-map
    look/hash-memory shelf/* trees/tree rounds/fetcher side/receipts rounds/texts rounds/project-store rounds/shelving
    trees/round-count old-origins/arrival old-origins/pack-writer old-origins/ledger old-origins/earlier-records`,
  'a file of their own, to learn about the disk': 'files/disk-clock look/disk-facts',
  'a file that their caller names, who is checked in turn': 'files/holes files/file-content',
};
const DESTROYS = new RegExp(
  String.raw`import \{[^}]*\b((rm|unlink|rename|f?truncate|cp|copyFile|(write|append)File|writev?)(Sync)?|createWriteStream|` +
    String.raw`replaceFile|Remover|writeWhole|write(File)?WithHoles|copyWithHoles)\b[^}]*\} from|O_TRUNC|` +
    String.raw`import (\* as )?\w+ from 'node:fs`,
);
/** `Map.clear` has no argument, and `Placer.place` is reached only through a side. */
const CALLS_A_SIDE = /(?<!placer)\.(clear\([^)]|place\()|op: '(place|clear)'|new (Placer|Rewriter)\(/;
const MAY_CALL: Record<string, string> = {
  'the one function': 'side/only-copy',
  'what carries out its calls': 'rounds/tree-client trees/served-tree side/folder-side side/placer',
  'its own method of that name': 'old-origins/fill',
};

const filesWith = (pattern: RegExp, allowed: Record<string, string>): string[] => {
  const names = Object.values(allowed).flatMap((list) => list.split(/\s+/));
  return readdirSync(WORKSPACE, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts') && pattern.test(readFileSync(join(WORKSPACE, file), 'utf8')))
    .filter((file) => !names.some((name) => new RegExp(`^${name.replace('*', '.*')}\\.ts$`).test(file)));
};

it('lets only the listed files remove, replace or write to a file', () => {
  expect(filesWith(DESTROYS, {})).toContain('side/placer.ts');
  expect(filesWith(DESTROYS, MAY_DESTROY)).toEqual([]);
});

it('lets only `placeOn` and `clearOn` ask a side to change its files', () => {
  expect(filesWith(CALLS_A_SIDE, {})).toContain('side/only-copy.ts');
  expect(filesWith(CALLS_A_SIDE, MAY_CALL)).toEqual([]);
});
