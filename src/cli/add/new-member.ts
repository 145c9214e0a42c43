import { cliCommand, MeshError, ID_CHARS_SHOWN, type NodeId } from '../../util/index.ts';
import { formatSshUrl } from '../../platform/ssh.ts';
import type { JoinReport, NodeReport, StatusReport } from '../../client/types.ts';
import { nullIfDown } from '../command-context.ts';
import type { RemoteNode } from './remote-node.ts';
import { linksWithoutAgent } from './ssh-session.ts';
import { denialNotices } from '../../client/link-reports.ts';
import type { MachineSurvey } from './survey/machine-survey.ts';
import {
  type Addition,
  allowLinkKey,
  install,
  link,
  ownNameIn,
  type StepsResult,
  unlessAborted,
} from './shared-steps.ts';

/** Installs meshwork, starts its node, has that join by the token, and links this node to it. */
export async function addNewMember(
  survey: MachineSurvey,
  token: string,
  addition: Addition,
): Promise<StepsResult> {
  const { api, to, host, options, before, sshKey, stop } = addition;
  if (options.name !== undefined) requireFreeName(options.name, before, host);

  const remote = await install(survey, addition);
  const node = await startNode(remote, survey, addition);
  const joined = await joinMesh(remote, node, token, addition);
  const { id } = node;
  const name = joined.numbered_name ?? node.name;

  await api.call('installed', { node: id as NodeId });
  if (options.linkKey === true) await allowLinkKey(addition);
  await remote.noteMadeFolders();

  const sshUrl = formatSshUrl(to);
  const address = await unlessAborted(stop, link(id, sshUrl, addition));
  const needsAgent =
    address === sshUrl && !(await unlessAborted(stop, linksWithoutAgent(to, sshKey, stop)));

  // The other machine wrote these notices, and "here" in them means that machine, so each is
  // prefixed with its name.
  const itsNotices = joined.notices.map((notice) => `${host} says: ${notice}`);
  const denials = await unlessAborted(stop, denialNotices(api, id));
  const notices = [...itsNotices, ...denials, ...hintsAfterAdding(survey, needsAgent)];
  return { remote, change: 'added', node: id, name, host, address, notices };
}

const namesakesOf = (name: string, { nodes }: StatusReport): NodeReport[] =>
  nodes.filter((node) => node.name === name && node.state !== 'left');

function requireFreeName(name: string, status: StatusReport, host: string): void {
  const namesakes = namesakesOf(name, status);
  const other = namesakes.find(({ state }) => state === 'alive') ?? namesakes[0];
  if (other === undefined) return;

  const id = other.id.slice(0, ID_CHARS_SHOWN);
  const taken = `this mesh has a node of the name ${name} already (${id})`;
  const text =
    other.state === 'alive'
      ? `${taken}; nothing was changed at ${host}. Give another one with --name`
      : `${taken}, which is unreachable; nothing was changed at ${host}. If that is this machine before it was reinstalled, run \`${cliCommand(`revoke ${id}`)}\` first. Otherwise give another name with --name`;
  throw new MeshError('refused', text);
}

interface NewNode {
  readonly id: string;
  readonly name: string;
  /** A living member has the name and nobody chose it, so the node's `join` numbers it. */
  readonly getsNumber: boolean;
}

async function startNode(
  remote: RemoteNode,
  { hasHome }: MachineSurvey,
  addition: Addition,
): Promise<NewNode> {
  const { host, options, before, say, undo } = addition;
  const { name } = options;

  const runningStatus = hasHome ? await remote.status().catch(nullIfDown) : null;
  if (runningStatus === null) {
    const undoWords = hasHome ? ['down'] : ['leave', '--purge', '--force'];
    undo.add('its node', () => remote.command(undoWords));
    await remote.command(['up', ...(name === undefined ? [] : ['--name', name])]);
  } else {
    // This is undone last, since the earlier version must be back in place for the restart.
    undo.addAsLast('its node', () => remote.restartOld(ownNameIn(runningStatus)));
    // The node gets its new name when it joins.
    await remote.command(['restart']);
  }

  const status = await remote.status();
  const nodeName = name ?? ownNameIn(status) ?? host;
  const isBorneByLiving = namesakesOf(nodeName, before).some(({ state }) => state === 'alive');
  const getsNumber = isBorneByLiving && status.named_after_host === true;
  // The refusal must come before the join, since undoing a join costs the machine its key.
  if (!getsNumber) requireFreeName(nodeName, before, host);

  say(`started its node, ${nodeName}`);
  return { id: status.local_node, name: nodeName, getsNumber };
}

/** The new node reaches this one through a port that ssh forwards. */
async function joinMesh(
  remote: RemoteNode,
  { id, name, getsNumber }: NewNode,
  token: string,
  addition: Addition,
): Promise<JoinReport> {
  const { ssh, before, say, undo } = addition;
  const ownAddress = before.nodes.find((node) => node.id === before.local_node)?.addresses[0] ?? '';
  const port = await ssh.forward(ownAddress);
  undo.add('its membership', () => undoJoin(remote, id, addition));

  const nameFlags = getsNumber ? [] : ['--name', name];
  const peerFlags = port === null ? [] : ['--passing-peer', `127.0.0.1:${port}`];
  const words = ['join', '-', ...nameFlags, ...peerFlags];
  const joined = (await remote.command(words, `${token}\n`)) as JoinReport;
  await ssh.endForward(ownAddress);

  say('joined this mesh');
  return joined;
}

/** The join may have succeeded although its answer was lost, so both nodes are asked. */
async function undoJoin(remote: RemoteNode, id: string, { api, before }: Addition): Promise<void> {
  const { nodes } = await api.call('status', {});
  const isMember = nodes.some((node) => node.id === id);
  if (!isMember && (await remote.status()).mesh_id !== before.mesh_id) return;

  if (isMember) await api.call('revoke', { node: id });
  await remote.command(['leave', '--force']);
}

function hintsAfterAdding(survey: MachineSurvey, needsAgent: boolean): string[] {
  const hints: string[] = [];
  if (needsAgent)
    hints.push(
      'this link needs your ssh agent, which a daemon that starts with this machine does not have: give it a key of its own with `--link-key`, see "Links through ssh" in docs/reference/commands.md',
    );
  if (!survey.findsLocalBin)
    hints.push('there the command is ~/.local/bin/meshwork: that folder is not in its PATH');
  return hints;
}
