// A desk of unequal machines on a virtual clock. Agents on the first machine run suites and single
// test files, and a chooser places each command. The threads on a machine share its cores equally.
import { classify } from '../../src/commands/rules/classify.ts';
import { defaultClassLists } from '../../src/commands/rules/classes/class-lists.ts';
import { guessedCoreUse, NEUTRAL_TERMS } from '../../src/commands/rules/placement-request.ts';
import { durationKeysOf } from '../../src/jobs/rules/history/command-key.ts';
import { DurationHistory } from '../../src/jobs/rules/history/duration-history.ts';
import type { Candidate } from '../../src/jobs/rules/scheduling/candidate.ts';
import { place } from '../../src/jobs/rules/scheduling/placement.ts';
import {
  type EndedRun,
  withoutEndedRun,
  meanThreadsOf,
  type RunLoad,
  withSample,
} from '../../src/jobs/rules/scheduling/run-load.ts';
import { type NodeId, seededRandom, sumOf } from '../../src/util/index.ts';
import { candidate, idOf, LOAD, request, RULES } from '../unit/jobs/rules/scheduling/nodes.ts';

/** A value that changes at these times. The first time is 0. */
type Course = readonly (readonly [fromS: number, value: number])[];

export interface Machine {
  readonly name: string;
  readonly cores: number;
  readonly speed: Course;
  /** The speed that the machine says it has; null if it has not been measured. */
  readonly claim: number | null;
  /** Threads of other work. */
  readonly load: Course;
}

/** Its work is in seconds of a core of speed 1: first a serial part, then one on all cores. */
export interface Step {
  readonly thinkS: number;
  readonly line: string;
  readonly serial: number;
  readonly parallel: number;
}

export interface Desk {
  readonly machines: readonly Machine[];
  /** For each agent, its steps. */
  readonly agents: readonly (readonly Step[])[];
}

export interface Run {
  readonly step: Step;
  readonly machine: number;
  readonly beganS: number;
  serial: number;
  parallel: number;
  /** Its duration, once it has ended. */
  seconds: number;
}

/** What a command on another machine waits for besides its work. */
const SENDING_S = 0.4;
/** Work and times below this count as none. */
const EPSILON = 1e-9;

export function sure<T>(value: T | undefined): T {
  if (value === undefined) throw new Error('the desk lacks a value');
  return value;
}

function valueAt(course: Course, nowS: number): number {
  const next = course.findIndex((change) => change[0] > nowS);
  return sure(course.at(next === -1 ? -1 : next - 1))[1];
}

const threadsOf = (machine: Machine, runs: readonly Run[], nowS: number): number =>
  valueAt(machine.load, nowS) + sumOf(runs, (run) => (run.serial > EPSILON ? 1 : machine.cores));

/** The work that each thread does in a second. */
const rateOf = (machine: Machine, runs: readonly Run[], nowS: number): number =>
  valueAt(machine.speed, nowS) * Math.min(1, machine.cores / threadsOf(machine, runs, nowS));

/** The seconds until one of the runs has ended its present part. */
function untilNextPartS(machine: Machine, runs: readonly Run[], nowS: number): number {
  if (runs.length === 0) return Infinity;
  const left = runs.map((run) =>
    run.serial > EPSILON ? run.serial : run.parallel / machine.cores,
  );
  return Math.min(...left) / rateOf(machine, runs, nowS);
}

function work(machine: Machine, runs: readonly Run[], nowS: number, seconds: number): void {
  if (runs.length === 0) return;
  const done = seconds * rateOf(machine, runs, nowS);
  for (const run of runs) {
    if (run.serial > EPSILON) run.serial -= done;
    else run.parallel -= done * machine.cores;
  }
}

const isDone = (run: Run): boolean => run.serial <= EPSILON && run.parallel <= EPSILON;

