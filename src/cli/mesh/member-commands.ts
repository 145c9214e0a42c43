import { existsSync } from 'node:fs';
import type { Command } from 'commander';
import { escapeControls, isNodeName, MeshError, NODE_NAME_CHARS_MAX, ownCommand } from '../../util/index.ts';
import type { ApiClient } from '../../client/api-client.ts';
import { checkSettings, installedService, keepName, mergedFlags } from '../../client/daemon-control.ts';
import { nodeMeant } from '../../client/nodes.ts';
import { type CliContext, ifDown, withApi } from '../connect.ts';
import { requireYes } from '../ask-yes.ts';
import { printAnswer } from '../output.ts';
import { example, type Wiring } from '../command-context.ts';
import { restartDaemon } from './restart-command.ts';
import { flagWords } from './up-flags.ts';

const NAME_RULE = `1 to ${NODE_NAME_CHARS_MAX} of A-Z, a-z, 0-9, ".", "_" and "-"`;

/** Adds the commands that change what a node is in its mesh: its name and its rights. */
export function addMemberCommands(program: Command, { context, act }: Wiring): void {
  const which = 'its name, or the start of its id';
  example(
    program
      .command('rename')
      .argument('<name>', NAME_RULE)
      .description('give this node another name, for good; jobs run on meanwhile'),
    'meshwork rename desk',
  ).action(act((name: string) => renameCommand(context(), name)));
  example(
    program
      .command('promote')
      .argument('<node>', which)
      .description('make another node an admin, for good: it may then invite and revoke, too'),
    'meshwork promote laptop',
  ).action(act((node: string) => promoteCommand(context(), node)));
  example(
    program
      .command('revoke')
      .argument('<node>', which)
      .description('exclude another node for good: for a machine that was lost, stolen or given away')
      .option('-y, --yes', 'do not ask at a terminal'),
    'meshwork revoke laptop',
  ).action(act((node: string, { yes }: { yes?: boolean }) => revokeCommand(context(), node, yes === true)));
}

/** The name goes into the settings, and into the flags of the daemon or its service, which win over the settings. */
async function renameCommand(context: CliContext, name: string): Promise<number> {
  const { home, cliPath } = context;
  if (!isNodeName(name))
    throw new MeshError('bad_argument', `"${name}" is no name: give ${NAME_RULE}; nothing was changed`);
  const before = await withApi(context.connect, (api) => nameToGiveUp(api, name)).catch(ifDown);
  if (before === null && !existsSync(home.identity)) {
    const text = `there is no node in ${home.path}; nothing was changed. \`${ownCommand('up --name NAME')}\` makes one`;
    throw new MeshError('daemon_not_running', text);
  }
  await checkSettings(home, { name });
  const service = await installedService(home);
  if (service !== null) service.requireOwnFile(`\`${ownCommand('service install --force')}\` replaces it`);
  if (before !== null && before !== name) (await restartDaemon(context, { name })).api.close();
  else await service?.renew({ cliPath, flags: mergedFlags(service.flags, flagWords({ name })), env: service.env });
  keepName(home.config, name);
  const done = before === name ? `this node is called ${name} already` : `renamed ${before} to ${name}`;
  printAnswer(context, { name, name_before: before }, [
    before === null ? `this node is called ${name} from its next start on` : done,
  ]);
  return 0;
}

/** Returns this node's present name. @throws MeshError `refused` if another node in reach has the `wanted` name */
async function nameToGiveUp(api: ApiClient, wanted: string): Promise<string> {
  const { nodes, local_node: self } = await api.call('status', {});
  // `--on` ignores case, so two names that differ only in case would be mixed up.
  const isSame = (name: string): boolean => name.toLowerCase() === wanted.toLowerCase();
  const other = nodes.find(({ id, name, reachable }) => id !== self && isSame(name) && reachable);
  if (other !== undefined) {
    const text = `another node (${other.id.slice(0, 8)}) is called ${other.name}; nothing was changed. Choose another name`;
    throw new MeshError('refused', text);
  }
  return (await api.call('settings', {})).name;
}

async function promoteCommand(context: CliContext, node: string): Promise<number> {
  const promoted = await withApi(context.connect, (api) => api.call('promote', { node }));
  const who = `${promoted.name} (${promoted.node.slice(0, 8)})`;
  printAnswer(context, promoted, [
    promoted.changed ? `${who} is an admin now: it may invite and revoke` : `${who} is an admin already`,
    ...promoted.notices,
  ]);
  return 0;
}

async function revokeCommand(context: CliContext, typed: string, isAgreed: boolean): Promise<number> {
  const asks = !isAgreed && process.stdin.isTTY && process.stderr.isTTY;
  const node = asks ? await agreedNode(context, typed) : typed;
  const revoked = await withApi(context.connect, (api) => api.call('revoke', { node }));
  printAnswer(context, revoked, [
    `revoked ${revoked.name} (${revoked.node.slice(0, 8)}): it may do nothing in this mesh any more`,
    ...revoked.notices,
  ]);
  return 0;
}

/** Asks the user to confirm, unless the daemon will refuse anyway. @returns the id of the node to revoke */
async function agreedNode(context: CliContext, typed: string): Promise<string> {
  const status = await withApi(context.connect, (api) => api.call('status', {}));
  const found = nodeMeant(typed, status);
  if (!found.ok) throw new MeshError(found.error.code, `${found.error.message}; nothing was changed`);
  const { id, name } = found.value;
  const isAdmin = status.nodes.some((node) => node.id === status.local_node && node.roles.includes('admin'));
  if (isAdmin && id !== status.local_node) {
    const effect = 'Its jobs end, and it can come back only by `meshwork leave` there and a new token.';
    await requireYes(`${effect}\nRevoke ${escapeControls(name)} (${id.slice(0, 8)}) for good?`);
  }
  return id;
}
