// Finds the submitter's time zone, so that a command on another node shows the same local time.
import { UNREADABLE, whenThere } from '../../platform/files/if-there.ts';
import type { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { userFiles } from '../../platform/files/user-files.ts';
import { type JobContext, ZONE_NAME, ZONE_RULE } from '../../protocol/jobs/job-spec.ts';
import type { Variables } from '../../util/index.ts';
import type { Account } from './job-environment.ts';

type Zone = NonNullable<JobContext['zone']>;

const SYSTEM_ZONE = '/etc/localtime';
const ZONE_FOLDERS = ['/usr/share/zoneinfo', '/etc/zoneinfo', '/usr/lib/zoneinfo'];
const UTC: Zone = { name: 'UTC', rule: 'UTC0' };

/**
 * A zone file ends with the current rule, in a form that TZ accepts without any zone data (RFC
 * 8536, 3.3).
 */
async function ruleIn(file: string, reader: SmallFileReader): Promise<string | null> {
  const rule = (await reader.text(file))?.split('\n').at(-2) ?? '';
  return ZONE_RULE.test(rule) ? rule : null;
}

/** Looks up a zone's current rule in this machine's zone files; null if the zone is not there. */
async function ruleOfZone(name: string, reader: SmallFileReader): Promise<string | null> {
  if (!ZONE_NAME.test(name)) return null;
  for (const folder of ZONE_FOLDERS) {
    const rule = await ruleIn(`${folder}/${name}`, reader);
    if (rule !== null) return rule;
  }
  return null;
}

/**
 * The zone of a process with this value of TZ. Undefined if that value is a rule, which needs no
 * data.
 */
export async function zoneOf(
  tz: string | undefined,
  reader: SmallFileReader,
): Promise<Zone | undefined> {
  const nameOrPath = tz?.replace(/^:/, '') ?? SYSTEM_ZONE;
  if (!nameOrPath.startsWith('/')) {
    const rule = await ruleOfZone(nameOrPath, reader);
    return rule === null ? undefined : { name: nameOrPath, rule };
  }

  const [rule, target] = await Promise.all([
    ruleIn(nameOrPath, reader),
    whenThere(userFiles.readlink(nameOrPath), UNREADABLE),
  ]);
  return rule === null
    ? UTC
    : { name: await nameOfZoneFile(target ?? nameOrPath, rule, reader), rule };
}

async function nameOfZoneFile(
  path: string,
  rule: string,
  reader: SmallFileReader,
): Promise<string | null> {
  const inPath = /zoneinfo[^/]*\/(?:posix\/)?(.+)/.exec(path)?.[1];
  if (inPath !== undefined) return ZONE_NAME.test(inPath) ? inPath : null;

  // A copied zone file does not tell its name. The name in /etc/timezone counts if that zone has
  // the same rule.
  const name = (await reader.text('/etc/timezone'))?.trim() ?? '';
  return (await ruleOfZone(name, reader)) === rule ? name : null;
}

/** Whether this machine has the data of a zone, with the same current rule. */
const hasZoneData = async ({ name, rule }: Zone, reader: SmallFileReader): Promise<boolean> =>
  name !== null && (await ruleOfZone(name, reader)) === rule;

export async function noticesOfZone(
  zone: Zone,
  { env, reader, maySet }: Account,
): Promise<string[]> {
  const { name, rule } = zone;
  if (!maySet('TZ')) {
    const isSame = (await zoneOf(env['TZ'], reader))?.rule === rule;
    return isSame ? [] : ['keeps its own time zone, since it lets nobody set TZ (exec.env_allow)'];
  }

  // A zone without summer time has no rules that a program could miss.
  const hasSummerTime = rule.includes(',');
  if (name === null || !hasSummerTime || (await hasZoneData(zone, reader))) return [];
  return [`lacks your data of the time zone ${name}, so the command got today's rule: TZ=${rule}`];
}

/** Sets TZ to the zone's name if this node has its data, and else to its current rule. */
export async function variablesOfZone(
  zone: Zone,
  { env, reader, maySet }: Account,
): Promise<Variables> {
  const own = await zoneOf(env['TZ'], reader);
  const isOwn = own?.name === zone.name && own.rule === zone.rule;
  if (isOwn || !maySet('TZ')) return {};

  const name = (await hasZoneData(zone, reader)) ? zone.name : null;
  return { TZ: name ?? zone.rule };
}