interface Chooser {
  /** @returns the index of a machine */
  choose(step: Step, world: DeskWorld): number;
  onStarted?(run: Run): void;
  onSecond?(world: DeskWorld): void;
  onEnded?(run: Run): void;
}

export class DeskWorld {
  nowS = 0;
  readonly desk: Desk;
  readonly running: Run[][];
  /** For each machine, the seconds for which its cores have been busy. */
  readonly busyS: number[];

  constructor(desk: Desk) {
    this.desk = desk;
    this.running = desk.machines.map(() => []);
    this.busyS = desk.machines.map(() => 0);
  }

  threadsOn(index: number): number {
    return threadsOf(sure(this.desk.machines[index]), sure(this.running[index]), this.nowS);
  }

  /** @returns all runs, in the order of their ends */
  play(chooser: Chooser): Run[] {
    const agents = this.desk.agents.map((steps) => ({
      steps: [...steps],
      dueS: sure(steps[0]).thinkS,
      run: null as Run | null,
    }));
    const ended: Run[] = [];
    let nextSecond = 1;

    while (agents.some(({ steps }) => steps.length > 0)) {
      this.#advanceTo(Math.min(nextSecond, ...agents.map(({ dueS }) => dueS)));
      if (this.nowS >= nextSecond - EPSILON) {
        nextSecond += 1;
        chooser.onSecond?.(this);
      }

      for (const agent of agents) {
        if (agent.run !== null && isDone(agent.run)) {
          ended.push(this.#end(agent.run));
          chooser.onEnded?.(agent.run);
          agent.run = null;
          agent.steps.shift();
          agent.dueS = this.nowS + (agent.steps[0]?.thinkS ?? Infinity);
        } else if (agent.dueS <= this.nowS + EPSILON) {
          agent.dueS = Infinity;
          agent.run = this.#start(sure(agent.steps[0]), chooser);
        }
      }
    }
    return ended;
  }

  /** Stops earlier if a run ends one of its parts. */
  #advanceTo(atS: number): void {
    const { machines } = this.desk;
    const untilParts = machines.map((one, at) =>
      untilNextPartS(one, sure(this.running[at]), this.nowS),
    );
    const seconds = Math.min(atS - this.nowS, ...untilParts);
    for (const [at, machine] of machines.entries()) {
      this.busyS[at] = sure(this.busyS[at]) + seconds * Math.min(machine.cores, this.threadsOn(at));
      work(machine, sure(this.running[at]), this.nowS, seconds);
    }
    this.nowS += seconds;
  }

  #start(step: Step, chooser: Chooser): Run {
    const machine = chooser.choose(step, this);
    const run = {
      step,
      machine,
      beganS: this.nowS,
      seconds: 0,
      serial: step.serial,
      parallel: step.parallel,
    };
    sure(this.running[machine]).push(run);
    chooser.onStarted?.(run);
    return run;
  }

  #end(run: Run): Run {
    this.running[run.machine] = sure(this.running[run.machine]).filter((other) => other !== run);
    run.seconds = this.nowS - run.beganS;
    return run;
  }
}

export const waitOf = (run: Run): number => run.seconds + (run.machine === 0 ? 0 : SENDING_S);

export const allHere = (): Chooser => ({ choose: () => 0 });

/** Knows the true speeds, loads and work, but not the future. */
export const bestChoice = (): Chooser => ({
  choose(step, { desk, running, nowS }) {
    const waits = desk.machines.map((machine, at) => {
      const mine = { ...step, step, machine: at, beganS: nowS, seconds: 0 };
      let runs = [...sure(running[at]).map((run) => ({ ...run })), mine];
      let seconds = at === 0 ? 0 : SENDING_S;
      while (!isDone(mine)) {
        runs = runs.filter((run) => !isDone(run));
        const partS = untilNextPartS(machine, runs, nowS);
        work(machine, runs, nowS, partS);
        seconds += partS;
      }
      return seconds;
    });
    return waits.indexOf(Math.min(...waits));
  },
});

