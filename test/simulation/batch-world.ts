import { assert } from '../../src/util/assert.ts';
import {
  attemptName,
  base32,
  type JobId,
  type LeaseId,
  type MeshId,
  type NodeId,
} from '../../src/util/ids.ts';
import { silentLogger } from '../../src/util/log.ts';
import type { Random } from '../../src/util/random.ts';
import type { NodeView } from '../../src/jobs/rules/scheduling/candidate.ts';
import { Origin } from '../../src/jobs/rules/scheduling/origin.ts';
import { ApiClient } from '../../src/client/api-client.ts';
import type { ApiConnection } from '../../src/client/connection.ts';
import { groupRefusals } from '../../src/jobs/executor/group-request.ts';
import type { JobLink } from '../../src/jobs/job-links.ts';
import { JobStore } from '../../src/jobs/origin/journal/job-store.ts';
import { OriginService } from '../../src/jobs/origin/origin-service.ts';
import type { ReturnResult } from '../../src/sync/origin/job-ends.ts';
import { MachineLoop } from '../../src/platform/machine-loop.ts';
import { NO_CHANGES } from '../../src/protocol/sync/changes.ts';
import type { Load } from '../../src/protocol/mesh/facts.ts';
import type { JobMessage, JobMessageOf } from '../../src/protocol/jobs/jobs.ts';
import { StreamMux } from '../../src/protocol/streams/stream-mux.ts';
import { IDLE_AT_ORIGIN } from '../fixtures/idle-services.ts';
import { MemoryJournalFile } from '../fixtures/memory-journal.ts';
import { type BatchLedger, HOME } from './batch-ledger.ts';
import { framesTo, LocalSocket, SimulatedControl } from './simulated-control.ts';
import { SimulatedExecutor } from './simulated-executor.ts';
import { ItemProcesses } from './simulated-items.ts';
import { SimulatedLinks } from './simulated-links.ts';
import {
  factsOf,
  isForExecutor,
  loadOf,
  type MachineSetup,
  submissionOf,
} from './simulated-machine.ts';
import { SimulatedRunner } from './simulated-runner.ts';
import { isSync } from './simulated-sync.ts';
import type { VirtualClock } from './virtual-clock.ts';
import { fakeNode } from '../fixtures/this-node.ts';
import type { ProjectSync } from '../../src/jobs/origin/shared-state.ts';

export interface BatchNode extends MachineSetup {
  readonly takesGroups: boolean;
}

export interface BatchWorldSetup {
  readonly nodes: readonly BatchNode[];
  /** The share of the `job.items` messages that never arrive. */
  readonly lostShare: number;
  /** Whether the end of each job waits for a round that brings its changes back. */
  readonly hasRounds: boolean;
}

type Message = JobMessage | { readonly t: 'frame'; readonly bytes: Uint8Array };

interface Machine {
  readonly index: number;
  readonly id: NodeId;
  readonly setup: BatchNode;
  readonly file: MemoryJournalFile;
  readonly starts: Map<string, JobMessageOf<'job.start'>>;
  readonly processes: Map<string, ItemProcesses>;
  runner: SimulatedRunner;
  executor: SimulatedExecutor | null;
  /**
   * Its end of the link to the origin, and the origin's end. Each side notices a loss by itself.
   */
  toOrigin: JobLink | null;
  fromOrigin: JobLink | null;
  links: number;
  downSinceMs: number;
}

/** One life of the daemon that the batch talks to. */
interface HomeDaemon {
  readonly loop: MachineLoop;
  readonly service: OriginService;
  readonly control: SimulatedControl;
  readonly toItself: LocalSocket;
}

const LINK_TIMES = { delayMsMax: 3, silenceMsMax: 3000, redialMsMax: 300 };
const LOAD_EVERY_MS = 1000;
const DEAD_AFTER_MS = 6000;
const CLIENT_GRACE_MS = 15_000;
const RUNNER_LOST_MS_MAX = 500;
const ROUND_MS_MAX = 60;
const RULES = { compatible: () => true, pinSatisfied: () => true, isCatalogued: () => true };
const MESH = 'm'.repeat(52) as MeshId;

/**
 * The machines that one batch runs on. The client, the origin's whole service, the executors'
 * machines, the journals and the streams are real. Sockets, links and processes are played. It
 * needs virtual timers.
 */
