// Every setting of config.toml, with its type, range and default.
import { isIPv6 } from 'node:net';
import { z } from 'zod';
import {
  DURATION_MS_MAX,
  durationMs,
  err,
  GIB,
  isNodeId,
  isNodeName,
  KIB,
  MIB,
  MS_PER_SECOND,
  NODE_NAME_CHARS_MAX,
  ok,
  parseSize,
  type Result,
  splitAtEquals,
} from '../util/index.ts';
import { patternFaults } from './rules/command-pattern.ts';
import { DEFAULT_TIMEOUTS, timingsOf, type Timings } from '../protocol/timings.ts';
import { formatSshUrl, isSshUrl, parseSshDestination } from '../platform/ssh.ts';
import type { DialAddress } from '../protocol/membership.ts';
import { LABEL_KEY, LABELS_MAX, SLOTS_MAX } from '../protocol/facts.ts';
import { ROLES } from '../protocol/trust.ts';

export const DEFAULT_PORT = 47_470;
const PEERS_MAX = 64;
const CONFIG_LIST_MAX = 1000;
const PATTERN_CHARS_MAX = 200;
const SECONDS_MAX = Math.floor(DURATION_MS_MAX / MS_PER_SECOND);

/**
 * What messages say about a setting, and how a text, such as that of an environment variable,
 * becomes its value.
 */
export interface SettingNote {
  /** Completes the sentence "must be …" with type, unit and range. */
  readonly accepts: string;
  readonly fromText: (text: string) => unknown;
}
const notes = new Map<z.ZodType, SettingNote>();

function withNote<Schema extends z.ZodType>(schema: Schema, note: SettingNote): Schema {
  notes.set(schema, note);
  return schema;
}

const asText = (text: string): unknown => text;
/** Keeps a text that is no number as it is, so that the schema refuses it. */
const asNumber = (text: string): unknown => {
  const value = text.trim() === '' ? Number.NaN : Number(text);
  return Number.isNaN(value) ? text : value;
};
const asFlag = (text: string): unknown => {
  if (['true', '1', 'yes', 'on'].includes(text.toLowerCase())) return true;
  return ['false', '0', 'no', 'off'].includes(text.toLowerCase()) ? false : text;
};
const asList = (text: string): string[] => text.split(',').flatMap((item) => item.trim() || []);
/** Reads `KEY=VALUE,KEY=VALUE`. An entry without `=` gets an empty value. */
function asTable(text: string): unknown {
  const pairs = asList(text).map(splitAtEquals);
  return Object.fromEntries(pairs.map(([key, value = '']) => [key.trim(), value.trim()]));
}

/**
 * Units that people may write in a setting. The first word of a setting's description selects the
 * entry.
 */
const UNITS: Readonly<
  Record<string, { readonly example: string; readonly read: (text: string) => number | null }>
> = {
  bytes: {
    example: '"2GB"',
    read: (text) => {
      const size = parseSize(text);
      return size.ok ? size.value : null;
    },
  },
  seconds: { example: '"10min"', read: (text) => durationIn(text, 1) },
  days: { example: '"2d"', read: (text) => durationIn(text, 86_400) },
};

function durationIn(text: string, unitS: number): number | null {
  const ms = durationMs(text);
  return ms === null ? null : ms / MS_PER_SECOND / unitS;
}

function numberNote(kind: string, min: number, max: number, what: string): SettingNote {
  const unit = UNITS[/^\w+/.exec(what)?.[0] ?? ''];
  const also = unit === undefined ? '' : `, or a text such as ${unit.example}`;
  return {
    accepts: `${kind} from ${min} to ${max} (${what})${also}`,
    fromText: (text) => {
      const value = asNumber(text);
      return typeof value === 'number' ? value : (unit?.read(text) ?? text);
    },
  };
}

/**
 * The schema of a whole number. If `what` begins with a key of UNITS, a text such as `"10min"` is
 * accepted, too.
 */
