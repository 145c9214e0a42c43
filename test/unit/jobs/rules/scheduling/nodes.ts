import { base32, type NodeId } from '../../../../../src/util/ids.ts';
import type { Candidate } from '../../../../../src/jobs/rules/scheduling/candidate.ts';
import {
  type JobHistory,
  noHistoryOf,
  type PlacementRequest,
  type ToolRules,
} from '../../../../../src/commands/rules/placement-request.ts';
import type { Facts, Load } from '../../../../../src/protocol/mesh/facts.ts';
import type { Requirements } from '../../../../../src/protocol/jobs/job-spec.ts';

/** A node id that begins with the name, so that failures can be read. */
export function idOf(name: string): NodeId {
  const fill = base32(new Uint8Array(33).fill(7));
  return `${name.replaceAll(/[^a-z2-7]/g, '')}${fill}`.slice(0, 52) as NodeId;
}

export const FACTS: Facts = {
  name: 'node',
  version: '0.1.0',
  os: 'linux',
  arch: 'x64',
  cores: 4,
  slots: 4,
  memory_bytes: 16 * 2 ** 30,
  tools: { make: '4.3', node: '20.11.1', git: '' },
  labels: {},
  gpus: [],
  on_battery: false,
  overridden: false,
};

export const LOAD: Load = {
  cpu_percent: 5,
  memory_percent: 20,
  memory_available_bytes: 8 * 2 ** 30,
  load_1m: 0.1,
  psi_cpu_some_avg10: null,
  jobs_running: 0,
  jobs_queued: 0,
  slots_free: 4,
  overloaded: false,
  keep_free: 'never',
};

export interface Overrides {
  readonly facts?: Partial<Facts>;
  readonly load?: Partial<Load> | null;
  readonly node?: Partial<Candidate>;
}

export function candidate(
  name: string,
  { facts = {}, load = {}, node = {} }: Overrides = {},
): Candidate {
  return {
    id: idOf(name),
    name,
    isSelf: false,
    facts: { ...FACTS, name, ...facts },
    load: load === null ? null : { ...LOAD, ...load },
    loadAtMs: 0,
    state: 'alive',
    reachable: true,
    ownPaths: true,
    acceptsOurs: true,
    rttMs: 1,
    inFlight: 0,
    ownThreads: 0,
    ...node,
  };
}

export const self = (overrides: Overrides = {}): Candidate =>
  candidate('here', { ...overrides, node: { isSelf: true, rttMs: 0, ...overrides.node } });

export const NO_REQUIREMENTS: Requirements = {
  os: null,
  arch: null,
  capabilities: [],
  cpus: null,
  memory_bytes: null,
};

/** What is known of a job's project. */
export type ProjectFindings = Partial<
  PlacementRequest['workspace'] & Pick<PlacementRequest, 'reasonToStay'>
>;

export function request(
  overrides: Partial<Omit<PlacementRequest, 'requires'>> & {
    readonly requires?: Partial<Requirements>;
  } = {},
): PlacementRequest {
  return {
    jobClass: 'heavy',
    classReason: '`make` can do long work',
    target: { kind: 'bash' },
    tools: ['make'],
    toolsHere: [],
    pins: {},
    ...overrides,
    requires: { ...NO_REQUIREMENTS, ...overrides.requires },
  };
}

/**
 * The history of a heavy command.
 * @param slowness of the cores of nodes, by their names
 */
export function historyOf(
  durationS: number | null,
  slowness: Readonly<Record<string, number>> = {},
): JobHistory {
  const byId = new Map(Object.entries(slowness).map(([name, factor]) => [idOf(name), factor]));
  return {
    ...noHistoryOf({ jobClass: 'heavy' }),
    durationS,
    coreSlownessOf: (node) => ({ factor: byId.get(node) ?? 1, isCorrected: byId.has(node) }),
  };
}

/** Majors are compatible, pins are prefixes, `x-…` tools are in no catalogue. */
export const RULES: ToolRules = {
  compatible: (_tool, here, there) => here.split('.')[0] === there.split('.')[0],
  pinSatisfied: (pin, version) => version.startsWith(pin),
  isCatalogued: (tool) => !tool.startsWith('x-'),
};
