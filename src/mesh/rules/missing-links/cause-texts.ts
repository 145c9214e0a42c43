import {
  cliCommand,
  namesOf,
  openPortAdvice,
  quoteWord,
  unreachable,
} from '../../../util/index.ts';
import type { LinkCause, NetworkFault, OwnNetwork } from '../../../protocol/mesh/link-causes.ts';
import { isDenied, isIpv6, networkFaultOf } from './cause.ts';

interface Explanation {
  /** Whole sentences, the last one without its full stop. Empty if there is nothing to say. */
  readonly text: string;
  /** The command that helps; null if no single one does. */
  readonly remedy: string | null;
}

type CauseOf<Kind extends LinkCause['kind']> = LinkCause & { readonly kind: Kind };

/** @param name the member that has no link, or several that have the same cause */
export function explainCause(cause: LinkCause, name: string, own: OwnNetwork): Explanation {
  switch (cause.kind) {
    case 'dialling':
      return { text: 'The first dials are under way', remedy: null };
    case 'restarting':
      return { text: 'Its jobs go on, and it links again by itself', remedy: null };
    case 'untrusted':
      return { text: 'A new invitation lets this node in again', remedy: cliCommand('leave') };
    case 'offline':
      return OFFLINE;
    case 'only IPv6':
      return explainOnlyIpv6(name, own);
    case 'diverted':
      return explainDiversion(cause, own);
    case 'denied':
      return withFirstSentence(explainOwnDenial(own), unseenText(cause.unseenBy));
    case 'denied there':
      return withFirstSentence(explainDenialOf(name, own), awakeText(cause.witness));
    case 'diverted there':
      return {
        text: `${awakeText(cause.witness)}. A VPN on ${name} takes the route to this machine; \`meshwork doctor\` there has the remedy`,
        remedy: null,
      };
    case 'firewall':
      return explainFirewall(
        `${awakeText(cause.witness)}. ${cause.bothWays ? 'Neither gets through to the other' : 'No dial gets through'}`,
        own,
      );
    case 'closed port':
      return explainFirewall(SIGNS_OF_LIFE[cause.sign], own);
    case 'other network':
      return {
        text: `${awakeText(cause.witness)}. But no address of ${name} lies on this machine's network, and none answers. If ssh reaches it, \`${cliCommand('restart --peer ssh://HOST')}\` links through that`,
        remedy: null,
      };
    case 'down':
      return { text: '', remedy: `on ${name}: meshwork up` };
    case 'no address':
      return { text: `${MAY_BE_AWAY}. ${NEEDS_ADDRESS}`, remedy: tellAddress(name, own) };
    case 'not found':
      return {
        text: `${LOST_SIGNS[cause.sign]}. ${MAY_BE_AWAY}. ${NEEDS_ADDRESS}`,
        remedy: tellAddress(name, own),
      };
    case 'silent':
      return explainSilence(cause, own);
    default:
      return unreachable(cause);
  }
}

/** Says why mDNS fails. There is no remedy if nothing is left to mend. */
export function explainNetworkFault(fault: NetworkFault, own: OwnNetwork): Explanation {
  if (fault === 'offline') return OFFLINE;
  if (fault === 'denied') return explainOwnDenial(own);
  return listensOnIpv6(own)
    ? { text: ONLY_IPV6, remedy: null }
    : { text: `${ONLY_IPV6}. ${LISTENS_ON_IPV4}`, remedy: listenOnIpv6(own) };
}

export function explainOwnDenial(own: OwnNetwork): Explanation {
  const failing =
    own.trialDial === 'no route' ? 'even its dials of linked nodes fail' : 'its multicast fails';
  return {
    text: `macOS seems to deny this machine the local network: ${failing} with EHOSTUNREACH. ${permissionAdvice(own.program)}`,
    remedy: exemptSubnets(own),
  };
}

/** Says that macOS denies another member the local network, as that member has reported. */
export function explainDenialOf(name: string, own: OwnNetwork): Explanation {
  const command = exemptSubnets(own);
  return {
    text: `macOS seems to deny ${name} the local network, so the remedy lies there. ${permissionAdvice(null)}`,
    remedy: command === null ? null : `on ${name}: ${command}`,
  };
}

/** @param program the path of the Mac's Node.js; null if that is another machine */
export function permissionAdvice(program: string | null): string {
  const entry = program === null ? '"node"' : `"${program.split('/').at(-1)}" (${program})`;
  return `In System Settings, Privacy & Security, Local Network, allow ${entry}, or the app that started the daemon. If that list lacks it, macOS 15.5 and later can open the subnet to all programs, from the Mac's next start on`;
}

