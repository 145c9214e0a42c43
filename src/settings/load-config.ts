// What has the user set, and what lies where in MESHWORK_HOME?
//
// `config-schema.ts` has every setting of a node with its range, default and unit. This file reads
// them from config.toml, the environment and the flags of `up`, and `setting-faults.ts` explains a
// wrong value. `daemon-flags.ts` keeps those flags for the next start, and `network-wish.ts` keeps a
// node off the network at every start. `rules/command-pattern.ts` is the language in which settings
// name commands. `save-settings.ts` changes the file. The settings of a project, in .meshwork.toml,
// are read by `src/sync/origin/project-settings.ts`.
//
// `home-paths.ts` names every file of a node. `ensure-home.ts` makes their folder, `remove-home.ts`
// removes it.
import { isDeepStrictEqual } from 'node:util';
import { hasCode, isNodeName, MeshError, NODE_NAME_CHARS_MAX } from '../util/index.ts';
import {
  type Config,
  configSchema,
  SECTION_NAMES,
  type Setting,
  SETTINGS,
} from './config-schema.ts';
import { describeFault, didYouMean, type KnownSettings } from './setting-faults.ts';
import { readSettingsFile, type Table, tableOf, valueAt } from './toml-file.ts';

/** Variables with the prefix `MESHWORK_` that are not settings. */
const OTHER_VARIABLES: ReadonlySet<string> = new Set([
  'MESHWORK_HOME',
  'MESHWORK_FACTS_FILE',
  'MESHWORK_JOB_ID',
]);
const PREFIX = 'MESHWORK_';
/** The most jobs that a cluster is given at once, unless `slots` says otherwise. */
const CLUSTER_SLOTS_MAX = 64;

/** Settings of the command line, as they were typed; `undefined` for flags that were not given. */
export interface ConfigFlags {
  readonly name?: string | undefined;
  readonly listen?: string | undefined;
  readonly peers?: readonly string[] | undefined;
  readonly mdns?: boolean | undefined;
  readonly slots?: number | undefined;
  readonly labels?: Readonly<Record<string, string>> | undefined;
}

/**
 * Reads the settings of a node. Flags win over the environment (`MESHWORK_KEY`,
 * `MESHWORK_SECTION_KEY`; lists and tables with commas), and that wins over config.toml, which may
 * be absent. Peers and labels of flags are added. `warnings` name variables that look like settings
 * but are none, and so are ignored.
 */
export function loadConfig(file: string, env: NodeJS.ProcessEnv, flags: ConfigFlags = {}) {
  const read = readSettingsFile(file);
  if (!read.ok) throw badConfig(read.error);

  // Each source is checked alone before merging, so that a message can name the place of the fault.
  const fromFile = parseTexts(read.value ?? {});
  check(fromFile, (key) => `${file}: ${key}`);
  const { values: fromEnv, warnings } = readVariables(env);
  check(fromEnv, variableOf);

  const merged = mergeFlags(withKeptFree(merge(fromFile, fromEnv)), flags);
  return { config: check(merged, (key) => FLAG_NAMES[key] ?? key), warnings };
}

/** Whoever has set limits of their own expects the node to be spared beyond them. */
function withKeptFree(given: Table): Table {
  const overloaded = tableOf(given['overloaded']);
  if (Object.keys(overloaded).length === 0) return given;
  return { ...given, overloaded: { keep_free: 'when_overloaded', ...overloaded } };
}

/** The settings as they are now, or `atStart` while they have a fault. */
function currentConfig(file: string, atStart: Config, flags?: ConfigFlags): Config {
  try {
    return loadConfig(file, process.env, flags).config;
  } catch (error) {
    if (!hasCode(error, 'bad_config')) throw error;
    return atStart;
  }
}

/**
 * `route.os` as it is set now. It needs no restart, since `add`, `join` and the route of a job
 * advise it in the middle of work.
 */
export function currentRouteOs(file: string, atStart: Config): Config['route']['os'] {
  return currentConfig(file, atStart).route.os;
}

/** `mcp.roots` as it is set now. It needs no restart, since a refused call advises it. */
export function currentMcpRoots(file: string, atStart: Config): Config['mcp']['roots'] {
  return currentConfig(file, atStart).mcp.roots;
}

/**
 * Whether `jobs.second_try` is "if_lacking". `setup` offers that in place of the default, so this
 * one change needs no restart.
 */
export function isIfLacking(file: string, atStart: Config): boolean {
  const config = atStart.jobs.second_try === true ? currentConfig(file, atStart) : atStart;
  return config.jobs.second_try === 'if_lacking';
}

/** The settings that a daemon would get by a restart, and by which it does not go yet. */
export function awaitingRestart(file: string, atStart: Config, flags: ConfigFlags): string[] {
  const next = currentConfig(file, atStart, flags);
  const holdsAtOnce = (key: string): boolean =>
    key === 'route.os' ||
    key === 'mcp.roots' ||
    (key === 'jobs.second_try' && atStart.jobs.second_try === true && isIfLacking(file, atStart));
  return [...SETTINGS]
    .filter(([, { path }]) => !isDeepStrictEqual(valueAt(atStart, path), valueAt(next, path)))
    .map(([key]) => key)
    .filter((key) => !holdsAtOnce(key));
}