const integer = (min: number, max: number, fallback: number, what: string) =>
  withNote(
    z.int().min(min).max(max).default(fallback),
    numberNote('a whole number', min, max, what),
  );
const decimal = (min: number, max: number, fallback: number, what: string) =>
  withNote(z.number().min(min).max(max).default(fallback), numberNote('a number', min, max, what));
const flag = (fallback: boolean) =>
  withNote(z.boolean().default(fallback), { accepts: 'true or false', fromText: asFlag });
const optionalText = (schema: z.ZodString, accepts: string) =>
  withNote(schema.default(''), { accepts, fromText: asText });

const list = <T>(item: z.ZodType<T, string>, max: number, what: string, fallback: T[] = []) =>
  withNote(z.array(item).max(max).default(fallback), {
    accepts: `a list of at most ${max} ${what}`,
    fromText: asList,
  });

function choice<const T extends readonly [string, ...string[]]>(values: T, fallback: T[number]) {
  const accepts = `one of ${values.map((value) => `"${value}"`).join(', ')}`;
  const schema = z.enum(values);
  return withNote(schema.default(schema.parse(fallback) as NoInfer<z.output<typeof schema>>), {
    accepts,
    fromText: asText,
  });
}

const isAbsolutePath = (text: string): boolean => text.startsWith('/') && !text.includes('\0');
const pathText = z.string().max(4096);
const addressSchema = (parse: typeof parseHostPort) =>
  z.string().transform((text, context): DialAddress => {
    const parsed = parse(text);
    if (parsed.ok) return parsed.value;
    context.addIssue({ code: 'custom', message: parsed.error });
    return z.NEVER;
  });
const pattern = z
  .string()
  .max(PATTERN_CHARS_MAX)
  .superRefine((text, context) => {
    for (const message of patternFaults([text])) context.addIssue({ code: 'custom', message });
  });
const patterns = (what: string) => list(pattern, CONFIG_LIST_MAX, what);
/**
 * The default is also the maximum: other timeouts, as for a cancelled job or a stopping daemon,
 * rely on it.
 */
const STOP_GRACE_S_MAX = DEFAULT_TIMEOUTS.stopGraceMs / MS_PER_SECOND;
const LAUNCHER_WORDS_MAX = 64;
const launcherWord = z.string().regex(/^\P{Cc}{1,1024}$/u);
const roleOrNode = z
  .string()
  .refine((text) => ROLES.some((role) => role === text) || isNodeId(text));
const variablePattern = z.string().regex(/^(\*|[A-Za-z_][A-Za-z0-9_]*\*?)$/);
const labels = z.record(z.string().regex(LABEL_KEY), z.string().max(128));

const topLevel = {
  name: optionalText(
    z.string().refine((text) => text === '' || isNodeName(text)),
    `"" (the host name) or 1 to ${NODE_NAME_CHARS_MAX} of A-Z, a-z, 0-9, ".", "_" and "-"`,
  ),
  listen: withNote(addressSchema(parseHostPort).prefault(`0.0.0.0:${DEFAULT_PORT}`), {
    accepts: 'HOST:PORT or [IPV6]:PORT with a port from 0 to 65535 (0 = any free one)',
    fromText: asText,
  }),
  peers: list(addressSchema(parsePeerAddress), PEERS_MAX, 'HOST:PORT or ssh://[USER@]HOST[:PORT]'),
  mdns: flag(true),
  notify: flag(false),
  slots: withNote(z.union([z.literal('auto'), z.int().min(0).max(SLOTS_MAX)]).default('auto'), {
    accepts: `"auto" (the cores, rounded up) or a whole number from 0 to ${SLOTS_MAX} (commands at once)`,
    fromText: asNumber,
  }),
  labels: withNote(labels.refine((all) => Object.keys(all).length <= LABELS_MAX).default({}), {
    accepts: `a table of at most ${LABELS_MAX} KEY = "VALUE", keys of A-Z, a-z, 0-9, ".", "_", "/" and "-", values up to 128 characters`,
    fromText: asTable,
  }),
};