/** What a node's notices say of a member: why it has no link, or that macOS denies it. */
interface MemberFinding {
  readonly name: string;
  /** Null if it is linked. */
  readonly cause: LinkCause | null;
  /** It has said so over its link. */
  readonly isDenied: boolean;
}

/** The notices about the network: one for each cause, with all members that have it. */
export function networkNotices(own: OwnNetwork, members: readonly MemberFinding[]): string[] {
  return [...missingLinkNotices(own, members), ...denialNotices(own, members)];
}

function missingLinkNotices(own: OwnNetwork, members: readonly MemberFinding[]): string[] {
  const byCause = new Map<string, { readonly cause: LinkCause; readonly names: string[] }>();
  for (const { name, cause } of members) {
    if (cause === null || !isWorthNotice(cause)) continue;
    const key = JSON.stringify(cause);
    byCause.set(key, { cause, names: [...(byCause.get(key)?.names ?? []), name] });
  }

  return [...byCause.values()].map(({ cause, names }) => {
    const missing = namesOf(names);
    return `no link to ${missing}. ${noticeOf(explainCause(cause, missing, own))}`;
  });
}

function denialNotices(own: OwnNetwork, members: readonly MemberFinding[]): string[] {
  const isOwnDenialTold = members.some(({ cause }) => cause?.kind === 'denied');
  const ofOwn = isDenied(own) && !isOwnDenialTold ? [explainOwnDenial(own)] : [];
  const ofOthers = members
    .filter((member) => member.isDenied)
    .map(({ name }) => explainDenialOf(name, own));
  return [...ofOwn, ...ofOthers].map(noticeOf);
}

/** Says that mDNS fails with this message, unless `networkNotices` has the reason already. */
export function mdnsNotices(
  message: string,
  own: OwnNetwork,
  members: readonly MemberFinding[],
): string[] {
  const fault = networkFaultOf(own);
  if (fault === null)
    return [
      `mDNS does not work here (${message}); nodes are found by --peer and known addresses instead`,
    ];
  const isTold = fault === 'denied' || members.some(({ cause }) => cause?.kind === fault);
  return isTold ? [] : [noticeOf(explainNetworkFault(fault, own))];
}

/** Puts an explanation on one line, with its command in backquotes. */
function noticeOf({ text, remedy }: Explanation): string {
  return remedy === null ? text : `${text}. The remedy: \`${remedy}\``;
}

/** The table of `status` shows that a member is away, and a notice is for what it can't show. */
const HAS_NOTICE: Readonly<Record<LinkCause['kind'], boolean>> = {
  dialling: false,
  restarting: false,
  untrusted: false,
  offline: true,
  'only IPv6': true,
  diverted: true,
  denied: true,
  'denied there': true,
  'diverted there': true,
  firewall: true,
  // Only `doctor` asks for its signs, so a notice would come and go.
  'closed port': false,
  'other network': true,
  down: false,
  'no address': false,
  'not found': true,
  silent: false,
};

const isWorthNotice = (cause: LinkCause): boolean =>
  HAS_NOTICE[cause.kind] || (cause.kind === 'silent' && cause.mayBeDenied);

const OFFLINE: Explanation = {
  text: 'This machine is offline: it has no address on any network. It finds the other nodes by itself once it is back',
  remedy: null,
};
const ONLY_IPV6 = 'This network has only IPv6, where mDNS finds nobody';
const LISTENS_ON_IPV4 = 'This node does not listen on IPv6 yet';
const MAY_BE_AWAY = 'It may be asleep, switched off or on another network';
const NEEDS_ADDRESS =
  "If it is awake on this one, multicast is blocked or mDNS is off, and it needs this machine's address";
const LOST_SIGNS: Readonly<Record<CauseOf<'not found'>['sign'], string>> = {
  moved:
    "This machine's address has changed since their last link, and mDNS has not found it since",
  'other subnet': "None of its known addresses lies on this machine's network",
  'no mDNS': 'Its address may have changed, and mDNS does not work here',
};
const SIGNS_OF_LIFE: Readonly<Record<CauseOf<'closed port'>['sign'], string>> = {
  mDNS: 'It is awake, since it answers mDNS. No dial gets through',
  rejection: 'The machine at its address is awake, and rejects the dials',
};

const awakeText = (witness: string): string =>
  `Both machines are awake, since ${witness} is linked with both`;

const unseenText = (unseenBy: readonly string[]): string =>
  unseenBy.length === 0 ? '' : `It may be asleep, since ${namesOf(unseenBy)} can't reach it either`;

/** Puts a sentence, unless it is empty, before an explanation. */
const withFirstSentence = ({ text, remedy }: Explanation, sentence: string): Explanation => ({
  text: sentence === '' ? text : `${sentence}. ${text}`,
  remedy,
});

