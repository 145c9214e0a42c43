import { isNodeName, MeshError, messageOf, MIB, NODE_NAME_CHARS_MAX, countOf, ownCommand } from '../../util/index.ts';
import { formatSshUrl, parseSshDestination } from '../../platform/ssh.ts';
import type { JoinReport, StatusReport } from '../../client/types.ts';
import { ifDown } from '../connect.ts';
import {
  type Added,
  type AddOptions,
  type Adding,
  install,
  link,
  ownNameIn,
  orStop,
  type Steps,
  allowLinkKey,
} from './install-steps.ts';
import { SURVEY_MS_MAX, surveyCommand, readSurvey, type MachineSurvey } from './machine-survey.ts';
import { RemoteNode } from './remote-node.ts';
import { linksWithoutAgent, SshSession } from './ssh-session.ts';
import { buildOf } from './own-package.ts';

const TOKEN_MS = 10 * 60_000;

/** Makes a machine that ssh reaches a node of this mesh, or updates a member. If a step fails, all are undone. */
export async function addMachine(
  target: string,
  options: AddOptions,
  parts: Pick<Adding, 'api' | 'cliPath' | 'sshKey' | 'say' | 'stop'>,
): Promise<Added> {
  const to = parseSshDestination(target);
  if (!to.ok) throw new MeshError('bad_argument', `${to.error}; nothing was changed`);
  const { host } = to.value;
  const { api, stop } = parts;
  if (options.name !== undefined && !isNodeName(options.name)) {
    const accepts = `1 to ${NODE_NAME_CHARS_MAX} of A-Z, a-z, 0-9, ".", "_" and "-"`;
    throw new MeshError('bad_argument', `--name ${options.name}: give ${accepts}; nothing was changed`);
  }
  const before = await api.call('status', {});
  // Only an admin gets a token, so this comes before anything is changed on the other machine.
  const { token } = await api.call('invite', { ttl_ms: TOKEN_MS, admin: false });
  const say = (text: string): void => {
    stop.throwIfAborted();
    parts.say(`${host}: ${text}`);
  };
  const ssh = await SshSession.open(to.value, options.sshOption ?? [], stop).catch(async (error: unknown) => {
    throw await undoSteps(error, { host, stop, undo: [] });
  });
  const adding: Adding = { ...parts, ssh, to: to.value, host, options, before, say, undo: [] };
  try {
    const { remote, ...added } = await takeSteps(token, adding).catch(async (error: unknown) => {
      ssh.carryOn();
      if (adding.undo.length > 0) {
        if (stop.aborted) parts.say(`${host}: undoing what was done there; a second signal ends this at once`);
        await ssh.waitForScript();
      }
      throw await undoSteps(error, adding);
    });
    // From here on nothing is undone, so the earlier version is not needed any more.
    ssh.carryOn();
    await remote?.forgetOld();
    return added;
  } finally {
    ssh.close();
  }
}

/** Makes the machine a node: surveys it, installs, starts, joins and links. A member is only updated. */
async function takeSteps(token: string, adding: Adding): Promise<Steps> {
  const { to, host, options, before, sshKey, stop } = adding;
  const survey = await surveyMachine(adding);
  if (survey.meshId === before.mesh_id) return updateMember(survey, adding);
  requireFreeName(options.name, before, host);
  const remote = await install(survey, adding);
  const { id, name } = await startNode(remote, survey, adding);
  const joined = await joinMesh(remote, { id, name, token }, adding);
  const sshUrl = formatSshUrl(to);
  if (options.linkKey === true) await allowLinkKey(adding);
  const address = await orStop(stop, link(id, sshUrl, adding));
  const needsAgent = address === sshUrl && !(await orStop(stop, linksWithoutAgent(to, sshKey)));
  // In these notices, "here" means the other machine.
  const itsNotices = joined.notices.map((notice) => `${host} says: ${notice}`);
  const notices = [...itsNotices, ...hintsAfterAdding(survey, host, needsAgent)];
  return { remote, change: 'added', node: id, name, host, address, notices };
}

