// The steps of `meshwork add`, for new machines and for updates, and how they are undone.
import { once } from 'node:events';
import {
  countOf,
  isNodeName,
  MeshError,
  messageOf,
  MIB,
  type NodeId,
  cliCommand,
} from '../../util/index.ts';
import { formatSshUrl, parseSshDestination, type SshDestination } from '../../platform/ssh.ts';
import type { ApiClient, JoinReport, NodeReport, StatusReport } from '../../client/types.ts';
import { nullIfDown } from '../command-context.ts';
import { type MachineSurvey, remoteNode, type RemoteNode, surveyMachine } from './remote-node.ts';
import { linkKey, linksWithoutAgent, SshSession } from './ssh-session.ts';
import { denialNotices } from '../../client/link-reports.ts';
import { buildOf } from '../../client/program-folder.ts';
import { pollFor } from '../../platform/pause.ts';
import { quote } from '../argument-bytes.ts';
import { NAME_RULE } from '../mesh/up-flags.ts';

/** How long to wait for a new member's addresses, and then again for the link to it. */
const STATUS_WAIT_MS_MAX = 30_000;
const POLL_MS = 50;

export interface AddOptions {
  readonly name?: string;
  readonly sshOption?: readonly string[];
  readonly linkKey?: boolean;
}

interface AddResult {
  /**
   * `added`: the machine was not a member. `updated`: it had another build of meshwork. `none`: it
   * had this build.
   */
  readonly change: 'added' | 'updated' | 'none';
  readonly node: string;
  readonly name: string;
  readonly host: string;
  /** The address that its link uses: `HOST:PORT`, or `ssh://…` if its port cannot be reached. */
  readonly address: string;
  readonly notices: readonly string[];
}

type StepsResult = AddResult & {
  /** The machine, which still keeps its earlier version; null if none was replaced. */
  readonly remote: RemoteNode | null;
};

interface AddState {
  readonly api: ApiClient;
  readonly cliPath: string;
  /** Where this node keeps its key for links through ssh. */
  readonly sshKey: string;
  readonly ssh: SshSession;
  readonly to: SshDestination;
  readonly host: string;
  readonly options: AddOptions;
  /** The mesh before any step. */
  readonly before: StatusReport;
  readonly say: (text: string) => void;
  /**
   * When aborted, the step in progress ends and all steps are undone. Its reason is the error for
   * the user.
   */
  readonly stop: AbortSignal;
  /** How to undo each step that was done. After a failure, the entries are run in reverse order. */
  readonly undo: { readonly what: string; readonly act: () => Promise<unknown> }[];
}

/**
 * Copies meshwork to the machine and installs it there, in place of an earlier version. Both can be
 * undone.
 */
export async function install(
  survey: MachineSurvey,
  { ssh, cliPath, host, say, undo }: AddState,
): Promise<RemoteNode> {
  const remote = remoteNode(ssh, host, survey);
  undo.push({ what: 'its copy of meshwork', act: () => remote.removeUnpacked() });
  await remote.unpack(cliPath);
  // As with `upgrade`, no build is replaced by one that can't run a job. A first installation has
  // nothing to lose.
  if (survey.installed !== null) await remote.proveUnpacked();
  undo.push({ what: 'its copy of meshwork', act: () => remote.restoreOld() });
  await remote.install();
  say('copied meshwork to ~/.local/lib/meshwork');
  return remote;
}

const ownNameIn = ({ nodes, local_node: own }: StatusReport): string | undefined =>
  nodes.find(({ id }) => id === own)?.name;

/**
 * Links this node to the new one, through ssh if its port can't be reached.
 * @returns the address that answered
 */
export async function link(
  id: string,
  sshUrl: string,
  { api, host, say }: AddState,
): Promise<string> {
  const addresses = await waitForStatus(api, id, ({ addresses: said }) =>
    said.length > 0 ? said : null,
  );
  const { address } = await api
    .call('reach', { node: id as NodeId, peers: [...addresses, sshUrl] })
    .catch((error: unknown) => {
      const text = `${host} is a member, but no link to it stands: ${messageOf(error)}. Open its port, or let \`ssh -o BatchMode=yes ${host} true\` work with the settings in ~/.ssh/config alone`;
      throw new MeshError('node_unreachable', text, error);
    });
  await waitForStatus(api, id, ({ reachable }) => reachable || null);
  say(
    address === sshUrl
      ? `linked through ssh, since its port cannot be reached`
      : `linked at ${address}`,
  );
  return address;
}

