// `doctor`'s checks of what each node needs when nobody attends to it: its service, its groups, and
// the lock against sleep. A peer also needs room on its disk, and the caller's locale.
import type { ApiClient } from '../../client/api-client.ts';
import { missingLocales } from '../../commands/rules/environment/locales.ts';
import { explainMissingGroups } from '../../jobs/rules/missing-groups.ts';
import type { Check, DoctorReport } from '../../protocol/doctor.ts';
import { inheritedVariables } from '../../protocol/jobs/inherited-variables.ts';
import type { Upkeep } from '../../protocol/mesh/upkeep.ts';
import {
  cliCommand,
  hasCode,
  messageOf,
  type NodeId,
  quoteWord,
  type Variables,
} from '../../util/index.ts';
import { advice, checkOf, fault, type Finding, pass } from './check.ts';
import { takesQuestions } from './peers.ts';

const SERVICE = 'service';
const SLEEP_ACTION = 'org.freedesktop.login1.inhibit-block-sleep';
/** Each account adds its own rule to this file. */
const RULES_FILE = '/etc/polkit-1/rules.d/60-meshwork.rules';

/** As in `de_DE.UTF-8@euro`. */
const LOCALE_NAME = /^([^.@]*)(?:\.([^@]*))?(@.*)?$/;

/** Makes a command of meshwork for the node that is checked. */
type Command = (words: string) => string;

export async function upkeepChecks(api: ApiClient, report: DoctorReport): Promise<Check[]> {
  const peers = report.peers.filter((peer) => takesQuestions(peer) && peer.state !== 'left');
  const each = [report, ...peers].map(async ({ id, name }) => {
    const findings = await api.call('upkeep', { node: id as NodeId }).then(
      (upkeep) => (id === report.id ? upkeepFindings(upkeep) : peerFindings(upkeep, name)),
      (error: unknown) => [untoldFinding(error)],
    );
    return findings.map((finding) => checkOf({ id, name }, finding));
  });
  return (await Promise.all(each)).flat();
}

function untoldFinding(error: unknown): Finding {
  if (hasCode(error, 'not_permitted')) return pass(SERVICE, 'is hidden from this node');
  return fault(SERVICE, `could not be looked at: ${messageOf(error)}`);
}

const peerFindings = (upkeep: Upkeep, name: string): Finding[] =>
  [
    ...upkeepFindings(upkeep, (words) => `meshwork ${words}`),
    ...(upkeep.full_disk ? [fault('disk', upkeep.full_disk, 'meshwork prune --yes')] : []),
    ...localeFindings(upkeep, inheritedVariables(process.env)),
  ].map((finding) =>
    finding.remedy === null ? finding : { ...finding, remedy: `on ${name}: ${finding.remedy}` },
  );

export function upkeepFindings(upkeep: Upkeep, command: Command = cliCommand): Finding[] {
  // Whoever starts a node by hand may mean it to be as it is, as in a container.
  const isByHand = upkeep.life === 'by_hand' || upkeep.life === 'by_hand_until_logout';
  const flaw = isByHand ? advice : fault;
  const findings = [serviceFinding(upkeep, command('service install'))];

  const groups = explainMissingGroups(upkeep, command('restart'));
  if (groups !== null) findings.push(flaw('groups', groups.text, groups.remedy));

  if (upkeep.sleep_refusal !== null) {
    const found = `the machine may fall asleep while it runs jobs of other nodes, since the lock against that is refused (${upkeep.sleep_refusal})`;
    findings.push(flaw('sleep', found, allowLockCommand(upkeep.account)));
  }
  return findings;
}

/** Advises on each of the caller's locales that a peer lacks. Its daemon lists them when it starts. */
export function localeFindings({ os, locales }: Upkeep, env: Variables): Finding[] {
  return missingLocales(env, locales).map((locale) => {
    const found = `lacks your locale ${locale}, so commands get another there, and a build that changes a tracked file runs again here`;
    if (os !== 'linux') return advice('locale', `${found}. Use one that both machines have`, null);

    const [, language = '', characterSet = 'ISO-8859-1', variant = ''] =
      LOCALE_NAME.exec(locale) ?? [];
    const source = quoteWord(language + variant);
    const charmap = quoteWord(characterSet.replace(/^utf-?8$/i, 'UTF-8'));
    const install = `sudo localedef -i ${source} -f ${charmap} ${quoteWord(locale)}`;
    const needs = 'On Debian and Ubuntu, localedef needs the package `locales`';
    return advice('locale', `${found}. ${needs}`, `${install} && meshwork restart`);
  });
}

function serviceFinding({ life, account }: Upkeep, install: string): Finding {
  const wouldKeep = `\`${install}\` has it start by itself`;
  switch (life) {
    case 'from_boot':
      return pass(SERVICE, 'starts the node at boot, and keeps it after a logout');
    case 'from_login_at_screen':
      return pass(SERVICE, `runs the node only while ${account} is logged in at the screen`);
    case 'not_lingering':
      return fault(
        SERVICE,
        `runs the node only while ${account} is logged in: a logout ends it with its jobs, and a reboot does not start it`,
        `sudo loginctl enable-linger ${quoteWord(account)}`,
      );
    case 'not_enabled':
      return fault(SERVICE, 'is not enabled: the node is gone after a reboot', install);
    case 'killed_at_logout':
      return fault(
        SERVICE,
        'does not run the node, so logind kills it with its jobs when the login that started it ends',
        install,
      );
    case 'by_hand':
      return pass(SERVICE, `none: a reboot ends the node. ${wouldKeep}`);
    case 'by_hand_until_logout':
      return pass(SERVICE, `none: a reboot ends the node, and so may a logout. ${wouldKeep}`);
  }
}

/** By default, polkit gives the lock only to an account that is logged in at the screen. */
function allowLockCommand(account: string): string {
  const isAsked = `action.id == "${SLEEP_ACTION}" && subject.user == ${JSON.stringify(account)}`;
  const rule = `polkit.addRule(function (action, subject) { if (${isAsked}) return "yes"; });`;
  return `echo ${quoteWord(rule)} | sudo tee -a ${RULES_FILE}`;
}
