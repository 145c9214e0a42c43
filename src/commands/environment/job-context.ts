// What a command inherits from its caller. The record (`JobContext`) is begun by the client with
// what only its process knows, completed by the origin, and applied by the node that starts the
// command. A new item is a field of that type and an entry in `ITEMS`. Variables and umask travel
// beside the record, where nodes of every release expect them.
import { getPriority } from 'node:os';
import {
  fitLimits,
  type JobId,
  MeshError,
  namesOf,
  quoted,
  type Variables,
} from '../../util/index.ts';
import {
  exportedFunctions,
  type Functions,
  variableOfFunction,
} from '../../protocol/inherited-variables.ts';
import { namedFunctions } from '../rules/environment/shell-functions.ts';
import { ownLimits } from '../../platform/system/limits.ts';
import {
  type Command,
  type JobContext,
  type JobSpec,
  ENV_NAMES_MAX,
  FUNCTIONS_CHARS_MAX,
  TERMINAL_TYPE,
} from '../../protocol/job-spec.ts';
import { ENVIRONMENTS_PROTOCOL } from '../../protocol/version.ts';
import type { Config } from '../../settings/config-schema.ts';
import type { SmallFileReader } from '../../platform/small-file-reader.ts';
import {
  lacksEnvironment,
  matchEnvironments,
  missingPrograms,
  neededOf,
} from './equal-environments.ts';
import { type IdentityFiles, identityOf } from './git-identity.ts';
import { maySet } from './job-environment.ts';
import { ruleOfZone, zoneOf } from './time-zone.ts';

/** The submitter of a job. */
interface ContextSource {
  readonly spec: JobSpec;
  /** The caller's whole environment. */
  readonly env: Variables;
  /** What a login shell sets on the submitter's node. */
  readonly login: Variables;
  readonly ports?: JobContext['ports'];
  readonly environments?: JobContext['environments'];
  readonly reader: SmallFileReader;
}

/** The node that is asked to run a command. */
export interface ContextTarget {
  readonly command: Command;
  /** What the command gets there so far. */
  readonly env: Variables;
  readonly exec: Pick<Config['exec'], 'mode' | 'deny' | 'env_allow'>;
  readonly reader: SmallFileReader;
  /** The node is the command's origin, which must not refuse it for what no other node has. */
  readonly isOrigin?: boolean;
  /**
   * Opens tunnels from these ports of localhost to the origin (during `check` it only tests them),
   * and returns the ports that failed. Absent if the command runs at its origin.
   */
  readonly openBackPorts?: ((ports: readonly number[]) => Promise<readonly number[]>) | undefined;
}

interface StartTarget extends ContextTarget {
  readonly job: JobId;
  readonly identities: IdentityFiles;
}

/** Messages for the user. Each is shown after the node's name. */
interface CheckResult {
  readonly notices?: readonly string[];
  /** The notice that announces a tunnel to the origin. Users must see that before each command. */
  readonly tunnelPhrase?: string | undefined;
  readonly refusals?: readonly string[];
}

export interface Applied {
  readonly variables?: Variables;
  /** Shell lines that run just before the shell executes the command. */
  readonly lines?: readonly string[];
}

/** One thing that a command inherits, with what is done about it at each step of a job. */
interface Item<T> {
  /**
   * True if the item is applied even to a command that runs on its caller's machine with the whole
   * environment.
   */
  readonly isNeededHere?: true;
  /**
   * The first protocol version whose nodes know the item, if that is later than CONTEXT_PROTOCOL.
   */
  readonly since?: number;
  /**
   * Reads the item at the origin.
   * @returns undefined if there is nothing to carry
   */
  capture(from: ContextSource): T | undefined | Promise<T | undefined>;
  /** Checks the item at a node that is asked for a slot. */
  check?(value: T, at: ContextTarget): CheckResult | Promise<CheckResult>;
  apply(value: T, at: StartTarget): Applied | Promise<Applied>;
  /** What the command will lack on a node that is too old for the item, as phrases for a notice. */
  lacking?(value: T, command: Command): readonly string[];
}

/** The first protocol version whose nodes understand `JobContext`. */
const CONTEXT_PROTOCOL = 3;
const TERMINFO_FOLDERS = [
  '/usr/share/terminfo',
  '/lib/terminfo',
  '/etc/terminfo',
  '/usr/lib/terminfo',
];
const USUAL_TERMINALS = ['xterm-256color', 'xterm', 'vt100'];