/**
 * Waits until a node's status has what `find` looks for.
 * @throws MeshError `timeout` after STATUS_WAIT_MS_MAX
 */
async function waitForStatus<T>(
  api: ApiClient,
  id: string,
  find: (node: NodeReport) => T | null,
): Promise<T> {
  const findIn = ({ nodes }: StatusReport): T | null =>
    nodes.filter((one) => one.id === id).map(find)[0] ?? null;
  const found = await pollFor(
    () => api.call('status', {}).then(findIn),
    POLL_MS,
    STATUS_WAIT_MS_MAX,
  );
  if (found !== null) return found;
  throw new MeshError(
    'timeout',
    `nothing was heard of its node within ${STATUS_WAIT_MS_MAX / 1000} s`,
  );
}

/**
 * Waits for a step unless `stop` is aborted. The step must change nothing, since an aborted one is
 * not undone.
 */
async function unlessAborted<T>(stop: AbortSignal, waited: Promise<T>): Promise<T> {
  const stopped = stop.aborted ? Promise.resolve() : once(stop, 'abort');
  return Promise.race([waited, stopped.then(() => Promise.reject<T>(stop.reason as Error))]);
}

/** A script that removes a key from a file. The other keys stay even if the disk is full. */
export const withoutKey = (key: string, file: string): string =>
  `umask 077; awk -v key=${quote(key)} 'index($0, key) == 0' ${file} > ${file}.new && mv ${file}.new ${file} || { rm -f ${file}.new; exit 1; }`;

/**
 * For `meshwork add --link-key`: lets this node's ssh key log in at the machine, but only to run
 * `meshwork link`.
 */
async function allowLinkKey({ ssh, sshKey, say, undo, stop }: AddState): Promise<void> {
  const key = await linkKey(sshKey, stop);
  const line = `restrict,command="~/.local/bin/meshwork link" ${key}`;
  const file = '~/.ssh/authorized_keys';
  // If an earlier `add` installed the key, register no undo step: a failure of this `add` must not
  // remove it.
  if ((await ssh.run(`grep -qF ${quote(key)} ${file}`)).code === 0) return;
  undo.push({
    what: `the key in ${file}`,
    act: () => ssh.mustRun('removing the key', withoutKey(key, file)),
  });
  // If the last line has no newline, the new key would become a part of it.
  const end = `[ -z "$(tail -c 1 ${file} 2>/dev/null)" ] || echo >> ${file}`;
  const add = `printf '%s\\n' ${quote(line)} >> ${file}`;
  await ssh.mustRun('allowing the key', `umask 077; mkdir -p ~/.ssh; ${end}; ${add}`);
  say(`allowed this node's key to link, and nothing else, in ${file}`);
}

const TOKEN_MS = 10 * 60_000;

/**
 * Makes a machine that ssh reaches a node of this mesh, or updates a member. If a step fails, all
 * are undone.
 */
export async function addMachine(
  target: string,
  options: AddOptions,
  parts: Pick<AddState, 'api' | 'cliPath' | 'sshKey' | 'say' | 'stop'>,
): Promise<AddResult> {
  const to = parseSshDestination(target);
  if (!to.ok) throw new MeshError('bad_argument', `${to.error}; nothing was changed`);
  const { host } = to.value;
  const { api, stop } = parts;
  if (options.name !== undefined && !isNodeName(options.name))
    throw new MeshError(
      'bad_argument',
      `--name ${options.name}: give ${NAME_RULE}; nothing was changed`,
    );
  const before = await api.call('status', {});
  // Only an admin can get a token, so ask for it before anything is changed on the other machine.
  const { token } = await api.call('invite', { ttl_ms: TOKEN_MS, admin: false });
  const say = (text: string): void => {
    stop.throwIfAborted();
    parts.say(`${host}: ${text}`);
  };
  const ssh = await SshSession.open(to.value, options.sshOption ?? [], stop).catch(
    async (error: unknown) => {
      throw await undoSteps(error, { host, stop, undo: [] });
    },
  );
  const adding: AddState = { ...parts, ssh, to: to.value, host, options, before, say, undo: [] };
  try {
    const { remote, ...added } = await takeSteps(token, adding).catch(async (error: unknown) => {
      ssh.ignoreAbort();
      if (adding.undo.length > 0) {
        if (stop.aborted)
          parts.say(`${host}: undoing what was done there; a second signal ends this at once`);
        await ssh.waitForScript();
      }
      throw await undoSteps(error, adding);
    });
    // From here on nothing is undone, so the earlier version is not needed any more.
    ssh.ignoreAbort();
    await remote?.forgetOld();
    return added;
  } finally {
    ssh.close();
  }
}