function requireFreeName(name: string | undefined, { nodes }: StatusReport, host: string): void {
  const other = nodes.find((node) => node.name === name && node.state !== 'left');
  if (other === undefined) return;
  const text = `this mesh has a node of the name ${name} already (${other.id.slice(0, 8)}); nothing was changed at ${host}. Give another one with --name`;
  throw new MeshError('refused', text);
}

/** @throws MeshError if the machine can't be a node, or is in another mesh that has other nodes */
async function surveyMachine({ ssh, host, before, say }: Adding): Promise<MachineSurvey> {
  const { stdout, timedOut } = await ssh.run(surveyCommand(), { msMax: SURVEY_MS_MAX });
  if (timedOut) {
    const text = `the login shell of ${host} gave no answer within ${SURVEY_MS_MAX / 1000} s; nothing was changed there. See where \`ssh ${host}\` hangs: a profile there, such as ~/.profile, may wait for something`;
    throw new MeshError('timeout', text);
  }
  const survey = readSurvey(stdout, host);
  if (survey.members > 1 && survey.meshId !== before.mesh_id) {
    const text = `${host} is in another mesh, with ${countOf(survey.members - 1, 'other node')}; nothing was changed there. Run \`meshwork leave\` there first`;
    throw new MeshError('already_in_mesh', text);
  }
  const { platform, arch, nodeVersion, freeBytes } = survey;
  say(`${platform} ${arch}, Node.js ${nodeVersion}, ${Math.floor(freeBytes / MIB)} MiB free`);
  return survey;
}

/** Starts the node, or restarts it with the meshwork that was just installed. */
async function startNode(
  remote: RemoteNode,
  { hasHome }: MachineSurvey,
  { host, options: { name }, before, say, undo }: Adding,
): Promise<{ readonly id: string; readonly name: string }> {
  const running = hasHome ? await remote.status().catch(ifDown) : null;
  if (running === null) {
    const words = hasHome ? ['down'] : ['leave', '--purge', '--force'];
    undo.push({ what: 'its node', act: () => remote.command(words) });
    await remote.command(['up', ...(name === undefined ? [] : ['--name', name])]);
  } else {
    // This is undone last, when the earlier version is in its place again. The node gets its new name when it joins.
    undo.unshift({ what: 'its node', act: () => remote.restartOld(ownNameIn(running)) });
    await remote.command(['restart']);
  }
  const status = await remote.status();
  const own = name ?? ownNameIn(status) ?? host;
  requireFreeName(own, before, host);
  say(`started its node, ${own}`);
  return { id: status.local_node, name: own };
}

/** Has the new node join this mesh. It reaches this node through the connection of ssh. */
async function joinMesh(
  remote: RemoteNode,
  { id, name, token }: Readonly<Record<'id' | 'name' | 'token', string>>,
  { api, ssh, before, say, undo }: Adding,
): Promise<JoinReport> {
  const here = before.nodes.find((node) => node.id === before.local_node)?.addresses[0] ?? '';
  const port = await ssh.forward(here);
  undo.push({
    what: 'its membership',
    act: async () => {
      // The answer to a join may be lost on its way.
      const isMember = (await api.call('status', {})).nodes.some((node) => node.id === id);
      if (!isMember && (await remote.status()).mesh_id !== before.mesh_id) return;
      if (isMember) await api.call('revoke', { node: id });
      await remote.command(['leave', '--force']);
    },
  });
  const peers = port === null ? [] : ['--passing-peer', `127.0.0.1:${port}`];
  const joined = (await remote.command(['join', '-', '--name', name, ...peers], `${token}\n`)) as JoinReport;
  await ssh.endForward(here);
  say('joined this mesh');
  return joined;
}

