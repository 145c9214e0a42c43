// Keeps the compose projects of several origins apart, which share this node's engine.
//
// A wrapper stands before docker and its like in the PATH of each command in a tree, with or without
// a view. Each name of a project, container, volume, network or built image belongs to the origin
// that has used it first. Another origin gets the project `app-laptop` for `app`, or is refused if its
// user has fixed the name. In `workspaces/compose`, each node has a folder with its name and its
// wrappers, and `names` has a link to such a folder for each name. They outlive the trees, as volumes do.
import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  readlinkSync,
  realpathSync,
  writeFileSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import { CONTAINER_CLIENTS } from '../../../commands/rules/environment/server-tools.ts';
import type { ThisNode } from '../../../mesh/index.ts';
import { ifThere, namesIn, NO_ACCESS } from '../../../platform/files/if-there.ts';
import { replaceFile } from '../../../platform/files/replace-file.ts';
import { findExecutable } from '../../../platform/machine/path-scan.ts';
import { fillScript, isNodeId, type NodeId, quoted } from '../../../util/index.ts';
import LISTER from './list-names.awk' with { type: 'text' };
import MAKER from './maker.awk' with { type: 'text' };
import NAMES from './names.sh' with { type: 'text' };
import PROJECT from './project.sh' with { type: 'text' };
import WRAPPER from './wrapper.sh' with { type: 'text' };

type WrappingNode = Pick<ThisNode, 'home' | 'login' | 'user' | 'name' | 'self' | 'nameIfKnown'>;

/** The account of `exec.user` has to read and run the wrappers. */
const OPEN_MODE = 0o755;
/** The wrappers that this daemon has written. Those of an earlier one may be of another release. */
const WRITTEN = new Set<string>();

const topOf = ({ home }: WrappingNode): string => join(home.workspaces, 'compose');

/** The programs of this node that need a wrapper. A missing program has to stay missing. */
export async function programsToWrap({ login }: WrappingNode): Promise<string[]> {
  const names = [...CONTAINER_CLIENTS, 'sudo'];
  const files = await Promise.all(names.map((it) => findExecutable(it, login.env['PATH'] ?? '')));
  const found = names.filter((_, at) => files[at] !== null);
  return found.some((name) => name !== 'sudo') ? found : [];
}

/** @returns the folders that come first in the PATH of the origin's commands */
export function ensureWrappers(
  node: WrappingNode,
  origin: NodeId,
  programs: readonly string[],
): string[] {
  return programs.map((program) => {
    const folder = join(topOf(node), origin, program);
    const file = join(folder, program);
    if (WRITTEN.has(file) && existsSync(file)) return folder;

    makeRecordFolders(node);
    makeOpenFolder(folder);
    replaceFile(file, wrapperOf(node, origin));
    chmodSync(file, OPEN_MODE);
    WRITTEN.add(file);
    return folder;
  });
}

/**
 * A call by a path, or with a changed PATH, may pass no wrapper. So it is refused if the name of the
 * project's folder is another origin's.
 */
export function whyNotByPath(
  node: WrappingNode,
  origin: NodeId,
  program: string | null,
  label: string,
): string | null {
  if (program?.startsWith('docker') !== true) return null;
  const name = label.toLowerCase().replaceAll(/[^\w-]/g, '');
  const record = join(topOf(node), 'names', `docker.project.${name}`);
  const owner = basename(ifThere(() => readlinkSync(record), NO_ACCESS) ?? origin);
  if (owner === origin) return null;
  return `its compose project ${name} belongs to another machine, and this command could share it, since it calls ${program} by a path or changes the PATH: call it by its name, with the PATH as it is`;
}

function makeOpenFolder(folder: string): void {
  mkdirSync(folder, { recursive: true });
  chmodSync(folder, OPEN_MODE);
}

function makeRecordFolders(node: WrappingNode): void {
  const { home, user } = node;
  const top = topOf(node);
  for (const folder of [top, join(top, 'names')]) makeOpenFolder(folder);
  if (user !== null) chownSync(join(top, 'names'), user.uid, user.gid);

  for (const id of [node.self(), ...namesIn(home.trees, NO_ACCESS).filter(isNodeId)]) {
    makeOpenFolder(join(top, id));
    // A node that is renamed keeps this name, since its volumes bear it.
    const file = join(top, id, 'name');
    const name = id === node.self() ? node.name : node.nameIfKnown(id);
    if (name === '' || existsSync(file)) continue;
    writeFileSync(file, `${name}\n`, { flush: true });
    chmodSync(file, OPEN_MODE);
  }
}

function wrapperOf(node: WrappingNode, origin: NodeId): string {
  return fillScript(WRAPPER, {
    own: quoted(join(topOf(node), origin)),
    node: node.self(),
    trees: quoted(realpathSync(node.home.trees)),
    audit: quoted(node.home.auditLog),
    path: quoted(node.login.env['PATH'] ?? '/usr/bin'),
    clients: CONTAINER_CLIENTS.join('|'),
    project: fillScript(PROJECT, { lister: quoted(fillScript(LISTER)) }),
    names: fillScript(NAMES, { maker: quoted(fillScript(MAKER)) }),
  });
}
