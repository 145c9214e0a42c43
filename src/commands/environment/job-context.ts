// What a command inherits from its caller. The record (`JobContext`) is begun by the client with
// what only its process knows, completed by the origin, and applied by the node that starts the
// command. A new item is a field of that type and an entry in `ITEMS`. Variables and umask travel
// beside the record.
import { getPriority } from 'node:os';
import type { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { ownLimits } from '../../platform/system/limits.ts';
import { system } from '../../platform/system/this-system.ts';
import { exportedFunctions } from '../../protocol/jobs/inherited-variables.ts';
import type { Command, JobContext, JobSpec } from '../../protocol/jobs/job-spec.ts';
import type { Config } from '../../settings/config-schema.ts';
import { fitLimits, type JobId, namesOf, quoted, type Variables } from '../../util/index.ts';
import {
  lacksAllProgramsOfOne,
  lacksEnvironment,
  matchEnvironments,
} from './equal-environments.ts';
import { type IdentityFiles, identityOf } from './git-identity.ts';
import { type Account, maySet } from './job-environment.ts';
import { functionsToSend, refusalsOfFunctions, variablesOfFunctions } from './sent-functions.ts';
import { replaceableTerminalType, variablesOfTerminal } from './terminal-type.ts';
import { noticesOfZone, variablesOfZone, zoneOf } from './time-zone.ts';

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

/** A port that does not lead back. It is a bare number unless it is known what answers there. */
export type UnopenedPort =
  | number
  | { readonly port: number; readonly takenBy: 'own server' | 'other origin' };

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
  readonly openBackPorts?:
    | ((ports: readonly number[]) => Promise<readonly UnopenedPort[]>)
    | undefined;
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
   * Reads the item at the origin.
   * @returns undefined if there is nothing to carry
   */
  capture(from: ContextSource): T | undefined | Promise<T | undefined>;
  /** Checks the item at a node that is asked for a slot. */
  check?(value: T, at: ContextTarget): CheckResult | Promise<CheckResult>;
  apply(value: T, at: StartTarget): Applied | Promise<Applied>;
}

const GIT_CONFIG_GLOBAL_CALL = /\bconfig\b.*--global\b/s;

const ITEMS: { readonly [K in keyof JobContext]-?: Item<NonNullable<JobContext[K]>> } = {
  // This comes before the limits, which may leave the shell no further process.
  niceness: {
    isNeededHere: true,
    capture: ({ spec }) => spec.context?.niceness,
    // A node whose owner has made it nicer than that stays so.
    apply: (niceness) => (niceness > getPriority() ? { lines: [reniceLine(niceness)] } : {}),
  },
  limits: {
    isNeededHere: true,
    capture: ({ spec }) => spec.context?.limits,
    check: (limits) => ({ notices: fitLimits(limits, ownLimits()).unmet }),
    apply: (limits) => ({ lines: fitLimits(limits, ownLimits()).lines }),
  },
  functions: {
    capture: ({ spec, env, login }) =>
      functionsToSend(spec.command, exportedFunctions(env), exportedFunctions(login)),
    check: (functions, { command, exec }) => ({
      refusals: refusalsOfFunctions(functions, command, exec),
    }),
    apply: (functions, { exec }) => ({ variables: variablesOfFunctions(functions, exec) }),
  },
  zone: {
    capture: ({ env, reader }) => zoneOf(env['TZ'], reader),
    check: async (zone, at) => ({ notices: await noticesOfZone(zone, accountOf(at)) }),
    apply: async (zone, at) => ({ variables: await variablesOfZone(zone, accountOf(at)) }),
  },
  terminal_type: {
    capture: ({ spec }) => replaceableTerminalType(spec),
    apply: async (type, { env, reader }) => ({
      variables: await variablesOfTerminal(type, env, reader),
    }),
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
      const keepsGlobal = GIT_CONFIG_GLOBAL_CALL.test(JSON.stringify(command));
      return { variables: await identities.variables(identity, { ...at, keepsGlobal }) };
    },
  },
  // `back` lists the ports to tunnel to the origin. If they are `required`, a node that can't open
  // one refuses.
  ports: {
    capture: ({ ports }) => ports,
    check: checkPorts,
    async apply(ports, at) {
      const [refusal] = (await checkPorts(ports, at)).refusals ?? [];
      if (refusal !== undefined) throw new Error(`it ${refusal}`);
      return {};
    },
  },
  environments: {
    capture: ({ environments }) => environments,
    async check({ used, required }, at) {
      const { unmatched } = await matchEnvironments(used, accountOf(at));
      const phrases = unmatched.map(lacksEnvironment);
      if (at.isOrigin === true) return { notices: phrases };
      if (required) return { refusals: phrases };

      const isRefused = await lacksAllProgramsOfOne(unmatched, at.env['PATH'] ?? '');
      return isRefused ? { refusals: phrases } : { notices: phrases };
    },
    async apply({ used, required }, at) {
      const { variables, unmatched } = await matchEnvironments(used, accountOf(at));
      const [lacked] = unmatched;
      if (required && lacked !== undefined && at.isOrigin !== true)
        throw new Error(`it ${lacksEnvironment(lacked)}`);
      return { variables };
    },
  },
};

