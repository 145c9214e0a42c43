import { existsSync } from 'node:fs';
import {
  escapeControls,
  isNodeName,
  cliCommand,
  ID_CHARS_SHOWN,
  nothingChanged,
} from '../../util/index.ts';
import type { ApiClient } from '../../client/api-client.ts';
import {
  checkSettings,
  installedService,
  saveName,
  mergedFlags,
} from '../../client/daemon-control.ts';
import { isAdminHere, requireOnlyMember } from '../../client/nodes.ts';
import {
  askDaemon,
  type CliCommand,
  type CliContext,
  nullIfDown,
  withApi,
} from '../command-context.ts';
import { nameAndId, printAnswer } from '../output/print.ts';
import { quote } from '../argument-bytes.ts';
import { restartDaemon } from './restart-command.ts';
import { flagWords, NAME_RULE } from './up-flags.ts';
import { requireYes } from '../output/questions.ts';

export function addMemberCommands(program: CliCommand): void {
  const nodeHelp = 'its name, or the start of its id';
  program
    .subcommand('rename', 'give this node another name, for good; jobs run on meanwhile')
    .argument('<name>', NAME_RULE)
    .example('meshwork rename desk')
    .runs(renameCommand);
  program
    .subcommand(
      'promote',
      'make another node an admin, for good: it may then invite and revoke, too',
    )
    .argument('<node>', nodeHelp)
    .example('meshwork promote laptop')
    .runs(promoteCommand);
  program
    .subcommand(
      'revoke',
      'exclude another node for good: for a machine that was lost, stolen or given away',
    )
    .argument('<node>', nodeHelp)
    .option('-y, --yes', 'do not ask at a terminal')
    .example('meshwork revoke laptop')
    .runs(revokeCommand);
}

/**
 * `rename`: writes the name to the settings, and to the flags of the daemon or its service, which
 * override them.
 */
async function renameCommand(context: CliContext, name: string): Promise<void> {
  const { home } = context;
  if (!isNodeName(name))
    throw nothingChanged('bad_argument', `"${name}" is no name: give ${NAME_RULE}`);

  const oldName = await withApi(context.connect, (api) => nameBeforeRename(api, name)).catch(
    nullIfDown,
  );
  if (oldName === null && !existsSync(home.identity)) {
    const text = `there is no node in ${home.path}`;
    const remedy = `\`${cliCommand('up --name NAME')}\` makes one`;
    throw nothingChanged('daemon_not_running', text, remedy);
  }
  await checkSettings(home, { name });

  await putNameIntoFlags(context, name, oldName);
  await saveName(home.config, name);
  printAnswer(context, { name, name_before: oldName }, [renamedText(oldName, name)]);
}

/** @param oldName the name of the daemon; null if it is down */
async function putNameIntoFlags(context: CliContext, name: string, oldName: string | null) {
  const service = await installedService(context.home);
  service?.requireOwnFile();

  if (oldName !== null && oldName !== name) {
    const { api } = await restartDaemon(context, { name });
    api.close();
  } else if (service !== null) {
    const flags = mergedFlags(service.flags, flagWords({ name }));
    await service.renew({ cliPath: context.cliPath, flags, env: service.env });
  }
}

function renamedText(oldName: string | null, name: string): string {
  if (oldName === null) return `this node is called ${name} from its next start on`;
  return oldName === name ? `this node is called ${name} already` : `renamed ${oldName} to ${name}`;
}

/**
 * Returns this node's present name.
 * @throws MeshError `refused` if another node in reach has the `wanted` name
 */
async function nameBeforeRename(api: ApiClient, wanted: string): Promise<string> {
  const { nodes, local_node: self } = await api.call('status', {});
  // `--on` ignores case, so two names that differ only in case would be mixed up.
  const isSame = (name: string): boolean => name.toLowerCase() === wanted.toLowerCase();
  const other = nodes.find(({ id, name, reachable }) => id !== self && isSame(name) && reachable);
  if (other !== undefined) {
    const text = `another node (${other.id.slice(0, ID_CHARS_SHOWN)}) is called ${other.name}`;
    throw nothingChanged('refused', text, 'Choose another name');
  }
  return (await api.call('settings', {})).name;
}

async function promoteCommand(context: CliContext, node: string): Promise<void> {
  const promoted = await askDaemon(context.connect, 'promote', { node });
  const who = nameAndId(promoted.name, promoted.node);
  printAnswer(context, promoted, [
    promoted.changed
      ? `${who} is an admin now: it may invite and revoke`
      : `${who} is an admin already`,
    ...promoted.notices,
  ]);
}

async function revokeCommand(
  context: CliContext,
  typed: string,
  { yes }: { readonly yes?: boolean },
): Promise<void> {
  const asks = yes !== true && process.stdin.isTTY && process.stderr.isTTY;
  const node = asks ? await confirmRevoke(context, typed) : typed;
  const revoked = await askDaemon(context.connect, 'revoke', { node });
  printAnswer(context, revoked, [
    `revoked ${nameAndId(revoked.name, revoked.node)}: it may do nothing in this mesh any more`,
    ...revoked.notices,
  ]);
}

/**
 * Asks the user to confirm, unless the daemon will refuse anyway.
 * @returns the id of the node to revoke
 */
async function confirmRevoke(context: CliContext, typed: string): Promise<string> {
  const status = await askDaemon(context.connect, 'status', {});
  const { id, name } = requireOnlyMember(typed, status);

  if (isAdminHere(status) && id !== status.local_node) {
    const effect =
      'Its jobs end, and it can come back only by `meshwork leave` there and a new token.';
    await requireYes(`${effect}\nRevoke ${nameAndId(escapeControls(name), id)} for good?`);
  }
  return id;
}

export function addDrainCommands(program: CliCommand): void {
  const nodeHelp = 'its name, or the start of its id; without it: this node';
  program
    .subcommand(
      'drain',
      'run no new jobs of other nodes until `undrain`, even after restarts; jobs that run there continue',
    )
    .argument('[node]', nodeHelp)
    .example('meshwork drain && meshwork status --watch')
    .runs((context, node?: string) => drainCommand(context, node, true));
  program
    .subcommand('undrain', 'run jobs of other nodes again')
    .argument('[node]', nodeHelp)
    .example('meshwork undrain laptop')
    .runs((context, node?: string) => drainCommand(context, node, false));
}

/** @param typed the node's name or id as the user typed it; undefined means this node */
async function drainCommand(
  context: CliContext,
  typed: string | undefined,
  drain: boolean,
): Promise<void> {
  const params = { drain, ...(typed === undefined ? {} : { node: typed }) };
  const report = await askDaemon(context.connect, 'drain', params);

  const { node, name, changed, notices } = report;
  const who = nameAndId(name, node);
  // Names the node as it was typed, because other nodes may have the same name.
  const undrain = cliCommand(typed === undefined ? 'undrain' : `undrain ${quote(typed)}`);
  const done = drain
    ? `drained ${who}: it takes no new jobs of others until \`${undrain}\`; jobs that run there continue`
    : `undrained ${who}: it takes jobs of others again`;
  const already = `${who} ${drain ? 'was drained already' : 'was not drained'}: nothing was changed`;
  printAnswer(context, report, [changed ? done : already, ...notices]);
}
