// The steps of `meshwork add` that new machines and updates share, and the state that they pass on.
import { once } from 'node:events';
import { MeshError, messageOf, type NodeId } from '../../util/index.ts';
import type { ApiClient } from '../../client/api-client.ts';
import type { StatusReport, NodeReport } from '../../client/types.ts';
import type { SshDestination } from '../../platform/ssh.ts';
import { pollFor } from '../../platform/pause.ts';
import { quote } from '../argument-bytes.ts';
import type { MachineSurvey } from './machine-survey.ts';
import { RemoteNode } from './remote-node.ts';
import { type SshSession, linkKey } from './ssh-session.ts';

/** How long the first facts of a new member, and then its link, may take. */
const SEEN_MS_MAX = 30_000;
const POLL_MS = 50;

export interface AddOptions {
  readonly name?: string;
  readonly sshOption?: readonly string[];
  readonly linkKey?: boolean;
}

export interface Added {
  /** `added`: it was no member. `updated`: it had another build of meshwork. `none`: it had this very build. */
  readonly change: 'added' | 'updated' | 'none';
  readonly node: string;
  readonly name: string;
  readonly host: string;
  /** The address that its link uses: `HOST:PORT`, or `ssh://…` if its port cannot be reached. */
  readonly address: string;
  readonly notices: readonly string[];
}

/** The result of all steps. `remote` still has the earlier version of meshwork; null if nothing was replaced. */
export type Steps = Added & { readonly remote: RemoteNode | null };

export interface Adding {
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
  /** When aborted, the step in progress ends and all steps are undone. Its reason is the error for the user. */
  readonly stop: AbortSignal;
  /** How to undo each step that was done, from the last entry to the first. */
  readonly undo: { readonly what: string; readonly act: () => Promise<unknown> }[];
}

/** Copies meshwork to the machine and installs it there, in place of an earlier version. Both can be undone. */
export async function install(survey: MachineSurvey, { ssh, cliPath, host, say, undo }: Adding): Promise<RemoteNode> {
  const remote = new RemoteNode(ssh, host, survey);
  undo.push({ what: 'its copy of meshwork', act: () => remote.removeUnpacked() });
  await remote.unpack(cliPath);
  undo.push({ what: 'its copy of meshwork', act: () => remote.restoreOld() });
  await remote.install();
  say('copied meshwork to ~/.local/lib/meshwork');
  return remote;
}

export const ownNameIn = ({ nodes, local_node: own }: StatusReport): string | undefined =>
  nodes.find(({ id }) => id === own)?.name;

/** Links this node to the new one, through ssh if its port can't be reached. @returns the address that answered */
export async function link(id: string, sshUrl: string, { api, host, say }: Adding): Promise<string> {
  const addresses = await waitForStatus(api, id, ({ addresses: said }) => (said.length > 0 ? said : null));
  const { address } = await api
    .call('reach', { node: id as NodeId, peers: [...addresses, sshUrl] })
    .catch((error: unknown) => {
      const text = `${host} is a member, but no link to it stands: ${messageOf(error)}. Open its port, or let \`ssh -o BatchMode=yes ${host} true\` work with the settings in ~/.ssh/config alone`;
      throw new MeshError('node_unreachable', text, error);
    });
  await waitForStatus(api, id, ({ reachable }) => reachable || null);
  say(address === sshUrl ? `linked through ssh, since its port cannot be reached` : `linked at ${address}`);
  return address;
}

/** Waits until the status of a node has what `find` looks for. @throws MeshError `timeout` after SEEN_MS_MAX */
async function waitForStatus<T>(api: ApiClient, id: string, find: (node: NodeReport) => T | null): Promise<T> {
  const findIn = ({ nodes }: StatusReport): T | null => nodes.filter((one) => one.id === id).map(find)[0] ?? null;
  const found = await pollFor(() => api.call('status', {}).then(findIn), POLL_MS, SEEN_MS_MAX);
  if (found !== null) return found;
  throw new MeshError('timeout', `nothing was heard of its node within ${SEEN_MS_MAX / 1000} s`);
}

/** Waits for a step, or until `stop` is aborted. Only for steps that change nothing, since an aborted step is not undone. */
export async function orStop<T>(stop: AbortSignal, waited: Promise<T>): Promise<T> {
  const stopped = stop.aborted ? Promise.resolve() : once(stop, 'abort');
  return Promise.race([waited, stopped.then(() => Promise.reject<T>(stop.reason as Error))]);
}

/** A script that removes a key from a file. The other keys stay even if the disk is full. */
export const withoutKey = (key: string, file: string): string =>
  `umask 077; awk -v key=${quote(key)} 'index($0, key) == 0' ${file} > ${file}.new && mv ${file}.new ${file} || { rm -f ${file}.new; exit 1; }`;

/** For `meshwork add --link-key`: lets this node's ssh key log in at the machine, but only to run `meshwork link`. */
export async function allowLinkKey({ ssh, sshKey, say, undo }: Adding): Promise<void> {
  const key = await linkKey(sshKey);
  const line = `restrict,command="~/.local/bin/meshwork link" ${key}`;
  const file = '~/.ssh/authorized_keys';
  // A key that an earlier `add` put there is not removed if this one fails.
  if ((await ssh.run(`grep -qF ${quote(key)} ${file}`)).code === 0) return;
  undo.push({ what: `the key in ${file}`, act: () => ssh.must('removing the key', withoutKey(key, file)) });
  // If the last line has no newline, the new key would become a part of it.
  const end = `[ -z "$(tail -c 1 ${file} 2>/dev/null)" ] || echo >> ${file}`;
  const add = `printf '%s\\n' ${quote(line)} >> ${file}`;
  await ssh.must('allowing the key', `umask 077; mkdir -p ~/.ssh; ${end}; ${add}`);
  say(`allowed this node's key to link, and nothing else, in ${file}`);
}