/** Whether the file or a variable sets `jobs.second_try`. A file with a fault may. */
export function maySetSecondTry(file: string): boolean {
  const read = readSettingsFile(file);
  if (!read.ok) return true;

  const sources = [read.value ?? {}, readVariables(process.env).values];
  return sources.some((values) => valueAt(values, ['jobs', 'second_try']) !== undefined);
}

/**
 * The node's name: the setting, else the host name without its domain, with other characters
 * replaced.
 */
export function nodeName(config: Config, host: string): string {
  if (config.name !== '') return config.name;
  const cleanedHost = (host.split('.')[0] ?? '')
    .replace(/[^A-Za-z0-9._-]+/g, '-')
    .slice(0, NODE_NAME_CHARS_MAX);
  return isNodeName(cleanedHost) && /[A-Za-z0-9]/.test(cleanedHost) ? cleanedHost : 'node';
}

export function slotCount(config: Config, cores: number): number {
  if (config.slots !== 'auto') return config.slots;

  const slots = Math.max(1, Math.ceil(cores));
  return config.exec.launcher === '' ? slots : Math.min(slots, CLUSTER_SLOTS_MAX);
}

export const KNOWN_SETTINGS: KnownSettings = {
  accepts: new Map([...SETTINGS].map(([name, { accepts }]) => [name, accepts])),
  sections: SECTION_NAMES,
  kind: 'a setting',
};

export const FLAG_NAMES: Readonly<Record<string, string>> = {
  name: '--name',
  listen: '--listen',
  peers: '--peer',
  mdns: '--no-mdns',
  slots: '--slots',
  labels: '--label',
};

function readVariables(env: NodeJS.ProcessEnv): { values: Table; warnings: string[] } {
  const byVariable = new Map([...SETTINGS].map(([key, setting]) => [variableOf(key), setting]));

  const values: Record<string, unknown> = {};
  const unknown: string[] = [];
  for (const [variable, text] of Object.entries(env)) {
    if (!variable.startsWith(PREFIX) || text === undefined || OTHER_VARIABLES.has(variable))
      continue;

    const setting = byVariable.get(variable);
    if (setting === undefined) unknown.push(variable);
    else put(values, setting.path, text);
  }

  const warnings = unknown.map((variable) => {
    const suggestion = didYouMean(variable, [...byVariable.keys()]);
    return `the variable ${variable} is no setting and is ignored${suggestion}`;
  });
  return { values: parseTexts(values), warnings };
}

/** Sets a value in a table, or in a copy of one of its sections. */
function put(
  values: Record<string, unknown>,
  [first, second]: Setting['path'],
  value: unknown,
): void {
  values[first] = second === undefined ? value : { ...tableOf(values[first]), [second]: value };
}

/** Parses the values that are given as text, such as `"10min"` into seconds. */
export function parseTexts(given: Table): Table {
  const values: Record<string, unknown> = { ...given };
  for (const { path, fromText } of SETTINGS.values()) {
    const text = valueAt(given, path);
    if (typeof text === 'string') put(values, path, fromText(text));
  }
  return values;
}

export const variableOf = (key: string): string =>
  `${PREFIX}${key.toUpperCase().replaceAll('.', '_')}`;

function merge(base: Table, overrides: Table): Table {
  const merged: Record<string, unknown> = { ...base, ...overrides };
  for (const section of SECTION_NAMES) {
    if (section in overrides)
      merged[section] = { ...tableOf(base[section]), ...tableOf(overrides[section]) };
  }
  return merged;
}

function mergeFlags(values: Table, flags: ConfigFlags): Table {
  const merged: Record<string, unknown> = { ...values };
  for (const key of ['name', 'listen', 'mdns', 'slots'] as const) {
    if (flags[key] !== undefined) merged[key] = flags[key];
  }
  if (flags.peers !== undefined && flags.peers.length > 0) {
    const earlier = Array.isArray(values['peers']) ? values['peers'] : [];
    merged['peers'] = [...new Set([...earlier, ...flags.peers])];
  }
  if (flags.labels !== undefined)
    merged['labels'] = { ...tableOf(values['labels']), ...flags.labels };
  return merged;
}

/**
 * Fills in the defaults.
 * @throws MeshError `bad_config` about one fault, at the place that `placeOf` names
 */
function check(values: Table, placeOf: (key: string) => string): Config {
  const parsed = configSchema.safeParse(values);
  if (parsed.success) return parsed.data;
  throw badConfig(describeFault(parsed.error.issues, values, KNOWN_SETTINGS, placeOf));
}

function badConfig(what: string): MeshError {
  const remedy =
    'Correct it and try again: config/meshwork.example.toml of the package shows every setting';
  return new MeshError('bad_config', `${what}${what.endsWith('?') ? '' : '.'} ${remedy}`);
}