const ITEMS: { readonly [K in keyof JobContext]-?: Item<NonNullable<JobContext[K]>> } = {
  // This comes before the limits, which may leave the shell no further process.
  niceness: {
    isNeededHere: true,
    since: 5,
    capture: ({ spec }) => spec.context?.niceness,
    // A node whose owner has made it nicer than that stays so.
    apply: (niceness) => (niceness > getPriority() ? { lines: [reniceLine(niceness)] } : {}),
    lacking: (niceness) => [`niceness of ${niceness}`],
  },
  limits: {
    isNeededHere: true,
    capture: ({ spec }) => spec.context?.limits,
    check: (limits) => ({ notices: fitLimits(limits, ownLimits()).unmet }),
    apply: (limits) => ({ lines: fitLimits(limits, ownLimits()).lines }),
    lacking: (limits) => Object.keys(limits).map((option) => `ulimit -${option}`),
  },
  functions: {
    capture: ({ spec, env, login }) =>
      functionsToSend(spec.command, exportedFunctions(env), exportedFunctions(login)),
    check(functions, { command, exec }) {
      const named = Object.keys(namedFunctions(command, functions));
      const setting = named
        .map((name) => settingAgainstFunction(name, exec))
        .find((found) => found !== null);
      if (setting === undefined) return {};
      return {
        refusals: [
          `takes no shell functions of others, such as ${namesOf(named)} (exec.${setting})`,
        ],
      };
    },
    apply(functions, { exec }) {
      const allowed = Object.entries(functions).filter(
        ([name]) => settingAgainstFunction(name, exec) === null,
      );
      return {
        variables: Object.fromEntries(
          allowed.map(([name, body]) => [variableOfFunction(name), body]),
        ),
      };
    },
    lacking: (functions, command) =>
      Object.keys(namedFunctions(command, functions)).map((name) => `function ${name}`),
  },
  zone: {
    capture: ({ env, reader }) => zoneOf(env['TZ'], reader),
    async check({ name, rule }, { env, exec, reader }) {
      if (!maySet('TZ', exec)) {
        const isSame = (await zoneOf(env['TZ'], reader))?.rule === rule;
        return isSame
          ? {}
          : { notices: ['keeps its own time zone, since it lets nobody set TZ (exec.env_allow)'] };
      }
      // A zone without summer time has no rules that a program could miss.
      if (name === null || !rule.includes(',') || (await ruleOfZone(name, reader)) === rule)
        return {};
      return {
        notices: [
          `lacks your data of the time zone ${name}, so the command got today's rule: TZ=${rule}`,
        ],
      };
    },
    async apply({ name, rule }, { env, exec, reader }) {
      const own = await zoneOf(env['TZ'], reader);
      if (!maySet('TZ', exec) || (own?.name === name && own.rule === rule)) return {};
      return {
        variables: { TZ: name !== null && (await ruleOfZone(name, reader)) === rule ? name : rule },
      };
    },
  },
  terminal_type: {
    capture({ spec: { env, named_env: named = [] } }) {
      const type = env['TERM'] ?? '';
      return TERMINAL_TYPE.test(type) && type !== 'dumb' && !named.includes('TERM')
        ? type
        : undefined;
    },
    async apply(type, { env, reader }) {
      if (env['TERM'] !== type) return {};
      const ofAccount = [
        env['TERMINFO'],
        `${env['HOME']}/.terminfo`,
        ...(env['TERMINFO_DIRS']?.split(':') ?? []),
      ];
      const folders = [
        ...TERMINFO_FOLDERS,
        ...ofAccount.filter((folder) => folder?.startsWith('/')),
      ];
      for (const known of [type, ...USUAL_TERMINALS]) {
        // A terminfo entry is filed under its first letter, which macOS writes as a hexadecimal
        // number (term(5)).
        for (const letter of [known.charAt(0), known.charCodeAt(0).toString(16)]) {
          for (const folder of folders)
            if (await reader.exists(`${folder}/${letter}/${known}`))
              return { variables: { TERM: known } };
        }
      }
      return {};
    },
  },
  stty: {
    isNeededHere: true,
    capture: ({ spec }) => spec.context?.stty,
    // Without stty the command runs nevertheless, and with pipes there is nothing to set.
    apply: (words) => ({ lines: [`command -p stty ${words.map(quoted).join(' ')} 2>/dev/null`] }),
  },
  identity: {
    capture: ({ spec, env, reader }) => identityOf(env, spec.cwd, reader),
    async apply(identity, { command, identities, ...at }) {
      const keepsGlobal = /\bconfig\b.*--global\b/s.test(JSON.stringify(command));
      return { variables: await identities.variables(identity, { ...at, keepsGlobal }) };
    },
  },
  // `back` lists the ports to tunnel to the origin. If they are `required`, a node that can't open
  // one refuses.
  ports: {
    capture: ({ ports }) => ports,
    async check({ back, required }, { openBackPorts }) {
      if (openBackPorts === undefined) return {};
      const failed = await openBackPorts(back);
      if (required && failed.length > 0) return { refusals: [notLedBack(failed)] };
      const led = back.filter((port) => !failed.includes(port));
      const tunnelPhrase =
        led.length === 0 ? undefined : `leads its ${onLocalhost(led)} ${LED_BACK}`;
      const notices = tunnelPhrase === undefined ? [] : [tunnelPhrase];
      if (failed.length > 0) notices.push(`${notLedBack(failed)}: the command misses your server`);
      return { notices, tunnelPhrase };
    },
    async apply({ back, required }, { openBackPorts }) {
      const failed = (await openBackPorts?.(back)) ?? [];
      if (required && failed.length > 0) throw new Error(`it ${notLedBack(failed)}`);
      return {};
    },
    lacking: ({ back }) => back.map((port) => `server at localhost:${port}`),
  },
  environments: {
    since: ENVIRONMENTS_PROTOCOL,
    capture: ({ environments }) => environments,
    async check({ used, required }, at) {
      const { unmatched } = await matchEnvironments(used, accountOf(at));
      const phrases = unmatched.map(lacksEnvironment);
      if (at.isOrigin === true) return { notices: phrases };
      if (required) return { refusals: phrases };

      // Placement has not asked for these programs, since an equal environment would bring them.
      const programs = unmatched.flatMap((one) => one.programs);
      const missing = await missingPrograms(programs, at.env['PATH'] ?? '');
      const isRefused = unmatched.some((one) =>
        one.programs.every((name) => missing.includes(name)),
      );
      return isRefused ? { refusals: phrases } : { notices: phrases };
    },
    async apply({ used, required }, at) {
      const { variables, unmatched } = await matchEnvironments(used, accountOf(at));
      const [lacked] = unmatched;
      if (required && lacked !== undefined && at.isOrigin !== true)
        throw new Error(`it ${lacksEnvironment(lacked)}`);
      return { variables };
    },
    lacking: ({ used }) => neededOf(used).map(({ folder }) => `environment ${folder}`),
  },
};