async function takeSteps(token: string, adding: AddState): Promise<StepsResult> {
  const { to, host, options, before, sshKey, stop } = adding;
  const survey = await checkedSurvey(adding);
  if (survey.meshId === before.mesh_id) return updateMember(survey, adding);
  requireFreeName(options.name, before, host);
  const remote = await install(survey, adding);
  const { id, name } = await startNode(remote, survey, adding);
  const joined = await joinMesh(remote, { id, name }, token, adding);
  const sshUrl = formatSshUrl(to);
  if (options.linkKey === true) await allowLinkKey(adding);
  await remote.noteMadeFolders();
  const address = await unlessAborted(stop, link(id, sshUrl, adding));
  const needsAgent =
    address === sshUrl && !(await unlessAborted(stop, linksWithoutAgent(to, sshKey, stop)));
  // The other machine wrote these notices, and "here" in them means that machine, so each is
  // prefixed with its name.
  const itsNotices = joined.notices.map((notice) => `${host} says: ${notice}`);
  const denials = await unlessAborted(stop, denialNotices(adding.api, id));
  const notices = [...itsNotices, ...denials, ...hintsAfterAdding(survey, host, needsAgent)];
  return { remote, change: 'added', node: id, name, host, address, notices };
}

/** @throws MeshError if the machine can't be a node, or is in another mesh that has other nodes */
async function checkedSurvey({ ssh, host, before, say }: AddState): Promise<MachineSurvey> {
  const survey = await surveyMachine(ssh, host);
  if (survey.members > 1 && survey.meshId !== before.mesh_id) {
    const text = `${host} is in another mesh, with ${countOf(survey.members - 1, 'other node')}; nothing was changed there. Run \`meshwork leave\` there first`;
    throw new MeshError('already_in_mesh', text);
  }
  const { platform, arch, nodeVersion, freeBytes } = survey;
  say(`${platform} ${arch}, Node.js ${nodeVersion}, ${Math.floor(freeBytes / MIB)} MiB free`);
  return survey;
}

function requireFreeName(name: string | undefined, { nodes }: StatusReport, host: string): void {
  const other = nodes.find((node) => node.name === name && node.state !== 'left');
  if (other === undefined) return;
  const text = `this mesh has a node of the name ${name} already (${other.id.slice(0, 8)}); nothing was changed at ${host}. Give another one with --name`;
  throw new MeshError('refused', text);
}

type NewNode = Readonly<Record<'id' | 'name', string>>;

/** Starts the node, or restarts it with the meshwork that was just installed. */
async function startNode(
  remote: RemoteNode,
  { hasHome }: MachineSurvey,
  adding: AddState,
): Promise<NewNode> {
  const { host, options, before, say, undo } = adding;
  const { name } = options;
  const running = hasHome ? await remote.status().catch(nullIfDown) : null;
  if (running === null) {
    const words = hasHome ? ['down'] : ['leave', '--purge', '--force'];
    undo.push({ what: 'its node', act: () => remote.command(words) });
    await remote.command(['up', ...(name === undefined ? [] : ['--name', name])]);
  } else {
    // This undo step runs last, after the earlier version is restored. The node gets its new name
    // when it joins.
    undo.unshift({ what: 'its node', act: () => remote.restartOld(ownNameIn(running)) });
    await remote.command(['restart']);
  }
  const status = await remote.status();
  const own = name ?? ownNameIn(status) ?? host;
  requireFreeName(own, before, host);
  say(`started its node, ${own}`);
  return { id: status.local_node, name: own };
}

/**
 * Has the new node join this mesh. The new node reaches this one through a port that ssh forwards.
 */
async function joinMesh(
  remote: RemoteNode,
  { id, name }: NewNode,
  token: string,
  adding: AddState,
): Promise<JoinReport> {
  const { api, ssh, before, say, undo } = adding;
  const here = before.nodes.find((node) => node.id === before.local_node)?.addresses[0] ?? '';
  const port = await ssh.forward(here);
  undo.push({
    what: 'its membership',
    act: async () => {
      // The join may have succeeded although its answer was lost, so check both nodes.
      const isMember = (await api.call('status', {})).nodes.some((node) => node.id === id);
      if (!isMember && (await remote.status()).mesh_id !== before.mesh_id) return;
      if (isMember) await api.call('revoke', { node: id });
      await remote.command(['leave', '--force']);
    },
  });
  const peers = port === null ? [] : ['--passing-peer', `127.0.0.1:${port}`];
  const joined = (await remote.command(
    ['join', '-', '--name', name, ...peers],
    `${token}\n`,
  )) as JoinReport;
  await ssh.endForward(here);
  say('joined this mesh');
  return joined;
}

