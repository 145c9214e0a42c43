// `meshwork cp`: copies files and folders between machines. copy.sh runs at both ends, on another
// node as a job.
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { isAbsolute, join, relative, resolve as resolvePath } from 'node:path';
import { PassThrough } from 'node:stream';
import { holdsPath, MeshError, type NodeId } from '../../util/index.ts';
import { requireNode } from '../../client/nodes.ts';
import { nullIfRefused } from '../../client/run-reports.ts';
import { directoryAsShown, shownFolder } from '../../platform/files/current-folder.ts';
import type { ApiClient, NodeReport, StatusReport } from '../../client/types.ts';
import { type CliCommand, type CliContext, withApi } from '../command-context.ts';
import { printError, printJson } from '../output/print.ts';
import { type CopyOutcome, startCopyProcess } from './copy-process.ts';

interface Place {
  /** Null for this machine. */
  readonly node: NodeReport | null;
  /** It has a slash, so that no program takes it for an option. */
  readonly path: string;
  readonly typed: string;
  /**
   * The path is on a node and does not name its home, so it may also mean a file of the current
   * project.
   */
  readonly mayBeInProject: boolean;
}

export function addCopyCommand(program: CliCommand): void {
  program
    .subcommand(
      'cp',
      'copy files and folders to or from another node; a file that is replaced stays as NAME.~1~',
    )
    .usage('[NODE:]PATH… [NODE:]PATH')
    .argument(
      '<path...>',
      "the sources, then the target; after NODE: a relative path begins at that node's home; a source that is not there is taken from this project on that node",
    )
    .option('-r, --recursive', 'has no effect, since folders are always copied')
    .option('-p, --preserve', 'has no effect, since modes and times are always kept')
    .example('meshwork cp tower:logs/train.log .', 'meshwork cp data/ tower:/srv/')
    .runs(copyCommand);
}

const badArgument = (what: string): MeshError =>
  new MeshError('bad_argument', `${what}; nothing was copied`);

async function copyCommand({ connect, json }: CliContext, paths: readonly string[]): Promise<void> {
  return withApi(connect, async (api) => {
    const { sources, target } = placesOf(paths, await api.call('status', {}));

    const notices: string[] = [];
    const faults: string[] = [];
    // As with cp and scp, a source that fails does not keep the others from being copied.
    for (const from of sources) {
      const { ok, lines } = await copy(api, from, target);
      if (!ok)
        faults.push(`${from.typed} could not be copied to ${target.typed}: ${lines.join('\n')}`);
      else if (json) notices.push(...lines);
      else for (const line of lines) printError(line);
    }

    const aboutOthers =
      faults.length < sources.length ? ['the other sources were copied', ...notices] : [];
    if (faults.length > 0) throw new MeshError('io', [...faults, ...aboutOthers].join('; '));
    if (json) printJson({ notices, copied: sources.map(({ typed }) => typed), to: target.typed });
  });
}

function placesOf(paths: readonly string[], status: StatusReport) {
  const sources = paths.map((typed) => placeOf(typed, status));
  const target = sources.pop();
  if (target === undefined || sources.length === 0) throw badArgument('give a source and a target');
  if (target.node === null && sources.some(({ node }) => node === null))
    throw badArgument('neither source nor target names a node: write NODE:PATH');
  if (sources.length === 1) return { sources, target };

  // Several sources need a folder that exists. With a slash alone, the first would become that
  // folder.
  return { sources, target: { ...target, path: `${target.path.replace(/\/+$/, '')}/.` } };
}

/** As with scp, a colon before the first slash ends the name of a node. */
function placeOf(word: string, status: StatusReport): Place {
  if (word === '') throw badArgument('a path is empty');
  const typed = word.toWellFormed();

  const [, nodeName, pathThere = ''] = /^([^/:]+):(.*)$/s.exec(word) ?? [];
  if (nodeName === undefined)
    return { node: null, path: withSlash(word), typed, mayBeInProject: false };

  // A job of `cp` runs in the node's home.
  const fromHome = pathThere.replace(/^~(?:\/+|$)/, '') || '.';
  const namesHome = pathThere === '' || pathThere === '~' || pathThere.startsWith('~/');
  const node = requireNode(nodeName, status);
  return { node, path: withSlash(fromHome), typed, mayBeInProject: !namesHome };
}

const withSlash = (path: string): string => (/^\.{0,2}\//.test(path) ? path : `./${path}`);

/** Where a path lies in the node's tree of the current project; null if there is no such place. */
async function pathInTree(
  api: ApiClient,
  { node, path, mayBeInProject }: Place,
): Promise<string | null> {
  if (node === null || !mayBeInProject) return null;
  const cwd = shownFolder();

  // If the daemon can't tell, the home alone counts.
  const answer = await api.call('tree_root', { cwd, node: node.id as NodeId }).catch(nullIfRefused);
  const roots = answer?.roots ?? null;

  // The project is known by its real path, but `$PWD/build` may lead there through a link.
  const shellCwd = directoryAsShown(process.env['PWD'], cwd);
  const isBelowShellCwd = isAbsolute(path) && holdsPath(shellCwd, path);
  const pathHere = resolvePath(cwd, isBelowShellCwd ? relative(shellCwd, path) : path);

  if (roots === null || !holdsPath(roots.here, pathHere)) return null;
  return join(roots.there, relative(roots.here, pathHere));
}

/**
 * Copies one file or folder.
 * @returns why it failed, or what both ends have remarked, such as replaced files
 */
async function copy(api: ApiClient, from: Place, to: Place): Promise<CopyOutcome> {
  const listedCommand = `cp ${from.typed} ${to.typed}`;
  const archive = new PassThrough();
  const write = (bytes: Uint8Array): Promise<void> =>
    new Promise((resolve) =>
      archive.destroyed ? resolve() : archive.write(Buffer.from(bytes), () => resolve()),
    );

  const sourceInTree = await pathInTree(api, from);
  const sendWords = sourceInTree === null ? ['send', from.path] : ['send', from.path, sourceInTree];
  const sender = startCopyProcess(api, from.node, {
    listedCommand,
    words: sendWords,
    stdin: null,
    write,
    // Any node could read a recorded archive.
    unrecorded: from.node !== null,
  });

  // A source that is missing starts no receiver, whose job would fail as well.
  const earlyEnd = await Promise.race([once(archive, 'readable').then(() => null), sender.done]);
  if (earlyEnd?.ok === false) return earlyEnd;

  // The receiver places files only if the token follows the archive: tar takes some cut archives
  // for whole ones.
  const token = randomUUID();
  const receiveWords = ['receive', to.path, nameInTarget(from), token];
  const receiver = startCopyProcess(api, to.node, {
    listedCommand,
    words: receiveWords,
    stdin: archive,
    write,
  });
  void sender.done.then(({ ok }) => archive.end(ok ? token : ''));

  const received = await receiver.done;
  if (received.ok) return { ok: true, lines: [...(await sender.done).lines, ...received.lines] };

  // The end that failed first has the reason.
  const hasSenderEnded = archive.writableEnded;
  sender.stop();
  archive.unpipe().removeAllListeners('data').resume();
  const sent = await sender.done;
  return hasSenderEnded && !sent.ok ? sent : received;
}

/** As with `cp -r folder/. target`, a folder without a name of its own is merged into the target. */
function nameInTarget({ path }: Place): string {
  const last = path.split('/').findLast((name) => name !== '') ?? '.';
  return last === '..' ? '.' : last;
}