const accountOf = ({ env, exec, reader }: ContextTarget) => ({
  env,
  reader,
  maySet: (name: string) => maySet(name, exec),
});

/**
 * Without `-n`, every renice(1) takes its number as absolute. nice(1) would cost a command on macOS
 * its DYLD_*.
 */
function reniceLine(niceness: number): string {
  const renice = `renice ${niceness} -p $$`;
  const warning = `meshwork: the command runs without your niceness of ${niceness}, since renice is missing or failed`;
  return `{ command -p ${renice} || ${renice}; } >/dev/null 2>&1 || echo '${warning}' >&2`;
}

/**
 * The functions that the command names, and as many others as fit, since a script may call them.
 * Functions of the login shell are sent only if the command names them, since each node has its
 * own.
 * @throws MeshError `refused` if the named functions don't fit
 */
function functionsToSend(
  command: Command,
  all: Functions,
  ofLogin: Functions,
): Functions | undefined {
  const sent = new Map(Object.entries(namedFunctions(command, all)));
  let left = FUNCTIONS_CHARS_MAX - [...sent].flat().join('').length;
  if (left < 0) {
    const fault = `the exported functions that the command calls (${namesOf([...sent.keys()])}) have more than ${FUNCTIONS_CHARS_MAX} characters`;
    throw new MeshError(
      'refused',
      `${fault}; nothing was run. Put them into a script of the project, or use --local`,
    );
  }
  for (const [name, body] of Object.entries(all)) {
    if (sent.has(name) || ofLogin[name] === body || name.length + body.length > left) continue;
    sent.set(name, body);
    left -= name.length + body.length;
  }
  return sent.size === 0 ? undefined : Object.fromEntries(sent);
}