const accountOf = ({ env, exec, reader }: ContextTarget): Account => ({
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

const LED_BACK = 'back to this machine while the command runs';
/** Announces the tunnels in advance, for a client that leaves before its job starts. */
export const earlyTunnelNotice = (ports: readonly number[]): string =>
  `another node that takes the job leads its ${onLocalhost(ports)} ${LED_BACK}`;

const onLocalhost = (ports: readonly number[]): string =>
  namesOf(ports.map((port) => `localhost:${port}`));
const numberOf = (one: UnopenedPort): number => (typeof one === 'number' ? one : one.port);

const notLedBack = (ports: readonly UnopenedPort[]): string =>
  `can't lead its ${onLocalhost(ports.map(numberOf))} back to this machine, since that is taken or not allowed there`;

async function checkPorts(
  { back, required, optional = [], silent }: NonNullable<JobContext['ports']>,
  { openBackPorts }: ContextTarget,
): Promise<CheckResult> {
  if (openBackPorts === undefined) return {};
  const ownServer = await ownServerAt(silent);
  if (ownServer !== null) return { refusals: [ownServer] };

  const failed = await openBackPorts(back);
  const missed = failed.filter((one) => !optional.includes(numberOf(one)));
  if (required && missed.length > 0) return { refusals: [notLedBack(missed)] };

  const opened = back.filter((port) => !failed.map(numberOf).includes(port));
  const tunnelPhrase =
    opened.length === 0 ? undefined : `leads its ${onLocalhost(opened)} ${LED_BACK}`;
  const notices = tunnelPhrase === undefined ? [] : [tunnelPhrase];
  return { notices: [...notices, ...missedServerNotices(failed)], tunnelPhrase };
}

/** Null if nothing listens on any of these ports. */
async function ownServerAt(ports: readonly number[] = []): Promise<string | null> {
  const taken = ports.length === 0 ? [] : [...(await system.listeningPorts(ports)).keys()];
  if (taken.length === 0) return null;
  return `has a server of its own at ${onLocalhost(taken)}, whose data the command might change (name the node to use that server)`;
}

/** A command that reaches the wrong database does not fail, so the notice says what answers. */
function missedServerNotices(failed: readonly UnopenedPort[]): string[] {
  const causeOf = (one: UnopenedPort) => (typeof one === 'number' ? 'unknown' : one.takenBy);
  return [...new Set(failed.map(causeOf))].map((cause) => {
    const ports = failed.filter((one) => causeOf(one) === cause).map(numberOf);
    switch (cause) {
      case 'own server':
        return `has a server of its own at ${onLocalhost(ports)}: the command will reach that server, not yours`;
      case 'other origin':
        return `leads its ${onLocalhost(ports)} to another node, for a job of that node: the command will reach the server there, not yours`;
      case 'unknown':
        return `${notLedBack(ports)}: the command misses your server`;
    }
  });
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