/** A table of config.toml. It may be absent, since each of its settings has a default. */
const section = <Shape extends z.ZodRawShape>(shape: Shape) =>
  z.strictObject(shape).prefault({} as never);

const sections = {
  overloaded: section({
    cpu_percent: decimal(1, 100, 40, 'percent of all cores'),
    load_per_core: decimal(0.01, 1000, 1, 'one-minute load average per core'),
    memory_percent: decimal(1, 100, 80, 'percent of the memory'),
  }),
  exec: section({
    mode: choice(['shell', 'commands', 'off'], 'shell'),
    allow: patterns('words that a command may begin with'),
    deny: patterns('words that no command may begin with'),
    accept: withNote(
      z
        .union([z.enum(['members', 'none']), z.array(roleOrNode).max(CONFIG_LIST_MAX)])
        .default('members'),
      {
        accepts: `"members", "none", or a list of roles (${ROLES.join(', ')}) and whole node ids`,
        fromText: (text) => (text === 'members' || text === 'none' ? text : asList(text)),
      },
    ),
    user: optionalText(
      z.string().max(256),
      '"" (the user of the daemon) or the name of an account',
    ),
    cwd_root: optionalText(
      pathText.refine((text) => text === '' || isAbsolutePath(text)),
      '"" or the folder that commands must run in or below, an absolute path',
    ),
    env_allow: list(
      variablePattern,
      CONFIG_LIST_MAX,
      'names of variables, each possibly with a * at its end',
      ['*'],
    ),
    timeout_max_s: integer(0, SECONDS_MAX, 0, 'seconds, 0 = no limit'),
    output_max_bytes: integer(0, 1024 * GIB, 0, 'bytes of stdout and of stderr, 0 = no limit'),
    stop_grace_s: decimal(0, STOP_GRACE_S_MAX, STOP_GRACE_S_MAX, 'seconds'),
    contain: choice(['auto', 'off'], 'auto'),
    launcher: withNote(
      z
        .union([z.enum(['', 'slurm']), z.array(launcherWord).min(1).max(LAUNCHER_WORDS_MAX)])
        .default(''),
      {
        accepts:
          '"" (commands run on this machine), "slurm", or a list of a program and its options, such as ["qrsh"]',
        fromText: (text) => (text.includes(',') ? asList(text) : text),
      },
    ),
    launcher_options: list(
      launcherWord,
      LAUNCHER_WORDS_MAX,
      'words for the launcher, such as "--partition=short"',
    ),
  }),
  classes: section({
    bound: patterns('words that a command begins with'),
    heavy: patterns('words that a command begins with'),
    other: patterns('words that a command begins with'),
    light: patterns('words that a command begins with'),
  }),
  mcp: section({
    allow_destructive: flag(false),
    roots: list(pathText.refine(isAbsolutePath), PEERS_MAX, 'absolute paths of folders'),
    timeout_s: integer(1, SECONDS_MAX, 3600, 'seconds of execution'),
    wait_s: integer(0, SECONDS_MAX, 0, 'seconds, 0 = 110 for Claude Code, 45 for other clients'),
  }),
  queue: section({ jobs_max: integer(1, 4096, 4096, 'jobs') }),
  jobs: section({
    reconnect_s: decimal(1, 86_400, DEFAULT_TIMEOUTS.reconnectMs / MS_PER_SECOND, 'seconds'),
    terminal_reconnect_s: decimal(1, 604_800, 43_200, 'seconds'),
    output_max_bytes: integer(MIB, 1024 * GIB, 512 * MIB, 'bytes of output kept of one job'),
    keep_max_bytes: integer(
      MIB,
      1024 * GIB,
      4 * GIB,
      'bytes of output kept of all jobs that have ended',
    ),
    keep_days: integer(1, 3650, 7, 'days'),
    keep_max: integer(10, 100_000, 10_000, 'jobs that have ended'),
    second_try: flag(true),
  }),
  sync: section({
    ignored_bytes_max: integer(0, 1024 * GIB, 256 * MIB, 'bytes of ignored files for one command'),
    ignored_files_max: integer(0, 1_000_000, 20_000, 'ignored files for one command'),
    send_ahead: flag(true),
  }),
  workspaces: section({
    files_max: integer(1, 1_000_000, 200_000, 'files of a project'),
    project_bytes_max: integer(MIB, 1024 * GIB, 2 * GIB, 'bytes of a project'),
    quota_bytes: integer(MIB, 1024 * GIB, 20 * GIB, 'bytes kept for one origin'),
    keep_days: integer(1, 3650, 14, 'days'),
    shelf_bytes_max: integer(MIB, 1024 * GIB, 2 * GIB, 'bytes on the shelf of one project'),
  }),
  share: section({
    on_battery: flag(false),
    yield_to_owner: flag(true),
    keep_awake: flag(true),
  }),
  upgrade: section({ accept: choice(['auto', 'admins', 'none'], 'auto') }),
  log: section({
    level: choice(['debug', 'info', 'warn', 'error'], 'info'),
    bytes_max: integer(64 * KIB, GIB, 10 * MIB, 'bytes'),
  }),
  audit: section({
    bytes_max: integer(64 * KIB, GIB, 8 * MIB, 'bytes'),
    segments: integer(1, 1000, 8, 'files'),
  }),
};