/** Undoes the steps that were done. @returns the error for the user, with the state of the machine */
async function undoSteps(
  fault: unknown,
  { host, undo, stop }: Pick<Adding, 'host' | 'undo' | 'stop'>,
): Promise<unknown> {
  // Ctrl-C also ends each ssh, so the step may have failed because of that first.
  const error: unknown = stop.aborted ? stop.reason : fault;
  const left: string[] = [];
  for (const { what, act } of undo.toReversed())
    await act().catch((why: unknown) => left.push(`${what} (${messageOf(why)})`));
  if (!(error instanceof MeshError) || (undo.length === 0 && !stop.aborted)) return error;
  const state = left.length === 0 ? `${host} is as it was` : `at ${host} this could not be undone: ${left.join(', ')}`;
  return new MeshError(error.code, `${error.message.replace(/\.$/, '')}. ${state}`, error);
}

const hintsAfterAdding = ({ findsLocalBin }: MachineSurvey, host: string, needsAgent: boolean): string[] => [
  ...(needsAgent
    ? [
        'this link needs your ssh agent, which a daemon that starts with this machine does not have: give it a key of its own with `--link-key`, see "Links through ssh" in docs/cli.md',
      ]
    : []),
  `after a reboot its daemon has to be started; \`ssh ${host} '~/.local/bin/meshwork service install'\` has it start with the machine`,
  ...(findsLocalBin ? [] : ['there the command is ~/.local/bin/meshwork: that folder is not in its PATH']),
];

/**
 * Installs this machine's build on a member that `add` made before, if it has another one. The member's jobs run on.
 * Also starts its node if that is down, and links it again if it can't be reached.
 */
async function updateMember(survey: MachineSurvey, adding: Adding): Promise<Steps> {
  const { ssh, to, host, options, before, stop, say, undo } = adding;
  const own = buildOf(adding.cliPath);
  checkInstalled(survey, own.version, host);
  const remote = new RemoteNode(ssh, host, survey);
  const running = await remote.status().catch(ifDown);
  if (running === null) {
    undo.push({ what: 'its node', act: () => remote.command(['down']) });
    await remote.command(['up']);
    say('started its node');
  }
  const status = running ?? (await remote.status());
  const row = before.nodes.find(({ id }) => id === status.local_node);
  if (row === undefined) {
    const text = `${host} was revoked in this mesh, or is no member any more. It first leaves: \`ssh ${host} '~/.local/bin/meshwork leave'\``;
    throw new MeshError('already_in_mesh', text);
  }
  const isSame = survey.installed?.hash === own.hash;
  if (!isSame) {
    // This is undone last, when the earlier version is in its place again.
    if (running !== null) undo.unshift({ what: 'its node', act: () => remote.restartOld(ownNameIn(running)) });
    await install(survey, adding);
    await remote.command(['restart']);
    say('restarted its node, and its jobs ran on');
  }
  if (options.linkKey === true) await allowLinkKey(adding);
  const isLinked = isSame && row.reachable;
  const linkedAt = row.linked_through ?? row.addresses[0] ?? '';
  const address = isLinked ? linkedAt : await orStop(stop, link(row.id, formatSshUrl(to), adding));
  const { name } = row;
  const rename = `its name stays ${name}: \`ssh ${host} '~/.local/bin/meshwork rename ${options.name}'\` changes it`;
  const notices = options.name === undefined || options.name === name ? [] : [rename];
  const change = isSame ? 'none' : 'updated';
  return { remote: isSame ? null : remote, change, node: row.id, name, host, address, notices };
}

/** @throws MeshError if `add` did not install the member's meshwork, or if that is newer than this machine's */
function checkInstalled({ installed }: MachineSurvey, version: string, host: string): void {
  if (installed === null) {
    const byHand = `Where its port cannot be reached, \`${ownCommand(`restart --peer ssh://${host}`)}\` links to it through ssh`;
    const text = `${host} is in this mesh already, and its meshwork was not installed by \`add\`; nothing was changed. Run \`${ownCommand('upgrade')}\`, or update it as it was installed, then run \`meshwork restart\` there. ${byHand}`;
    throw new MeshError('already_in_mesh', text);
  }
  if (installed.version.localeCompare(version, 'en', { numeric: true }) <= 0) return;
  const text = `${host} has meshwork ${installed.version}, which is newer than this machine's ${version}; nothing was changed`;
  throw new MeshError('refused', `${text}. Install that version here`);
}
