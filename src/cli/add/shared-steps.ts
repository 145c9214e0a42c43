// The steps that `meshwork add` takes both for a new machine and for a member that it updates.
import { once } from 'node:events';
import {
  MeshError,
  messageOf,
  type NodeId,
  MS_PER_SECOND,
  openPortAdvice,
} from '../../util/index.ts';
import type { SshDestination } from '../../platform/ssh.ts';
import type { ApiClient, NodeReport, StatusReport } from '../../client/types.ts';
import { remoteNode, type RemoteNode } from './remote-node.ts';
import { linkKey, type SshSession } from './ssh-session.ts';
import { pollFor } from '../../platform/pause.ts';
import { quote } from '../argument-bytes.ts';
import type { MachineSurvey } from './survey/machine-survey.ts';
import type { UndoSteps } from './undo-steps.ts';

/** How long to wait for a new member's addresses, and then again for the link to it. */
const STATUS_WAIT_MS_MAX = 30_000;

const POLL_MS = 50;

export interface AddOptions {
  readonly name?: string;
  readonly sshOption?: readonly string[];
  readonly linkKey?: boolean;
  /** Undefined if neither `--service` nor `--no-service` is given. */
  readonly service?: boolean;
}

export interface AddResult {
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
  readonly installed_service: boolean;
  readonly notices: readonly string[];
}

export type StepsResult = Omit<AddResult, 'installed_service'> & {
  /** The machine. Unless `change` is `none`, it still keeps its earlier version. */
  readonly remote: RemoteNode;
};

/** One run of `add`, once ssh has logged in. */
export interface Addition {
  readonly api: ApiClient;
  readonly cliPath: string;
  /** Where this node keeps its key for links through ssh. */
  readonly sshKey: string;
  readonly ssh: SshSession;
  /** The machine as the user has named it. */
  readonly target: string;
  readonly to: SshDestination;
  readonly host: string;
  readonly options: AddOptions;
  /** The mesh before any step. */
  readonly before: StatusReport;
  /** Tells the user of a step that is done. Throws instead once `stop` is aborted. */
  readonly say: (text: string) => void;
  /** Asks the user for a yes. False if nobody can be asked. */
  readonly ask: (question: string) => Promise<boolean>;
  /**
   * When aborted, the step in progress ends and all steps are undone. Its reason is the error for
   * the user.
   */
  readonly stop: AbortSignal;
  readonly undo: UndoSteps;
}

/**
 * Copies meshwork to the machine and installs it there, in place of an earlier version. Both can be
 * undone.
 */
export async function install(
  survey: MachineSurvey,
  { ssh, cliPath, host, say, undo }: Addition,
): Promise<RemoteNode> {
  const remote = remoteNode(ssh, host, survey);
  undo.add('its copy of meshwork', () => remote.removeUnpacked());
  await remote.unpack(cliPath);

  // As with `upgrade`, no build is replaced by one that can't run a job. A first installation has
  // nothing to lose.
  if (survey.installed !== null) await remote.proveUnpacked();

  undo.add('its copy of meshwork', () => remote.restoreOld());
  await remote.install();
  say('copied meshwork to ~/.local/lib/meshwork');
  return remote;
}

export const ownNameIn = ({ nodes, local_node: own }: StatusReport): string | undefined =>
  nodes.find(({ id }) => id === own)?.name;

/**
 * Links this node to the new one, through ssh if its port can't be reached.
 * @returns the address that answered
 */
export async function link(
  id: string,
  sshUrl: string,
  { api, host, say }: Addition,
): Promise<string> {
  const addresses = await waitForStatus(api, id, (node) =>
    node.addresses.length > 0 ? node.addresses : null,
  );
  const opening = `There, ${openPortAdvice(addresses[0]?.split(':').at(-1) ?? 'PORT')}`;

  const { address } = await api
    .call('reach', { node: id as NodeId, peers: [...addresses, sshUrl] })
    .catch((error: unknown) => {
      const text = `${host} is a member, but no link to it stands: ${messageOf(error)}. Open its port, or let \`ssh -o BatchMode=yes ${host} true\` work with the settings in ~/.ssh/config alone. ${opening}`;
      throw new MeshError('node_unreachable', text, error);
    });

  await waitForStatus(api, id, ({ reachable }) => reachable || null);
  say(
    address === sshUrl
      ? `linked through ssh, since its port cannot be reached. ${opening}`
      : `linked at ${address}`,
  );
  return address;
}

/** @throws MeshError `timeout` after STATUS_WAIT_MS_MAX */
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
    `nothing was heard of its node within ${STATUS_WAIT_MS_MAX / MS_PER_SECOND} s`,
  );
}

/**
 * Waits for a step unless `stop` is aborted. The step must change nothing, since an aborted one is
 * not undone.
 */
export async function unlessAborted<T>(stop: AbortSignal, waited: Promise<T>): Promise<T> {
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
export async function allowLinkKey({ ssh, sshKey, say, undo, stop }: Addition): Promise<void> {
  const key = await linkKey(sshKey, stop);
  const line = `restrict,command="~/.local/bin/meshwork link" ${key}`;
  const file = '~/.ssh/authorized_keys';

  // If an earlier `add` installed the key, register no undo step: a failure of this `add` must not
  // remove it.
  const isAllowedAlready = (await ssh.run(`grep -qF ${quote(key)} ${file}`)).code === 0;
  if (isAllowedAlready) return;
  undo.add(`the key in ${file}`, () => ssh.mustRun('removing the key', withoutKey(key, file)));

  // If the last line has no newline, the new key would become a part of it.
  const endLastLine = `[ -z "$(tail -c 1 ${file} 2>/dev/null)" ] || echo >> ${file}`;
  const append = `printf '%s\\n' ${quote(line)} >> ${file}`;
  await ssh.mustRun('allowing the key', `umask 077; mkdir -p ~/.ssh; ${endLastLine}; ${append}`);
  say(`allowed this node's key to link, and nothing else, in ${file}`);
}
