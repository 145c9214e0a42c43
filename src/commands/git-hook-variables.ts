// Git tells its hooks by variables which repository and index it works with. Another node gets none
// of these variables, and has only the repository that git finds without them. If the two differ, a
// check there would test other content than is being committed here.
import { join, resolve } from 'node:path';
import { isAtOrBelow, namesOf } from '../util/index.ts';
import type { StaysHere } from './rules/placement-request.ts';
import type { ToolCall } from './tools/tool-calls.ts';
import { findOutsidePath } from './rules/environment/named-paths.ts';
import { withParents } from '../platform/with-parents.ts';
import { type SmallFileReader, realPathOf } from '../platform/small-file-reader.ts';

interface Repository {
  readonly workTreeRoot: string;
  readonly own: string;
  /** Linked work trees share this folder. */
  readonly shared: string;
}

/**
 * For each git variable: what it names, and the path that git uses without it (null if there is
 * none).
 */
const GIT_VARIABLES: Readonly<
  Record<string, readonly [what: string, usual: (of: Repository) => string | null]>
> = {
  GIT_DIR: ['repository', ({ own }) => own],
  GIT_WORK_TREE: ['work tree', ({ workTreeRoot }) => workTreeRoot],
  GIT_COMMON_DIR: ['repository', ({ shared }) => shared],
  GIT_INDEX_FILE: ['index', ({ own }) => join(own, 'index')],
  GIT_QUARANTINE_PATH: ['folder of objects', () => null],
  GIT_OBJECT_DIRECTORY: ['folder of objects', ({ shared }) => join(shared, 'objects')],
  GIT_ALTERNATE_OBJECT_DIRECTORIES: ['folder of objects', () => null],
};
const MESSAGE_FILE = /(?:^|\/)COMMIT_EDITMSG$/;

interface GitCaller {
  readonly env: Readonly<Record<string, string>>;
  readonly cwd: string;
  readonly reader: SmallFileReader;
  readonly calls: readonly ToolCall[];
}

/**
 * Why git's variables keep a command from all other nodes, even from a named node; null if they
 * don't.
 * @param roots the folders that are synced; null if no files are sent
 * @param inherited the submitter's variables. A different value, as from `--env`, is meant for the
 *   other node
 */
export async function gitReasonToStay(
  { env, cwd, reader, calls }: GitCaller,
  roots: readonly string[] | null,
  inherited: GitCaller['env'] | null,
): Promise<StaysHere | null> {
  // With `bindsNamed`, a node that the user has named is refused, too.
  const held = (text: string): StaysHere => ({ code: 'files', text, bindsNamed: true });
  const valueOf = (name: string): string => (env[name] === inherited?.[name] && env[name]) || '';
  const set = Object.entries(GIT_VARIABLES).filter(([name]) => valueOf(name) !== '');
  const found = set.length === 0 ? null : await repositoryAt(cwd, reader);
  const travels =
    found !== null && (roots?.some((root) => isAtOrBelow(root, found.workTreeRoot)) ?? true);
  for (const [name, [what, usual]] of set) {
    const value = valueOf(name);
    const place = travels ? usual(found) : null;
    // Git resolves these two variables before it changes to the top of the work tree.
    const from =
      name === 'GIT_DIR' || name === 'GIT_WORK_TREE' ? cwd : (found?.workTreeRoot ?? cwd);
    if (place === null || (await realPathOf(resolve(from, value))) !== (await realPathOf(place)))
      return held(
        `${name} names ${namesOf([value])}, and only git on this machine has that ${what}`,
      );
  }
  const message =
    set.length === 0
      ? undefined
      : calls.flatMap(({ words }) => words).find((one) => MESSAGE_FILE.test(one));
  if (message !== undefined)
    return held(`it names ${namesOf([message])}, which git keeps on this machine`);
  const settings = valueOf('GIT_CONFIG_PARAMETERS');
  if (!settings.includes('/')) return null;
  const { outside } = findOutsidePath(settings, {
    roots: roots ?? [cwd],
    topNames: new Set(await reader.names('/')),
  });
  return outside === null
    ? null
    : held(`GIT_CONFIG_PARAMETERS names ${namesOf([outside])}, outside the project`);
}

/**
 * The repository that git finds from a folder if no variable names one (gitrepository-layout(5)).
 */
export async function repositoryAt(
  cwd: string,
  reader: SmallFileReader,
): Promise<Repository | null> {
  for (const workTreeRoot of withParents(await realPathOf(cwd))) {
    const mark = join(workTreeRoot, '.git');
    if (!(await reader.exists(mark))) continue;
    const own = resolve(
      workTreeRoot,
      /^gitdir: (.+)/.exec((await reader.text(mark)) ?? '')?.[1] ?? mark,
    );
    return {
      workTreeRoot,
      own,
      shared: resolve(own, (await reader.text(join(own, 'commondir')))?.trim() ?? '.'),
    };
  }
  return null;
}
