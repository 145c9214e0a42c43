// Asks docker, podman and their like about their containers. All of them take the same words for
// that, and answer in the same JSON.
import { z } from 'zod';
import { bounded, err, MIB, ok, parseJson, type Result } from '../util/index.ts';
import { outputOnSuccess, type Program, runProgram, whyFailed } from './run-program.ts';

/** The account in whose name an engine is called. Its PATH finds the engine. */
export type EngineAccount = Pick<Program, 'env' | 'user'>;

export interface Container {
  readonly id: string;
  readonly name: string;
  readonly image: string;
  /** By the wall clock. */
  readonly startedAtMs: number;
  /** False if it may run in the foreground of a `docker run`. */
  readonly isDetached: boolean;
  /** The paths of what it mounts. An engine in a virtual machine may give some that are not here. */
  readonly mounts: readonly string[];
  readonly volumes: readonly string[];
  /** The folder of its compose file; null if compose has not made it. */
  readonly composeFolder: string | null;
  /** The TCP ports that it publishes on this machine's localhost. */
  readonly ports: readonly number[];
}

const ANSWER_MS_MAX = 20_000;
const ANSWER_BYTES_MAX = 32 * MIB;
const FAULT_CHARS_MAX = 200;
const CONTAINER_ID = /^[0-9a-f]{64}$/gm;
const COMPOSE_FOLDER_LABEL = 'com.docker.compose.project.working_dir';
/** `compose run` sets this. */
const ONE_OFF_LABEL = 'com.docker.compose.oneoff';
const REACHED_BY_LOCALHOST = ['', '0.0.0.0', '127.0.0.1', '::', '::1'];
/** Docker Desktop gives the source of a mount as its virtual machine sees it: `/host_mnt/Users/…`. */
const DESKTOP_PREFIX = /^\/host_mnt(?=\/)/;
const DETACH_OPTION = /^(?:-[it]*d[it]*|--detach(?:=true)?)$/;

const bindingSchema = z.object({ HostIp: z.string(), HostPort: z.string() });
const inspectedSchema = z.object({
  Id: z.string(),
  Name: z.string(),
  State: z.object({ StartedAt: z.string() }),
  Mounts: z
    .array(
      z.object({ Type: z.string(), Source: z.string().optional(), Name: z.string().optional() }),
    )
    .nullish(),
  Config: z.object({
    Image: z.string(),
    AttachStdout: z.boolean().optional(),
    /** Only podman has this, and it leaves `AttachStdout` false. */
    CreateCommand: z.array(z.string()).nullish(),
    Labels: z.record(z.string(), z.string()).nullish(),
  }),
  NetworkSettings: z
    .object({ Ports: z.record(z.string(), z.array(bindingSchema).nullable()).nullish() })
    .nullish(),
});

/** @returns the engine's stdout, or why it has failed */
export async function runEngine(
  engine: string,
  args: readonly string[],
  account: EngineAccount,
  timeoutMs = ANSWER_MS_MAX,
): Promise<Result<string, string>> {
  const limits = { timeoutMs, outputBytesMax: ANSWER_BYTES_MAX, isUrgent: true };
  const end = await runProgram({ file: engine, args, ...account, ...limits });
  const output = outputOnSuccess(end);
  return output === null ? err(bounded(whyFailed(engine, end), FAULT_CHARS_MAX)) : ok(output);
}

/** The containers that run, are paused, or are about to be started again; or why that is unknown. */
export async function runningContainers(
  engine: string,
  account: EngineAccount,
  triesLeft = 3,
): Promise<Result<Container[], string>> {
  const listed = await runEngine(engine, ['ps', '--quiet', '--no-trunc'], account);
  if (!listed.ok) return listed;
  const ids = listed.value.match(CONTAINER_ID) ?? [];
  if (ids.length === 0) return ok([]);

  const inspected = await runEngine(engine, ['container', 'inspect', ...ids], account);
  // A container may have been removed since it was listed.
  if (!inspected.ok)
    return triesLeft > 1 ? runningContainers(engine, account, triesLeft - 1) : inspected;

  const parsed = z.array(inspectedSchema).safeParse(parseJson(inspected.value));
  return parsed.success
    ? ok(parsed.data.map(containerOf))
    : err(`${engine} describes its containers in an unknown way`);
}

/** Whether these volumes are known to have no options, which could bind them to any folder. */
export async function arePlainVolumes(
  engine: string,
  volumes: readonly string[],
  account: EngineAccount,
): Promise<boolean> {
  if (volumes.length === 0) return true;
  const words = ['volume', 'inspect', '--format', '{{len .Options}}', ...volumes];
  const counts = await runEngine(engine, words, account);
  return counts.ok && /^(?:0\n)+$/.test(counts.value);
}

function containerOf(inspected: z.infer<typeof inspectedSchema>): Container {
  const { Id: id, Name: name, State: state, Mounts: mounts, Config: config } = inspected;
  const bindings = Object.entries(inspected.NetworkSettings?.Ports ?? {})
    .flatMap(([inside, outside]) => (inside.endsWith('/tcp') ? (outside ?? []) : []))
    .filter(({ HostIp: address }) => REACHED_BY_LOCALHOST.includes(address));
  const composeFolder = config.Labels?.[COMPOSE_FOLDER_LABEL] ?? null;
  const isService = composeFolder !== null && config.Labels?.[ONE_OFF_LABEL] !== 'True';
  const hasDetachOption = config.CreateCommand?.some((word) => DETACH_OPTION.test(word));

  return {
    id,
    name: name.replace(/^\//, ''),
    image: config.Image,
    startedAtMs: Date.parse(state.StartedAt),
    isDetached: isService || (hasDetachOption ?? config.AttachStdout === false),
    mounts: (mounts ?? []).flatMap((mount) =>
      mount.Type === 'bind' ? (mount.Source?.replace(DESKTOP_PREFIX, '') ?? []) : [],
    ),
    volumes: (mounts ?? []).flatMap((mount) => (mount.Type === 'volume' ? (mount.Name ?? []) : [])),
    composeFolder,
    ports: [...new Set(bindings.map(({ HostPort: port }) => Number(port)))],
  };
}