export const configSchema = z.strictObject({ ...topLevel, ...sections });
/** Keys have the names of config.toml, so that messages and code use the same words. */
export type Config = z.infer<typeof configSchema>;

export const timingsOfConfig = ({ jobs, exec }: Config): Timings =>
  timingsOf({
    reconnectMs: jobs.reconnect_s * MS_PER_SECOND,
    stopGraceMs: exec.stop_grace_s * MS_PER_SECOND,
  });

export interface Setting extends SettingNote {
  readonly path: readonly [string] | readonly [string, string];
}

/** Every setting by its dotted name, such as `exec.mode`. */
export const SETTINGS: ReadonlyMap<string, Setting> = new Map(
  [
    ...Object.entries(topLevel).map(([key, schema]) => settingOf([key], schema)),
    ...Object.entries(sections).flatMap(([name, table]) =>
      Object.entries(table.unwrap().shape).map(([key, schema]) => settingOf([name, key], schema)),
    ),
  ].map((setting) => [setting.path.join('.'), setting]),
);

export const SECTION_NAMES: readonly string[] = Object.keys(sections);

function settingOf(path: Setting['path'], schema: z.ZodType): Setting {
  const note = notes.get(schema);
  return { path, accepts: note?.accepts ?? '', fromText: note?.fromText ?? asText };
}

/**
 * Reads `HOST:PORT`, `[IPV6]:PORT`, or a host alone, which gets the default port. An error says
 * what is accepted.
 */
export function parseHostPort(text: string): Result<DialAddress, string> {
  const match = /^(?:\[([^[\]]+)\]|([^\s:[\]/]{1,253}))(?::(\d{1,5}))?$/.exec(text.trim());
  const host = match?.[1] ?? match?.[2];
  const port = match?.[3] === undefined ? DEFAULT_PORT : Number(match[3]);
  const isBad = host === undefined || (match?.[1] !== undefined && !isIPv6(host)) || port > 65_535;
  if (isBad) return err(`"${text}" is not HOST:PORT or [IPV6]:PORT with a port up to 65535`);
  return ok({ host, port });
}

/**
 * Reads what `parseHostPort` reads, or `ssh://[USER@]HOST[:PORT]` for a node whose port is reached
 * through ssh.
 */
export function parsePeerAddress(text: string): Result<DialAddress, string> {
  if (!isSshUrl(text.trim())) return parseHostPort(text);
  const parsed = parseSshDestination(text.trim());
  return parsed.ok ? ok({ ...parsed.value, ssh: true }) : parsed;
}

export function formatHostPort(value: DialAddress): string {
  if (value.ssh === true) return formatSshUrl(value);
  return value.host.includes(':') ? `[${value.host}]:${value.port}` : `${value.host}:${value.port}`;
}
