// Every setting of config.toml, with its type, range and default.
import { isIPv6 } from 'node:net';
import { z } from 'zod';
import { formatSshUrl, isSshUrl, parseSshDestination } from '../platform/ssh.ts';
import { LABEL_KEY, LABELS_MAX, SLOTS_MAX } from '../protocol/mesh/facts.ts';
import type { DialAddress } from '../protocol/mesh/membership.ts';
import { DEFAULT_TIMEOUTS, type Timings, timingsOf } from '../protocol/timings.ts';
import { ROLES } from '../protocol/mesh/trust.ts';
import {
  DURATION_MS_MAX,
  err,
  GIB,
  isNodeId,
  isNodeName,
  KIB,
  MIB,
  MS_PER_SECOND,
  NODE_NAME_CHARS_MAX,
  ok,
  type Result,
} from '../util/index.ts';
import { patternFaults } from './rules/command-pattern.ts';
import {
  asList,
  asNumber,
  asTable,
  asText,
  choice,
  decimal,
  flag,
  flagOr,
  integer,
  list,
  noteOf,
  optionalText,
  type SettingNote,
  withNote,
} from './setting-kinds.ts';

export const DEFAULT_PORT = 47_470;
const HOST_AND_PORT = /^(?:\[([^[\]]+)\]|([^\s:[\]/]{1,253}))(?::(\d{1,5}))?$/;
const PEERS_MAX = 64;
const MCP_ROOTS_MAX = 64;
const CONFIG_LIST_MAX = 1000;
const PATTERN_CHARS_MAX = 200;
const SECONDS_MAX = Math.floor(DURATION_MS_MAX / MS_PER_SECOND);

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
    cpu_percent: decimal({ min: 1, max: 100, fallback: 40, what: 'percent of all cores' }),
    load_per_core: decimal({
      min: 0.01,
      max: 1000,
      fallback: 1,
      what: 'one-minute load average per core',
    }),
    memory_percent: decimal({ min: 1, max: 100, fallback: 80, what: 'percent of the memory' }),
    keep_free: choice(['never', 'when_overloaded', 'always'], 'never'),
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
    timeout_max_s: integer({
      min: 0,
      max: SECONDS_MAX,
      fallback: 0,
      unit: 'seconds',
      what: 'seconds, 0 = no limit',
    }),
    output_max_bytes: integer({
      min: 0,
      max: 1024 * GIB,
      fallback: 0,
      unit: 'bytes',
      what: 'bytes of stdout and of stderr, 0 = no limit',
    }),
    stop_grace_s: decimal({
      min: 0,
      max: STOP_GRACE_S_MAX,
      fallback: STOP_GRACE_S_MAX,
      unit: 'seconds',
    }),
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
  route: section({ os: choice(['same', 'any'], 'same') }),
  mcp: section({
    allow_destructive: flag(false),
    roots: list(pathText.refine(isAbsolutePath), MCP_ROOTS_MAX, 'absolute paths of folders'),
    timeout_s: integer({
      min: 1,
      max: SECONDS_MAX,
      fallback: 3600,
      unit: 'seconds',
      what: 'seconds of execution',
    }),
    wait_s: integer({
      min: 0,
      max: SECONDS_MAX,
      fallback: 0,
      unit: 'seconds',
      what: 'seconds, 0 = 110 for Claude Code, 45 for other clients',
    }),
  }),
  queue: section({ jobs_max: integer({ min: 1, max: 4096, fallback: 4096, what: 'jobs' }) }),
  jobs: section({
    reconnect_s: decimal({
      min: 1,
      max: 86_400,
      fallback: DEFAULT_TIMEOUTS.reconnectMs / MS_PER_SECOND,
      unit: 'seconds',
    }),
    terminal_reconnect_s: decimal({ min: 1, max: 604_800, fallback: 43_200, unit: 'seconds' }),
    output_max_bytes: integer({
      min: MIB,
      max: 1024 * GIB,
      fallback: 512 * MIB,
      unit: 'bytes',
      what: 'bytes of output kept of one job',
    }),
    keep_max_bytes: integer({
      min: MIB,
      max: 1024 * GIB,
      fallback: 4 * GIB,
      unit: 'bytes',
      what: 'bytes of output kept of all jobs that have ended',
    }),
    keep_days: integer({ min: 1, max: 3650, fallback: 7, unit: 'days' }),
    keep_max: integer({ min: 10, max: 100_000, fallback: 10_000, what: 'jobs that have ended' }),
    second_try: flagOr(['exact', 'if_lacking'], true),
  }),
  sync: section({
    ignored_bytes_max: integer({
      min: 0,
      max: 1024 * GIB,
      fallback: 256 * MIB,
      unit: 'bytes',
      what: 'bytes of ignored files for one command',
    }),
    ignored_files_max: integer({
      min: 0,
      max: 1_000_000,
      fallback: 20_000,
      what: 'ignored files for one command',
    }),
    send_ahead: flag(true),
  }),
  workspaces: section({
    files_max: integer({ min: 1, max: 1_000_000, fallback: 200_000, what: 'files of a project' }),
    project_bytes_max: integer({
      min: MIB,
      max: 1024 * GIB,
      fallback: 2 * GIB,
      unit: 'bytes',
      what: 'bytes of a project',
    }),
    quota_bytes: integer({
      min: MIB,
      max: 1024 * GIB,
      fallback: 20 * GIB,
      unit: 'bytes',
      what: 'bytes kept for one origin',
    }),
    keep_days: integer({ min: 1, max: 3650, fallback: 14, unit: 'days' }),
    shelf_bytes_max: integer({
      min: MIB,
      max: 1024 * GIB,
      fallback: 2 * GIB,
      unit: 'bytes',
      what: 'bytes on the shelf of one project',
    }),
  }),
  share: section({
    on_battery: flag(false),
    yield_to_owner: flag(true),
    keep_awake: flag(true),
  }),
  upgrade: section({ accept: choice(['auto', 'admins', 'none'], 'auto') }),
  log: section({
    level: choice(['debug', 'info', 'warn', 'error'], 'info'),
    bytes_max: integer({ min: 64 * KIB, max: GIB, fallback: 10 * MIB, unit: 'bytes' }),
  }),
  audit: section({
    bytes_max: integer({ min: 64 * KIB, max: GIB, fallback: 8 * MIB, unit: 'bytes' }),
    segments: integer({ min: 1, max: 1000, fallback: 8, what: 'files' }),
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
  return { path, ...noteOf(schema) };
}

/**
 * Reads `HOST:PORT`, `[IPV6]:PORT`, or a host alone, which gets the default port. An error says
 * what is accepted.
 */
export function parseHostPort(text: string): Result<DialAddress, string> {
  const [, inBrackets, plain, digits] = HOST_AND_PORT.exec(text.trim()) ?? [];
  const host = inBrackets ?? plain;
  const port = digits === undefined ? DEFAULT_PORT : Number(digits);

  const isBad = host === undefined || (inBrackets !== undefined && !isIPv6(host)) || port > 65_535;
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