/**
 * Undoes the steps that were done.
 * @returns the error for the user, with the state of the machine
 */
async function undoSteps(
  fault: unknown,
  adding: Pick<AddState, 'host' | 'undo' | 'stop'>,
): Promise<unknown> {
  const { host, undo, stop } = adding;
  // Ctrl-C also kills each ssh process, which may fail the step first. Report the interruption, not
  // that failure.
  const error: unknown = stop.aborted ? stop.reason : fault;
  const left: string[] = [];
  for (const { what, act } of undo.toReversed())
    await act().catch((why: unknown) => left.push(`${what} (${messageOf(why)})`));
  if (!(error instanceof MeshError) || (undo.length === 0 && !stop.aborted)) return error;
  const state =
    left.length === 0
      ? `${host} is as it was`
      : `at ${host} this could not be undone: ${left.join(', ')}`;
  return new MeshError(error.code, `${error.message.replace(/\.$/, '')}. ${state}`, error);
}

const hintsAfterAdding = (
  { findsLocalBin }: MachineSurvey,
  host: string,
  needsAgent: boolean,
): string[] => [
  ...(needsAgent
    ? [
        'this link needs your ssh agent, which a daemon that starts with this machine does not have: give it a key of its own with `--link-key`, see "Links through ssh" in docs/reference/commands.md',
      ]
    : []),
  `after a reboot its daemon has to be started; \`ssh ${host} '~/.local/bin/meshwork service install'\` has it start with the machine`,
  ...(findsLocalBin
    ? []
    : ['there the command is ~/.local/bin/meshwork: that folder is not in its PATH']),
];

/**
 * Installs this machine's build on a member that `add` made before, if the builds differ. The
 * member's jobs go on. Also starts its node if that is down, and links it again if it can't be
 * reached.
 */
async function updateMember(survey: MachineSurvey, adding: AddState): Promise<StepsResult> {
  const { ssh, to, host, options, before, stop, say, undo } = adding;
  const own = buildOf(adding.cliPath);
  checkInstalled(survey, own.version, host);
  const remote = remoteNode(ssh, host, survey);
  const running = await remote.status().catch(nullIfDown);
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
    // This undo step runs last, after the earlier version is restored.
    if (running !== null)
      undo.unshift({ what: 'its node', act: () => remote.restartOld(ownNameIn(running)) });
    await install(survey, adding);
    await remote.command(['restart']);
    say('restarted its node, and its jobs ran on');
  }
  if (options.linkKey === true) await allowLinkKey(adding);
  await remote.noteMadeFolders();
  const isLinked = isSame && row.reachable;
  const linkedAt = row.linked_through ?? row.addresses[0] ?? '';
  const address = isLinked
    ? linkedAt
    : await unlessAborted(stop, link(row.id, formatSshUrl(to), adding));
  const { name } = row;
  const rename = `its name stays ${name}: \`ssh ${host} '~/.local/bin/meshwork rename ${options.name}'\` changes it`;
  const denials = await unlessAborted(stop, denialNotices(adding.api, row.id));
  const notices = [
    ...denials,
    ...(options.name === undefined || options.name === name ? [] : [rename]),
  ];
  const change = isSame ? 'none' : 'updated';
  return { remote: isSame ? null : remote, change, node: row.id, name, host, address, notices };
}

/**
 * @throws MeshError if `add` did not install the member's meshwork, or if that is newer than this
 *   machine's
 */
function checkInstalled({ installed }: MachineSurvey, version: string, host: string): void {
  if (installed === null) {
    const byHand = `Where its port cannot be reached, \`${cliCommand(`restart --peer ssh://${host}`)}\` links to it through ssh`;
    const text = `${host} is in this mesh already, and its meshwork was not installed by \`add\`; nothing was changed. Run \`${cliCommand('upgrade')}\`, or update it as it was installed, then run \`meshwork restart\` there. ${byHand}`;
    throw new MeshError('already_in_mesh', text);
  }
  if (installed.version.localeCompare(version, 'en', { numeric: true }) <= 0) return;
  const text = `${host} has meshwork ${installed.version}, which is newer than this machine's ${version}; nothing was changed`;
  throw new MeshError('refused', `${text}. Install that version here`);
}
