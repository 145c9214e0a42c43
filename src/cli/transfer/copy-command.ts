// `meshwork cp`: copies files and folders between machines. copy.sh runs at both ends, on another
// node as a job.
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { isAbsolute, join, relative, resolve as resolvePath } from 'node:path';
import { PassThrough, type Readable } from 'node:stream';
import { HeadAndTail, isAtOrBelow, MeshError, MIB, type NodeId } from '../../util/index.ts';
import { requireNode } from '../../client/nodes.ts';
import { nullIfRefused } from '../../client/run-reports.ts';
import { directoryAsShown, shownFolder } from '../../platform/current-folder.ts';
import type { ApiClient, NodeReport, StatusReport } from '../../client/types.ts';
import { isUtf8, quote, wellFormed } from '../argument-bytes.ts';
import { type CliCommand, type CliContext, withApi } from '../command-context.ts';
import { COPY_ARGV } from '../../commands/rules/own-scripts.ts';
import { printError, printJson } from '../output/print.ts';
import { helperJobSpec } from '../job-spec.ts';

/**
 * How many bytes are kept of the beginning, and of the end, of the stderr of the sender or the
 * receiver.
 */
const STDERR_BYTES_MAX = MIB;

/** One side of a copy. */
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

/** The running sender or receiver of a copy. */
interface CopyProcess {
  readonly done: Promise<{
    readonly ok: boolean;
    /** Its error messages, or its remarks if it succeeded. */
    readonly lines: readonly string[];
  }>;
  readonly stop: () => void;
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
    const status = await api.call('status', {});
    const sources = paths.map((typed) => placeOf(typed, status));
    const target = sources.pop();
    if (target === undefined || sources.length === 0)
      throw badArgument('give a source and a target');
    if (target.node === null && sources.some(({ node }) => node === null))
      throw badArgument('neither source nor target names a node: write NODE:PATH');
    // Several sources need a folder that exists. With a slash alone, the first would become that
    // folder.
    const to =
      sources.length === 1 ? target : { ...target, path: `${target.path.replace(/\/+$/, '')}/.` };
    const notices: string[] = [];
    const faults: string[] = [];
    // As with cp and scp, a source that fails does not keep the others from being copied.
    for (const from of sources) {
      const { ok, lines } = await copy(api, from, to);
      if (!ok) faults.push(`${from.typed} could not be copied to ${to.typed}: ${lines.join('\n')}`);
      else if (json) notices.push(...lines);
      else for (const line of lines) printError(line);
    }
    const rest =
      faults.length < sources.length ? ['the other sources were copied', ...notices] : [];
    if (faults.length > 0) throw new MeshError('io', [...faults, ...rest].join('; '));
    if (json) printJson({ notices, copied: sources.map(({ typed }) => typed), to: target.typed });
  });
}

/** As with scp, a colon before the first slash ends the name of a node. */
function placeOf(word: string, status: StatusReport): Place {
  if (word === '') throw badArgument('a path is empty');
  const [, name, there = ''] = /^([^/:]+):(.*)$/s.exec(word) ?? [];
  const path = name === undefined ? word : there.replace(/^~(?:\/+|$)/, '') || '.';
  const node = name === undefined ? null : requireNode(name, status);
  const mayBeInProject = name !== undefined && !/^(?:~\/|~?$)/.test(there);
  return {
    node,
    path: /^\.{0,2}\//.test(path) ? path : `./${path}`,
    typed: wellFormed(word),
    mayBeInProject,
  };
}

/** Where a path lies in the node's tree of the current project; null if there is no such place. */
async function pathInTree(
  api: ApiClient,
  { node, path, mayBeInProject }: Place,
): Promise<string | null> {
  if (node === null || !mayBeInProject) return null;
  const cwd = shownFolder();
  // A daemon of an earlier release has no such request, and then the home alone counts.
  const roots =
    (await api.call('tree_root', { cwd, node: node.id as NodeId }).catch(nullIfRefused))?.roots ??
    null;
  // The project is known by its real path, but `$PWD/build` may lead there through a link.
  const shown = directoryAsShown(process.env['PWD'], cwd);
  const here = resolvePath(
    cwd,
    isAbsolute(path) && isAtOrBelow(shown, path) ? relative(shown, path) : path,
  );
  return roots !== null && isAtOrBelow(roots.here, here)
    ? join(roots.there, relative(roots.here, here))
    : null;
}

/**
 * Copies one file or folder.
 * @returns why it failed, or what both ends have remarked, such as replaced files
 */
