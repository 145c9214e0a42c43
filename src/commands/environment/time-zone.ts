// Finds the submitter's time zone, so that a command on another node shows the same local time.
import { UNREADABLE, whenThere } from '../../platform/if-there.ts';
import { userFiles } from '../../platform/user-files.ts';
import { type JobContext, ZONE_NAME, ZONE_RULE } from '../../protocol/job-spec.ts';
import type { SmallFileReader } from '../../platform/small-file-reader.ts';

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
export async function ruleOfZone(name: string, reader: SmallFileReader): Promise<string | null> {
  for (const folder of ZONE_NAME.test(name) ? ZONE_FOLDERS : []) {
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
  const named = tz?.replace(/^:/, '') ?? SYSTEM_ZONE;
  if (!named.startsWith('/')) {
    const rule = await ruleOfZone(named, reader);
    return rule === null ? undefined : { name: named, rule };
  }
  const [rule, target] = await Promise.all([
    ruleIn(named, reader),
    whenThere(userFiles.readlink(named), UNREADABLE),
  ]);
  if (rule === null) return UTC;
  const linked = /zoneinfo[^/]*\/(?:posix\/)?(.+)/.exec(target ?? named)?.[1];
  // A copied zone file does not tell its name. The name in /etc/timezone counts if that zone has
  // the same rule.
  const name = linked ?? (await reader.text('/etc/timezone'))?.trim() ?? '';
  const isRight =
    ZONE_NAME.test(name) && (linked !== undefined || (await ruleOfZone(name, reader)) === rule);
  return { name: isRight ? name : null, rule };
}
