import { MeshError, cliCommand, nothingChanged } from '../../util/index.ts';
import { formatSshUrl } from '../../platform/ssh.ts';
import type { NodeReport, StatusReport } from '../../client/types.ts';
import { nullIfDown } from '../command-context.ts';
import { remoteNode, type RemoteNode } from './remote-node.ts';
import { denialNotices } from '../../client/link-reports.ts';
import { buildOf } from '../../client/program-folder.ts';
import type { MachineSurvey } from './survey/machine-survey.ts';
import {
  type Addition,
  type AddResult,
  allowLinkKey,
  install,
  link,
  ownNameIn,
  type StepsResult,
  unlessAborted,
} from './shared-steps.ts';

/**
 * Installs this machine's build on a member that `add` made before, if the builds differ. The
 * member's jobs go on. Also starts its node if that is down, and links it again if it can't be
 * reached.
 */
export async function updateMember(
  survey: MachineSurvey,
  addition: Addition,
): Promise<StepsResult> {
  const { api, ssh, host, options, before, stop } = addition;
  const ownBuild = buildOf(addition.cliPath);
  checkInstalled(survey, ownBuild.version, host);

  const remote = remoteNode(ssh, host, survey);
  const running = await remote.status().catch(nullIfDown);
  const status = running ?? (await startStoppedNode(remote, addition));
  const member = requireMember(status.local_node, before, host);

  // Its daemon may be older than the package that lies there.
  const { version } = status.nodes.find(({ id }) => id === member.id) ?? member;
  const hasThisBuild = survey.installed?.hash === ownBuild.hash && version === ownBuild.version;
  const ofRestart = hasThisBuild ? [] : await replaceBuild(remote, survey, running, addition);
  if (options.linkKey === true) await allowLinkKey(addition);
  await remote.noteMadeFolders();

  const address =
    hasThisBuild && member.reachable
      ? (member.linked_through ?? member.addresses[0] ?? '')
      : await unlessAborted(stop, link(member.id, formatSshUrl(addition.to), addition));
  const denials = await unlessAborted(stop, denialNotices(api, member.id));

  const { id: node, name } = member;
  const notices = [...ofRestart, ...denials, ...nameNotices(name, addition)];
  return { remote, change: hasThisBuild ? 'none' : 'updated', node, name, host, address, notices };
}

async function startStoppedNode(
  remote: RemoteNode,
  { undo, say }: Addition,
): Promise<StatusReport> {
  undo.add('its node', () => remote.command(['down']));
  await remote.command(['up']);
  say('started its node');
  return remote.status();
}

function requireMember(id: string, { nodes }: StatusReport, host: string): NodeReport {
  const member = nodes.find((node) => node.id === id);
  if (member !== undefined) return member;
  const text = `${host} was revoked in this mesh, or is no member any more. It first leaves: \`ssh ${host} '~/.local/bin/meshwork leave'\``;
  throw new MeshError('already_in_mesh', text);
}

/**
 * @param running the status of its daemon before `add`; null if that was down
 * @returns the notices of the restart
 */
async function replaceBuild(
  remote: RemoteNode,
  survey: MachineSurvey,
  running: StatusReport | null,
  addition: Addition,
): Promise<string[]> {
  const { host, undo, say } = addition;
  // This is undone last, since the earlier version must be back in place for the restart.
  if (running !== null) undo.addAsLast('its node', () => remote.restartOld(ownNameIn(running)));

  await install(survey, addition);
  const { notices } = (await remote.command(['restart'])) as Pick<AddResult, 'notices'>;
  say('restarted its node');
  return notices.map((notice) => `${host} says: ${notice}`);
}

function nameNotices(name: string, { options, host }: Addition): string[] {
  if (options.name === undefined || options.name === name) return [];
  const rename = `ssh ${host} '~/.local/bin/meshwork rename ${options.name}'`;
  return [`its name stays ${name}: \`${rename}\` changes it`];
}

/**
 * @throws MeshError if `add` did not install the member's meshwork, or if that is newer than this
 *   machine's
 */
function checkInstalled({ installed }: MachineSurvey, version: string, host: string): void {
  if (installed === null) {
    const byHand = `Where its port cannot be reached, \`${cliCommand(`restart --peer ssh://${host}`)}\` links to it through ssh`;
    const text = `${host} is in this mesh already, and its meshwork was not installed by \`add\``;
    const remedy = `Run \`${cliCommand('upgrade')}\`, or update it as it was installed, then run \`meshwork restart\` there. ${byHand}`;
    throw nothingChanged('already_in_mesh', text, remedy);
  }

  const isNewerThere = installed.version.localeCompare(version, 'en', { numeric: true }) > 0;
  if (!isNewerThere) return;
  const text = `${host} has meshwork ${installed.version}, which is newer than this machine's ${version}`;
  throw nothingChanged('refused', text, 'Install that version here');
}
