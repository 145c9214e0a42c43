// Git tells its hooks by variables which repository and index it works with. Another node gets none
// of these variables, and has only the repository that git finds without them. If the two differ, a
// check there would test other content than is being committed here.
import { join, resolve } from 'node:path';
import { type Repository, repositoryAt } from '../platform/files/repository.ts';
import { realPathOf } from '../platform/files/small-file-reader.ts';
import { namesOf } from '../util/index.ts';
import { isInProject } from './outside-files.ts';
import { findOutsidePath } from './rules/environment/named-paths.ts';
import type { ReasonToStay } from './rules/reasons-to-stay.ts';
import type { Caller } from './tools/tool-calls.ts';

interface GitVariable {
  /** What it names, for messages. */
  readonly what: string;
  /** The path that git uses without it. Absent if there is none. */
  readonly usual?: (repository: Repository) => string;
  /** Git resolves it before it changes to the top of the work tree. */
  readonly beginsAtCwd?: true;
}

const GIT_VARIABLES: Readonly<Record<string, GitVariable>> = {
  GIT_DIR: { what: 'repository', usual: ({ own }) => own, beginsAtCwd: true },
  GIT_WORK_TREE: {
    what: 'work tree',
    usual: ({ workTreeRoot }) => workTreeRoot,
    beginsAtCwd: true,
  },
  GIT_COMMON_DIR: { what: 'repository', usual: ({ shared }) => shared },
  GIT_INDEX_FILE: { what: 'index', usual: ({ own }) => join(own, 'index') },
  GIT_QUARANTINE_PATH: { what: 'folder of objects' },
  GIT_OBJECT_DIRECTORY: {
    what: 'folder of objects',
    usual: ({ shared }) => join(shared, 'objects'),
  },
  GIT_ALTERNATE_OBJECT_DIRECTORIES: { what: 'folder of objects' },
};
const MESSAGE_FILE = /(?:^|\/)COMMIT_EDITMSG$/;

interface GitCaller extends Omit<Caller, 'machine'> {
  readonly cwd: string;
}

/**
 * Why git's variables keep a command from all other nodes, even from a named node; null if they
 * don't.
 * @param roots the folders that are synced; null if no files are sent
 * @param inherited the submitter's variables. A different value, as from `--env`, is meant for the
 *   other node
 */
export async function gitReasonToStay(
  caller: GitCaller,
  roots: readonly string[] | null,
  inherited: GitCaller['env'] | null,
): Promise<ReasonToStay | null> {
  const inheritedValue = (name: string): string =>
    caller.env[name] === inherited?.[name] ? (caller.env[name] ?? '') : '';
  const setVariables = Object.entries(GIT_VARIABLES)
    .map(([name, variable]) => ({ ...variable, name, value: inheritedValue(name) }))
    .filter(({ value }) => value !== '');

  const text =
    (await whyHookStays(setVariables, caller, roots)) ??
    (await whySettingsStay(inheritedValue('GIT_CONFIG_PARAMETERS'), caller, roots));
  return text === null ? null : { kind: 'git hook', text };
}

interface SetVariable extends GitVariable {
  readonly name: string;
  readonly value: string;
}

async function whyHookStays(
  variables: readonly SetVariable[],
  { cwd, reader, calls }: GitCaller,
  roots: readonly string[] | null,
): Promise<string | null> {
  if (variables.length === 0) return null;

  const repository = await repositoryAt(cwd, reader);
  const isRepositoryThereToo =
    repository !== null && (roots === null || isInProject({ roots }, repository.workTreeRoot));
  for (const variable of variables) {
    if (isRepositoryThereToo && (await namesUsualPath(variable, repository, cwd))) continue;
    const { name, value, what } = variable;
    return `${name} names ${namesOf([value])}, and only git on this machine has that ${what}`;
  }

  const messageFile = calls.flatMap(({ words }) => words).find((one) => MESSAGE_FILE.test(one));
  if (messageFile === undefined) return null;
  return `it names ${namesOf([messageFile])}, which git keeps on this machine`;
}

async function namesUsualPath(
  { value, usual, beginsAtCwd }: SetVariable,
  repository: Repository,
  cwd: string,
): Promise<boolean> {
  if (usual === undefined) return false;
  const named = resolve(beginsAtCwd ? cwd : repository.workTreeRoot, value);
  return (await realPathOf(named)) === (await realPathOf(usual(repository)));
}

/** @param settings what `git -c` has set for the programs that git starts */
async function whySettingsStay(
  settings: string,
  { cwd, reader }: GitCaller,
  roots: readonly string[] | null,
): Promise<string | null> {
  if (!settings.includes('/')) return null;

  const topNames = new Set(await reader.names('/'));
  const { outside } = findOutsidePath(settings, { roots: roots ?? [cwd], topNames });
  if (outside === null) return null;
  return `GIT_CONFIG_PARAMETERS names ${namesOf([outside])}, outside the project`;
}
