// What meshwork has put outside of MESHWORK_HOME, and how each piece is removed.
import { existsSync, realpathSync, rmSync } from 'node:fs';
import { homedir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { execa } from 'execa';
import { managerOf, ok, PNPM, quoteWord } from '../../util/index.ts';
import { ifThere, textIn, UNREADABLE } from '../../platform/files/if-there.ts';
import { namesBesidePackage } from '../../client/program-folder.ts';
import { FILES_BY_HAND } from '../../agents/setup/by-hand.ts';
import { backupOf, fileChange, type Entry } from '../../agents/setup/settings-file.ts';
import { agentClients } from '../../agents/setup/setup.ts';

export interface Trace {
  readonly what: string;
  /** May give a text, or a promise of one, that tells the user what was done. */
  readonly remove: () => unknown;
}

const textOf = (file: string): string => textIn(file, UNREADABLE) ?? '';
const removeAll = (path: string): void => rmSync(path, { recursive: true, force: true });

/** The line of `meshwork add --link-key` in ~/.ssh/authorized_keys. */
const LINK_KEY = /^restrict,command="~\/\.local\/bin\/meshwork link" .*\n?/gm;

/**
 * Our entries in the settings of coding agents and of ssh.
 * @throws MeshError `bad_config` if a file is malformed
 */
export async function settingsTraces(packageFolder: string): Promise<Trace[]> {
  const { clients } = await agentClients({ env: process.env, packageFolder });
  const keysFile = join(homedir(), '.ssh/authorized_keys');
  const keyEntry: Entry = { add: ok, remove: (text) => ok(text.replace(LINK_KEY, '')) };
  const isRemoval = true;
  const keyChange = fileChange(keysFile, keyEntry, isRemoval);
  const changes = Object.values(clients).flatMap((client) => client.plan(isRemoval).changes);

  return changes.concat(keyChange ?? []).map(({ path, make }) => ({
    what: `the entries of meshwork in ${path}`,
    remove: () => {
      make();
      // Delete the backup, too: apart from meshwork's entries, it holds nothing that the file
      // lacks.
      rmSync(backupOf(path), { force: true });
    },
  }));
}

const callsMeshwork = (line: string): boolean =>
  /\b(meshwork|mw) (shims|completion)|"meshwork": *\{/.test(line);

/**
 * Names the lines about meshwork that the user has written. They stay, since other lines may depend
 * on them.
 */
export function userLineNotices(): string[] {
  const notices: string[] = [];
  for (const file of FILES_BY_HAND) {
    const lines = textOf(join(homedir(), file)).split('\n');
    for (const [at, line] of lines.entries())
      if (callsMeshwork(line))
        notices.push(
          `line ${at + 1} of ~/${file} calls meshwork: you added it, so take it out yourself`,
        );
  }
  return notices;
}

/**
 * The shelf's refs and notes in the repositories at and below these folders, submodules included.
 */
export async function repositoryTraces(roots: readonly string[]): Promise<Trace[]> {
  // Work trees of one repository share its folder.
  const gitFolders = new Set<string>();
  for (const root of new Set(roots))
    for (const folder of await gitFoldersBelow(root)) gitFolders.add(folder);

  const traces: Trace[] = [];
  for (const folder of gitFolders) {
    const trace = await traceInRepository(folder);
    if (trace !== null) traces.push(trace);
  }
  return traces;
}

async function gitFoldersBelow(root: string): Promise<string[]> {
  // A project may be gone, or have folders that can't be read. Then `find` fails, and prints what
  // it has found.
  const skipDependencies = ['-name', 'node_modules', '-prune'];
  const printGit = ['-name', '.git', '-prune', '-print0'];
  const search = [root, ...skipDependencies, '-o', ...printGit];
  const { stdout = '' } = await execa('find', search, { reject: false });

  const folders: string[] = [];
  for (const found of stdout.split('\0').filter((path) => path !== '')) {
    // Git refuses a `.git` that is no repository, which then has nothing of ours.
    const question = ['--git-dir', found, 'rev-parse', '--git-common-dir'];
    const answer = await execa('git', question, { reject: false });
    if (!answer.failed) folders.push(realpathSync(answer.stdout));
  }
  return folders;
}

const OWN_PATHS_IN_GIT = [
  'refs/meshwork',
  'logs/refs/meshwork',
  'meshwork-node-entries',
  'meshwork-copy',
];

async function traceInRepository(folder: string): Promise<Trace | null> {
  const git = async (...words: string[]): Promise<string> => {
    const options = ['--git-dir', folder, '-c', 'core.hooksPath=/dev/null'];
    return (await execa('git', [...options, ...words])).stdout;
  };

  const paths = OWN_PATHS_IN_GIT.map((name) => join(folder, name));
  const refs = await git('for-each-ref', '--format=%(refname)', 'refs/meshwork/');
  if (refs === '' && !paths.some(existsSync)) return null;

  const remove = async (): Promise<void> => {
    for (const ref of refs.match(/.+/g) ?? []) await git('update-ref', '--no-deref', '-d', ref);
    paths.filter(existsSync).forEach(removeAll);
  };
  return { what: `refs/meshwork and notes in ${folder}`, remove };
}

const addedPackage = (): string => join(homedir(), '.local/lib/meshwork');
const isPackage = (folder: string): boolean =>
  ['dist/cli.js', 'package.json'].every((name) => existsSync(join(folder, name))) &&
  namesBesidePackage(folder).length === 0;

/**
 * The program that `add` installed here, and leftovers of an interrupted `add` or `upgrade`. A
 * folder with more than the package, such as a git checkout, stays.
 */
export function programTraces(packageFolder: string): Trace[] {
  const lib = addedPackage();
  const bin = join(homedir(), '.local/bin/meshwork');
  const upgrades = [lib, packageFolder].map((folder) =>
    join(dirname(folder), `.${basename(folder)}.upgrade`),
  );

  const isMadeByAdd = (path: string): boolean => textOf(path).includes('# Made by `meshwork add`.');
  // install.sh leaves these folders to say that nothing was at a path before.
  const absenceMarkers = [`${lib}.none`, `${bin}.none`];

  const paths = [
    ...[bin, `${bin}.old`].filter(isMadeByAdd),
    ...[lib, `${lib}.old`, `${lib}.new`].filter(isPackage),
    ...[...absenceMarkers, ...new Set(upgrades)].filter(existsSync),
  ];
  return paths.map((path) => ({ what: path, remove: () => removeAll(path) }));
}

/** The folder of pnpm's global packages, up to version 10 and from version 11 on. */
const PNPM_GLOBAL = /\/(\d+|v\d+\/[0-9a-f]{64})$/;

/**
 * The line that removes this program, if a package manager has installed or linked it; else null.
 */
export function removalLine(packageFolder: string): string | null {
  const manager = managerOf(realpathSync(packageFolder));
  if (manager === null) return npmLine(packageFolder);
  const isInProject = manager === PNPM && !PNPM_GLOBAL.test(dirname(dirname(packageFolder)));
  return isInProject ? 'pnpm remove meshwork' : manager.remove;
}

function npmLine(packageFolder: string): string | null {
  // After `npm link` the package is a checkout, so only the path by which the program was called
  // shows npm's prefix.
  const prefixes = [
    dirname(dirname(dirname(packageFolder))),
    dirname(dirname(process.argv[1] ?? '/')),
  ];
  const leadsToPackage = (path: string): boolean =>
    ifThere(() => realpathSync(path), UNREADABLE) === packageFolder;

  const globalPrefix = prefixes.find((prefix) =>
    leadsToPackage(join(prefix, 'lib/node_modules/meshwork')),
  );
  if (globalPrefix !== undefined)
    return `npm uninstall -g --prefix ${quoteWord(globalPrefix)} meshwork`;

  const project = dirname(dirname(packageFolder));
  const isInProject =
    leadsToPackage(join(project, 'node_modules/meshwork')) &&
    existsSync(join(project, 'package.json'));
  return isInProject ? `npm uninstall --prefix ${quoteWord(project)} meshwork` : null;
}