function explainOnlyIpv6(name: string, own: OwnNetwork): Explanation {
  const host = own.addresses.find((one) => !one.isVirtual && isIpv6(one.host))?.host ?? '';
  const commandThere = `meshwork restart --peer ${addressWord(host, own.listen.port)}`;
  if (listensOnIpv6(own))
    return {
      text: `${ONLY_IPV6}. If ${name} is awake on it, it needs this machine's address`,
      remedy: tellAddress(name, own, host),
    };
  return {
    text: `${ONLY_IPV6}. ${LISTENS_ON_IPV4}. Mend that, and then run \`${commandThere}\` on ${name}`,
    remedy: listenOnIpv6(own),
  };
}

function explainDiversion({ host, lan, via }: CauseOf<'diverted'>, own: OwnNetwork): Explanation {
  // A VPN on Linux may have a routing table of its own, which a rule puts before the main one.
  const family = isIpv6(host) ? ' -6' : '';
  const onLinux = `sudo ip${family} route replace ${host} dev ${lan} && sudo ip${family} rule add to ${host} lookup main priority 1`;
  const onMac = isIpv6(host) ? null : `sudo route -n add -net ${host}/32 -interface ${lan}`;
  return {
    text: `A VPN seems to take the route of the local network: ${host} lies on the network of ${lan}, but this machine sends to it through ${via}. Allow the local network in the VPN's settings, or route this address past it until the next reboot`,
    remedy: own.os === 'darwin' ? onMac : onLinux,
  };
}

const MAC_FIREWALL = 'sudo /usr/libexec/ApplicationFirewall/socketfilterfw';

function explainFirewall(evidence: string, own: OwnNetwork): Explanation {
  const found = `${evidence}: a firewall is in the way, on the machines or in the network. It is enough that one of them lets connections in`;
  if (own.os !== 'darwin')
    return { text: `${found}. Here, ${openPortAdvice(own.listen.port)}`, remedy: null };

  const program = quoteWord(own.program);
  return {
    text: `${found}. Here, turn off "Block all incoming connections" in System Settings, Network, Firewall, and allow Node.js`,
    remedy: `${MAC_FIREWALL} --add ${program} && ${MAC_FIREWALL} --unblockapp ${program}`,
  };
}

function explainSilence({ unseenBy, mayBeDenied }: CauseOf<'silent'>, own: OwnNetwork) {
  const others = unseenBy.length === 0 ? '' : `. ${namesOf(unseenBy)} can't reach it either`;
  const text = `${MAY_BE_AWAY}, and links by itself once it is back${others}`;
  if (!mayBeDenied) return { text, remedy: null };
  return {
    text: `${text}. If it is awake, macOS may deny this machine the local network. ${permissionAdvice(own.program)}`,
    remedy: exemptSubnets(own),
  };
}

/** Apple's TN3179 has these two settings. Null if this machine is on no IPv4 subnet. */
function exemptSubnets({ addresses }: OwnNetwork): string | null {
  const subnets = addresses.flatMap(({ subnet, isVirtual }) => (isVirtual ? [] : (subnet ?? [])));
  if (subnets.length === 0) return null;
  const exempt = (medium: string): string =>
    `sudo defaults write com.apple.network.local-network Allowed${medium}LocalNetworkAddresses -array-add ${[...new Set(subnets)].join(' ')}`;
  return `${exempt('WiFi')} && ${exempt('Ethernet')}`;
}

/** The command that gives a member this node's address. Null if no other machine can reach that. */
function tellAddress(name: string, own: OwnNetwork, preferred?: string): string | null {
  const { host: bound, port } = own.listen;
  const ipv4 = own.addresses.find(({ host, isVirtual }) => !isVirtual && !isIpv6(host))?.host;
  const listensEverywhere = bound === '0.0.0.0' || bound === '::';
  const boundAddress = own.addresses.find(({ host }) => host === bound)?.host;
  const host = listensEverywhere ? (preferred ?? ipv4) : boundAddress;
  return host === undefined
    ? null
    : `on ${name}: meshwork restart --peer ${addressWord(host, port)}`;
}

const listensOnIpv6 = ({ listen }: OwnNetwork): boolean => isIpv6(listen.host);

const listenOnIpv6 = ({ listen }: OwnNetwork): string =>
  cliCommand(`restart --listen ${addressWord('::', listen.port)}`);

/** Brackets are quoted, since zsh would take them for a pattern. */
const addressWord = (host: string, port: number): string =>
  isIpv6(host) ? `'[${host}]:${port}'` : `${host}:${port}`;