const LED_BACK = 'back to this machine while the command runs';
/** Announces the tunnels in advance, for a client that leaves before its job starts. */
export const earlyTunnelNotice = (ports: readonly number[]): string =>
  `another node that takes the job leads its ${onLocalhost(ports)} ${LED_BACK}`;

const onLocalhost = (ports: readonly number[]): string =>
  namesOf(ports.map((port) => `localhost:${port}`));
const notLedBack = (ports: readonly number[]): string =>
  `can't lead its ${onLocalhost(ports)} back to this machine, since that is taken or not allowed there`;

/**
 * A shell function can replace any program and hide any arguments, so a node that restricts
 * commands accepts none.
 */
function settingAgainstFunction(name: string, exec: ContextTarget['exec']): string | null {
  if (exec.mode !== 'shell') return 'mode';
  if (exec.deny.length > 0) return 'deny';
  return maySet(variableOfFunction(name), exec) ? null : 'env_allow';
}

/** @param isHere the command gets its caller's whole environment, on its caller's machine */
const itemsFor = (isHere: boolean): [keyof JobContext, Item<unknown>][] =>
  (Object.entries(ITEMS) as [keyof JobContext, Item<unknown>][]).filter(
    ([, item]) => !isHere || item.isNeededHere,
  );

const itemsIn = (context: JobContext, isHere: boolean): [Item<unknown>, unknown][] =>
  itemsFor(isHere).flatMap(([key, item]) =>
    context[key] === undefined ? [] : [[item, context[key]]],
  );

/** @returns undefined if there is nothing to carry */
export async function captureContext(
  from: ContextSource,
  isHere: boolean,
): Promise<JobContext | undefined> {
  const taken = await Promise.all(
    itemsFor(isHere).map(async ([key, item]) => [key, await item.capture(from)]),
  );
  const carried = taken.filter(([, value]) => value !== undefined);
  return carried.length === 0 ? undefined : (Object.fromEntries(carried) as JobContext);
}

export async function checkContext(context: JobContext, at: ContextTarget, isHere: boolean) {
  const all = await Promise.all(
    itemsIn(context, isHere).map(async ([item, value]) => item.check?.(value, at)),
  );
  return {
    notices: all.flatMap((one) => one?.notices ?? []),
    tunnelPhrase: all.find((one) => one?.tunnelPhrase !== undefined)?.tunnelPhrase,
    refusals: all.flatMap((one) => one?.refusals ?? []),
  };
}

export async function applyContext(
  context: JobContext,
  at: StartTarget,
  isHere: boolean,
): Promise<Required<Applied>> {
  const all = await Promise.all(
    itemsIn(context, isHere).map(async ([item, value]) => item.apply(value, at)),
  );
  return {
    variables: Object.fromEntries(all.flatMap(({ variables = {} }) => Object.entries(variables))),
    lines: all.flatMap(({ lines = [] }) => lines),
  };
}

export const knowsContext = (link: { readonly protocol?: number } | null): boolean =>
  (link?.protocol ?? CONTEXT_PROTOCOL) >= CONTEXT_PROTOCOL;

/**
 * The notice that lists what the command does not get, because the node at the end of `link` is too
 * old for it.
 */
export function lostContextPhrases(
  context: JobContext,
  command: Command,
  link: { readonly protocol?: number },
): string[] {
  const missing = itemsIn(context, false)
    .filter(([{ since = CONTEXT_PROTOCOL }]) => (link.protocol ?? since) < since)
    .flatMap(([item, value]) => item.lacking?.(value, command) ?? []);
  if (missing.length === 0) return [];
  return [
    `runs an older meshwork, so the command did not get your ${namesOf(missing)}: install the newest there`,
  ];
}

/** For a node that is too old for `JobContext`, the time zone goes as a variable. */
export function withZoneVariable({ zone }: JobContext, env: Variables): Variables {
  if (zone === undefined || Object.keys(env).length >= ENV_NAMES_MAX) return env;
  return { TZ: zone.name ?? zone.rule, ...env };
}
