// The last step of `meshwork add`: gives the node its service, or says when it will end without one.
import { cliCommand, messageOf } from '../../util/index.ts';
import { formatSshUrl } from '../../platform/ssh.ts';
import { commandText } from '../argument-bytes.ts';
import type { Outlook } from '../mesh/service-command.ts';
import type { RemoteNode } from './remote-node.ts';
import { type Addition, type AddResult, link, type StepsResult } from './shared-steps.ts';

const ENDS: Readonly<Record<NonNullable<Outlook['ends_with']>, string>> = {
  logout: 'ends with the login there',
  reboot: 'ends with the next reboot',
};

/** The machine is a member by now and stays one, so a failure is only a notice. */
export async function offerService(
  remote: RemoteNode,
  added: Omit<StepsResult, 'remote'>,
  addition: Addition,
): Promise<AddResult> {
  const { host, target, options, ask, say } = addition;
  const withNotice = (notice: string): AddResult => ({
    ...added,
    installed_service: false,
    notices: [...added.notices, notice],
  });

  let outlook: Outlook;
  try {
    outlook = (await remote.command(['service', 'status', '--outlook'])) as Outlook;
  } catch (error) {
    return withNotice(`it is not known whether ${host} has the service: ${messageOf(error)}`);
  }
  if (outlook.ends_with === null) return { ...added, installed_service: false };

  const ends = `the node of ${host} ${ENDS[outlook.ends_with]}`;
  const question = `Without a service, ${ends}. Install one that starts it with the machine?`;
  const isWanted = options.service ?? (outlook.can_install && (await ask(question)));
  const sshFlags = (options.sshOption ?? []).map((word) => `--ssh-option=${word}`);
  const again = `\`${cliCommand(commandText(['add', '--service', ...sshFlags, target]))}\``;

  let remedy = `${again} has it start with the machine`;
  if (isWanted) {
    try {
      return await installService(remote, added, addition);
    } catch (error) {
      remedy = `it got no service. ${messageOf(error)}`;
    }
  } else if (!outlook.can_install) {
    remedy = `no service can be installed there now. ${again} says why, and what to do`;
  }

  // A script may drop stdout, where the notices go.
  if (outlook.ends_with === 'logout') say('its node will not outlive the login there');
  return withNotice(`${ends}: ${remedy}`);
}

async function installService(
  remote: RemoteNode,
  added: Omit<StepsResult, 'remote'>,
  addition: Addition,
): Promise<AddResult> {
  const { host, to, say } = addition;
  const installed = (await remote.command(['service', 'install', '--lasting'])) as {
    readonly starts_at: string;
    readonly notices: readonly string[];
  };
  say(`installed its service, which starts it at ${installed.starts_at}`);

  // The service has started another daemon.
  const notices = [...added.notices, ...installed.notices.map((text) => `${host} says: ${text}`)];
  const address = await link(added.node, formatSshUrl(to), addition).catch((error: unknown) => {
    notices.push(messageOf(error));
    return added.address;
  });
  return { ...added, address, installed_service: true, notices };
}