async function copy(api: ApiClient, from: Place, to: Place): CopyProcess['done'] {
  const last = from.path.split('/').findLast((part) => part !== '') ?? '.';
  // As with `cp -r folder/. target`, a folder without a name of its own is merged into the target.
  const name = last === '..' ? '.' : last;
  const token = randomUUID();
  const archive = new PassThrough();
  const serves = `cp ${from.typed} ${to.typed}`;
  const write = (bytes: Uint8Array): Promise<void> =>
    new Promise((resolve) =>
      archive.destroyed ? resolve() : archive.write(Buffer.from(bytes), () => resolve()),
    );
  const [unrecorded, inTree] = await Promise.all([
    canLeaveUnrecorded(api, from),
    pathInTree(api, from),
  ]);
  const paths = inTree === null ? [from.path] : [from.path, inTree];
  const sender = start(api, from, {
    serves,
    words: ['send', ...paths],
    stdin: null,
    write,
    unrecorded,
  });
  // A source that is missing starts no receiver, whose job would fail as well.
  const early = await Promise.race([once(archive, 'readable').then(() => null), sender.done]);
  if (early?.ok === false) return early;
  const receiver = start(api, to, {
    serves,
    words: ['receive', to.path, name, token],
    stdin: archive,
    write,
  });
  // The receiver places files only if the token follows the archive: tar takes some cut archives
  // for whole ones.
  void sender.done.then(({ ok }) => archive.end(ok ? token : ''));
  const received = await receiver.done;
  if (received.ok) return { ok: true, lines: [...(await sender.done).lines, ...received.lines] };
  const hasSenderEnded = archive.writableEnded;
  sender.stop();
  archive.unpipe().removeAllListeners('data').resume();
  const sent = await sender.done;
  return hasSenderEnded && !sent.ok ? sent : received;
}

/**
 * Whether the sender can skip recording its output, which any node could read. Earlier releases
 * always record.
 */
async function canLeaveUnrecorded(api: ApiClient, { node, typed }: Place): Promise<boolean> {
  if (node === null) return false;
  const spec = { ...helperJobSpec(`cp ${typed}`, node.id, ['true'], false), unrecorded: true };
  return (await api.call('explain', { spec })).error === undefined;
}

interface ProcessSpec {
  readonly unrecorded?: boolean;
  readonly serves: string;
  /** The function of copy.sh, with its arguments. */
  readonly words: readonly string[];
  readonly stdin: Readable | null;
  readonly write: (bytes: Uint8Array) => Promise<void>;
}

/**
 * Starts the sender or the receiver: as a job on `node`, or else as a child process. Its `done`
 * never rejects.
 */
function start(
  api: ApiClient,
  { node }: Place,
  { serves, words, stdin, write, unrecorded }: ProcessSpec,
): CopyProcess {
  const argv = [...COPY_ARGV, ...words];
  const errorOutput = new HeadAndTail(STDERR_BYTES_MAX, STDERR_BYTES_MAX);
  const ended = (ok: boolean, fault?: string): Awaited<CopyProcess['done']> => {
    const { head, tail } = errorOutput.parts();
    const lines = `${Buffer.concat([head, tail]).toString()}\n${fault ?? ''}`
      .split('\n')
      .filter((line) => line !== '');
    const all = lines.length === 0 && !ok ? ['the transfer broke off'] : lines;
    return { ok, lines: all.map((line) => (node === null ? line : `on ${node.name}: ${line}`)) };
  };
  const failed = (error: Error): Awaited<CopyProcess['done']> => ended(false, error.message);
  if (node !== null) {
    const spec = { ...helperJobSpec(serves, node.id, argv, stdin !== null), unrecorded };
    const job = api.submit(spec, {
      stdin,
      onStdout: write,
      onStderr: (bytes) => errorOutput.push(bytes),
    });
    const done = job.result.then(
      (run) => ended(run.success === true && !run.truncated, run.error?.message),
      failed,
    );
    return { done, stop: () => job.cancel() };
  }
  // Only bash can pass on bytes that are not UTF-8.
  const child = words.every(isUtf8)
    ? spawn('sh', argv.slice(1))
    : spawn('bash', ['-c', argv.map(quote).join(' ')]);
  child.stderr.on('data', (bytes: Buffer) => errorOutput.push(bytes));
  // A receiver that stops reading has failed, and says why.
  stdin?.pipe(child.stdin).on('error', () => stdin.unpipe());
  const output = (async (): Promise<void> => {
    for await (const bytes of child.stdout as AsyncIterable<Buffer>) await write(bytes);
  })();
  const done = Promise.all([once(child, 'close'), output]).then(
    ([[code]]) => ended(code === 0),
    failed,
  );
  return { done, stop: () => child.stdout.destroy() };
}
