import { MeshError, ownCommand } from '../../util/index.ts';
import { formatSshUrl } from '../../platform/ssh.ts';
import { ifDown } from '../connect.ts';
import { type Adding, install, link, ownNameIn, orStop, type Steps, allowLinkKey } from './install-steps.ts';
import type { MachineSurvey } from './machine-survey.ts';
import { buildOf } from './own-package.ts';
import { RemoteNode } from './remote-node.ts';

/**
 * Installs this machine's build on a member that `add` made before, if it has another one. The member's jobs run on.
 * Also starts its node if that is down, and links it again if it can't be reached.
 */
export async function updateMember(survey: MachineSurvey, adding: Adding): Promise<Steps> {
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