const PROJECT = { id: '/p', root: '/p', prefix: '' };
const keyOf = ({ line }: Step) => durationKeysOf(PROJECT, { kind: 'line', line });

/** The product's placement and history. They see a load that is measured once a second, and arrives a second later. */
export function meshwork({ machines }: Desk): Chooser {
  const history = new DurationHistory(idOf(sure(machines[0]).name));
  const random = seededRandom(1);
  const meters = machines.map(({ load, cores }) => {
    const threads = valueAt(load, 0);
    return {
      busyS: 0,
      unreported: Math.min(cores, threads),
      busyCores: Math.min(cores, threads),
      loadAverage: threads,
    };
  });
  const watched = new Map<Run, RunLoad>();
  const endedRuns = new Map<number, EndedRun>();
  const timed = new Map<Step, NodeId>();
  let chosenLoad: RunLoad;

  const idle = machines.map(({ name, cores }, at) =>
    candidate(name, { facts: { cores, slots: cores }, node: { isSelf: at === 0 } }),
  );
  const nodesOf = ({ running, nowS }: DeskWorld): Candidate[] =>
    machines.map(({ cores, claim }, at) => {
      const { busyCores, loadAverage } = sure(meters[at]);
      const jobs = sure(running[at]);
      const load = {
        ...LOAD,
        cpu_percent: (100 * busyCores) / cores,
        load_1m: loadAverage,
        overloaded: busyCores >= 0.4 * cores || loadAverage >= cores,
        jobs_running: jobs.length,
        slots_free: Math.max(0, cores - jobs.length),
        core_speed: claim === null ? undefined : 1000 * claim,
        keep_free: claim === null ? undefined : 'never',
      };
      const ownThreads = sumOf(jobs, (run) => meanThreadsOf(sure(watched.get(run))));
      const node = { ...sure(idle[at]), load, loadAtMs: 1000 * nowS, ownThreads };
      return withoutEndedRun(node, endedRuns.get(at));
    });

  return {
    choose(step, world) {
      const { coreUse } = classify(
        { kind: 'line', line: step.line },
        { lists: defaultClassLists, scripts: () => null },
      );
      const asked = request({ workspace: NEUTRAL_TERMS, ...(coreUse && { coreUse }) });
      const nodes = nodesOf(world);
      history.see(nodes);
      const known = history.of(keyOf(step), guessedCoreUse(asked));
      const placement = place(asked, { nodes, rules: RULES, random, history: known });
      if (placement.kind !== 'candidates') throw new Error(placement.message);

      const { name, load, times } = sure(placement.ordered[0]);
      if (times !== undefined) timed.set(step, times);
      chosenLoad = load;
      return machines.findIndex((machine) => machine.name === name);
    },
    onStarted: (run) => void watched.set(run, chosenLoad),
    onSecond(world) {
      for (const [at, meter] of meters.entries()) {
        meter.busyCores = meter.unreported;
        meter.unreported = sure(world.busyS[at]) - meter.busyS;
        meter.busyS = sure(world.busyS[at]);
        meter.loadAverage += (world.threadsOn(at) - meter.loadAverage) / 60;
      }
      const nodes = watched.size === 0 ? [] : nodesOf(world);
      for (const [run, load] of watched)
        watched.set(run, withSample(load, sure(nodes[run.machine])));
    },
    onEnded(run) {
      const node = idOf(sure(machines[run.machine]).name);
      const { seconds } = run;
      const inDoubt = timed.get(run.step);
      if (inDoubt !== undefined) history.speeds.noteTimed(inDoubt);
      history.record(keyOf(run.step), { node, seconds, load: watched.get(run), isAutomatic: true });
      endedRuns.set(run.machine, {
        load: sure(watched.get(run)),
        atMs: 1000 * (run.beganS + run.seconds),
      });
      watched.delete(run);
    },
  };
}