export class BatchWorld {
  readonly api: ApiClient;
  readonly #clock: VirtualClock;
  readonly #random: Random;
  readonly #ledger: BatchLedger;
  readonly #setup: BatchWorldSetup;
  readonly #links: SimulatedLinks<Message>;
  readonly #machines: readonly Machine[];
  readonly #originFile = new MemoryJournalFile();
  #home: HomeDaemon | null = null;
  #onHomeBack: () => void = () => undefined;
  #runners = 0;

  constructor(clock: VirtualClock, random: Random, ledger: BatchLedger, setup: BatchWorldSetup) {
    this.#clock = clock;
    this.#random = random;
    this.#ledger = ledger;
    this.#setup = setup;
    this.#links = new SimulatedLinks(setup.nodes.length, clock, random, LINK_TIMES, (at) => ({
      onUp: (peer) => this.#onUp(at, peer),
      onDown: (peer) => this.#onDown(at, peer),
      onMessage: (from, message) =>
        at === HOME
          ? this.#atOrigin(this.#machine(from), message)
          : this.#atExecutor(this.#machine(at), message),
    }));
    this.#machines = setup.nodes.map((node, index) => ({
      index,
      id: this.#newId(32) as NodeId,
      setup: node,
      file: new MemoryJournalFile(),
      starts: new Map(),
      processes: new Map(),
      runner: this.#newRunner(index),
      executor: null,
      toOrigin: null,
      fromOrigin: null,
      links: 0,
      downSinceMs: 0,
    }));
    for (const { index } of this.#machines) this.start(index);
    setInterval(() => this.#home?.service.nodesChanged(), LOAD_EVERY_MS);
    this.api = new ApiClient(this.#connection(), async () => {
      if (this.#home === null) await new Promise<void>((resolve) => (this.#onHomeBack = resolve));
      return this.#connection();
    });
  }

  /** Whether every daemon runs and has nothing left to do. */
  get isIdle(): boolean {
    const isFree = ({ executor, setup }: Machine): boolean =>
      executor?.machine.slotsFree === setup.slots;
    return this.#home?.service.openJobs.length === 0 && this.#machines.every(isFree);
  }

  /**
   * As `meshwork cancel`.
   * @returns whether the daemon knew the job
   */
  cancel(job: JobId): boolean {
    return this.#home?.service.cancel(job) ?? false;
  }

  cut(index: number): void {
    this.#links.cut(HOME, index);
  }

  heal(index: number): void {
    this.#links.heal(HOME, index);
  }

  /** SIGKILL of the daemon: its files are as it wrote them, and its runner goes on. */
  killDaemon(index: number): void {
    const machine = this.#machine(index);
    if (machine.executor === null) return;
    machine.executor.crash();
    machine.executor = null;
    machine.file.crash();
    this.#links.nodeDown(index);
    machine.toOrigin?.mux.close();
    machine.toOrigin = null;
    const home = this.#home;
    if (index !== HOME || home === null) return;
    this.#home = null;
    this.#originFile.crash();
    home.loop.stop();
    home.control.close();
    home.toItself.close();
    for (const other of this.#machines) this.#dropOriginsEnd(other);
  }

  /** SIGKILL of the runner. A daemon that lives starts another one. */
  killRunner(index: number): void {
    const machine = this.#machine(index);
    const { executor, runner } = machine;
    if (runner.isDead) return;
    runner.kill();
    this.#clock.after(this.#random.next() * RUNNER_LOST_MS_MAX, () => {
      if (executor === null || machine.executor !== executor) return;
      this.#replaceRunner(machine);
      executor.onRunnerLost(machine.runner);
    });
  }

  /** Starts the daemon, unless one runs. */
  start(index: number): void {
    const machine = this.#machine(index);
    if (machine.executor !== null) return;
    if (machine.runner.isDead) this.#replaceRunner(machine);
    machine.executor = this.#newExecutor(machine);
    if (index === HOME) this.#startOrigin(machine);
    this.#links.nodeUp(index);
  }

  #newExecutor(machine: Machine): SimulatedExecutor {
    const { id, setup, processes } = machine;
    const exec = { output_max_bytes: 1 };
    return new SimulatedExecutor(
      {
        clock: this.#clock,
        random: this.#random,
        self: id,
        slots: setup.slots,
        keptMax: 1000,
        slowShare: 0,
        hasStreams: true,
        facts: () => factsOf(machine),
        load: () => loadOf(machine),
        newLeaseId: () => this.#newId(16) as LeaseId,
        linkTo: () => (machine.toOrigin === null ? null : machine.links),
        send: (_to, message) => void (isSync(message) || machine.toOrigin?.send(message)),
        onViolation: (text) => this.#ledger.violations.push(text),
        onSyncedRun: () => undefined,
        refusalsOf: ({ group }) =>
          group === undefined || setup.takesGroups ? [] : groupRefusals(exec, { elsewhere: null }),
        onAttach: (attach) => {
          const { streams, stdout_offset: stdout, stderr_offset: stderr } = attach;
          const mux = machine.toOrigin?.mux;
          if (mux !== undefined)
            processes.get(attemptName(attach))?.read(mux, streams, stdout, stderr);
        },
      },
      machine.file,
      machine.runner,
    );
  }

  #startOrigin(machine: Machine): void {
    const file = this.#originFile;
    const toItself = new LocalSocket(this.#clock, this.#random);
    const over = (mux: StreamMux, arrive: (message: JobMessage) => void): JobLink => ({
      mux,
      send: (message) => (toItself.carry(() => arrive(message)), true),
    });
    machine.fromOrigin = over(toItself.first, (message) => this.#atExecutor(machine, message));
    machine.toOrigin = over(toItself.second, (message) => this.#atOrigin(machine, message));
    const loop = new MachineLoop((error) =>
      this.#ledger.violations.push(`the origin failed: ${String(error)}`),
    );
    const endsWithClient = (job: JobId): boolean => service.endsWithClient(job);
    const nodes = (): NodeView[] => this.#machines.map((other) => this.#viewOf(other));
    const bounds = { keepMax: 10_000, keepDays: 1000, wallMs: () => Date.now() };
    const mesh = { id: MESH, links: { probe: () => undefined } };
    const timings = { clientMs: CLIENT_GRACE_MS };
    const service: OriginService = new OriginService({
      ...fakeNode({
        loop,
        self: () => machine.id,
        name: 'n0',
        mesh: () => mesh,
        factsOfNode: () => null,
        timings,
      }),
      origin: new Origin({ nodes, rules: RULES, random: this.#random, endsWithClient }),
      store: new JobStore(file.open(), file.values, { log: silentLogger, ...bounds }),
      ...IDLE_AT_ORIGIN,
      jobLinks: {
        executor: (node) => (this.#home?.service === service ? this.#linkTo(node) : null),
      },
      prepare: async (job, spec) => ({
        ...submissionOf(job, spec),
        ...(spec.group && { group: spec.group }),
      }),
      ...(this.#setup.hasRounds ? { projects: this.#rounds() } : {}),
    });
    const control = new SimulatedControl(new LocalSocket(this.#clock, this.#random), service);
    this.#home = { loop, service, control, toItself };
    service.restore();
    this.#onHomeBack();
  }

  #linkTo(node: NodeId): JobLink | null {
    const { index = HOME, fromOrigin: link = null } =
      this.#machines.find(({ id }) => id === node) ?? {};
    if (link === null) return null;
    const send = (message: JobMessage): boolean => {
      if (message.t === 'job.start') this.#ledger.nodes.set(message.job, index);
      return link.send(message);
    };
    return { ...link, send };
  }

  /** Rounds that take their time and bring nothing. */
  #rounds(): ProjectSync {
    const { projects } = IDLE_AT_ORIGIN;
    const round = (): Promise<ReturnResult> =>
      new Promise((resolve) =>
        this.#clock.after(this.#random.next() * ROUND_MS_MAX, () =>
          resolve({ changes: NO_CHANGES, notices: [], missing: null }),
        ),
      );
    return {
      ...projects,
      returns: {
        ...projects.returns,
        nodeOf: ({ job }) => this.#machines[this.#ledger.nodes.get(job) ?? -1]?.id ?? null,
        bringBack: round,
        bringBackSoFar: round,
      },
    };
  }

  /** What membership would tell of a node. */
  #viewOf(machine: Machine): NodeView {
    const { id, index, setup, executor, fromOrigin, downSinceMs } = machine;
    const { nowMs } = this.#clock;
    const { jobsRunning = 0, slotsFree = setup.slots } = executor?.machine ?? {};
    const load: Load = { ...loadOf(machine), jobs_running: jobsRunning, slots_free: slotsFree };
    const reachable = fromOrigin !== null;
    const stateIfDown = nowMs - downSinceMs < DEAD_AFTER_MS ? 'suspect' : 'dead';
    const state = reachable ? 'alive' : stateIfDown;
    const named = {
      id,
      name: `n${index}`,
      isSelf: index === HOME,
      ownPaths: true,
      acceptsOurs: true,
    };
    return { ...named, facts: factsOf(machine), load, loadAtMs: nowMs, state, reachable, rttMs: 1 };
  }

  #atOrigin({ id, fromOrigin }: Machine, message: Message): void {
    if (message.t === 'frame') return void fromOrigin?.mux.receive(message.bytes);
    if (message.t === 'job.items' && this.#random.next() < this.#setup.lostShare)
      return void this.#ledger.seen.add('lost message');
    if (message.t === 'job.items') this.#ledger.seen.add('last item goes on');
    this.#home?.service.receive(id, message);
  }

  #atExecutor({ executor, toOrigin, starts }: Machine, message: Message): void {
    if (message.t === 'frame') return void toOrigin?.mux.receive(message.bytes);
    assert(isForExecutor(message), `an executor got ${message.t}`);
    if (message.t === 'job.start') starts.set(attemptName(message), message);
    executor?.step({ kind: 'message', from: this.#machine(HOME).id, message });
  }

  #onUp(at: number, peer: number): void {
    if (at !== HOME && peer !== HOME) return;
    const send = (message: Message): boolean => (this.#links.send(at, peer, message), true);
    const sendFrame = framesTo((bytes) => send({ t: 'frame', bytes }));
    const link = { mux: new StreamMux(sendFrame, at === HOME ? 'first' : 'second'), send };
    const machine = this.#machine(at === HOME ? peer : at);
    if (at === HOME) {
      machine.fromOrigin = link;
      return this.#home?.service.linkUp(machine.id);
    }
    machine.toOrigin = link;
    machine.links += 1;
  }

  #onDown(at: number, peer: number): void {
    if (at !== HOME && peer !== HOME) return;
    const machine = this.#machine(at === HOME ? peer : at);
    if (at === HOME) {
      this.#dropOriginsEnd(machine);
      return this.#home?.service.linkDown(machine.id);
    }
    machine.toOrigin?.mux.close();
    machine.toOrigin = null;
    machine.executor?.step({ kind: 'link_down', peer: this.#machine(HOME).id });
  }

  #dropOriginsEnd(machine: Machine): void {
    machine.fromOrigin?.mux.close();
    machine.fromOrigin = null;
    machine.downSinceMs = this.#clock.nowMs;
  }

  #newRunner(index: number): SimulatedRunner {
    const watch = { onProcessStart: () => undefined, onProcessEnd: () => undefined };
    return new SimulatedRunner(
      `runner-${++this.#runners}`,
      this.#clock,
      this.#random,
      watch,
      (name) => {
        const { starts, processes, toOrigin } = this.#machine(index);
        const start = starts.get(attemptName(name));
        assert(start !== undefined && toOrigin !== null, 'an attempt runs that nobody has sent');
        const played = new ItemProcesses(this.#clock, this.#ledger, start);
        played.read(toOrigin.mux, start.streams);
        processes.set(attemptName(name), played);
        return played;
      },
    );
  }

  #replaceRunner(machine: Machine): void {
    const ends = machine.runner.endTrees();
    machine.runner = this.#newRunner(machine.index);
    machine.runner.keep(ends);
  }

  #connection(): ApiConnection {
    assert(this.#home !== null, 'no daemon runs here');
    // The cast leaves out only the private fields.
    return this.#home.control as Omit<ApiConnection, 'onMessage' | 'onClose'> as ApiConnection;
  }

  #machine(index: number): Machine {
    const machine = this.#machines[index];
    assert(machine !== undefined, 'there is no such machine');
    return machine;
  }

  #newId(bytes: number): string {
    return base32(Uint8Array.from({ length: bytes }, () => this.#random.next() * 256));
  }
}
