import {
  Doubles,
  type DoublesEffect,
  type DoublesInput,
} from '../../src/mesh/rules/doubles/doubles.ts';
import type { LinkEnd } from '../../src/mesh/rules/doubles/sightings.ts';
import type { Daemon } from '../../src/protocol/mesh/doubles.ts';
import { LINK_CLOSED_MS_MAX } from '../../src/protocol/timings.ts';
import type { NodeId } from '../../src/util/ids.ts';
import { type Random, seededRandom } from '../../src/util/random.ts';
import { EventQueue } from './event-queue.ts';

const DELAY_MS_MAX = 300;
const DIAL_ROUND_MS = 5000;

/** One end of a link. What is sent on it arrives in order. */
interface End {
  readonly number: number;
  readonly at: Run;
  other: End | null;
  state: 'waiting' | 'used' | 'aside' | 'ended';
  /** Reports that came while the link was waiting. */
  readonly unread: (() => void)[];
  lastArrivalMs: number;
}

interface Run {
  readonly machine: Machine;
  readonly daemon: Daemon;
  readonly core: Doubles;
  readonly ends: Map<number, End>;
}

/** A machine with a MESHWORK_HOME. */
export class Machine {
  readonly name: string;
  readonly node: NodeId;
  readonly homes: readonly string[];
  run: Run | null = null;
  /** Asleep, or without power or cable: nothing comes or goes. */
  isSilent = false;

  constructor(name: string, node = name as NodeId, homes: readonly string[] = [name]) {
    this.name = name;
    this.node = node;
    this.homes = homes;
  }
}

/** Daemons that run only `Doubles`, and dial all others, on a virtual clock. */
export class DoublesWorld {
  readonly random: Random;
  readonly #machines: Machine[] = [];
  readonly #cuts = new Set<string>();
  readonly #queue = new EventQueue();
  #nowMs = 0;
  #lastNumber = 0;
  /** Called after each step of any daemon, to check what must always hold. */
  onStep = (): void => undefined;

  constructor(seed: number) {
    this.random = seededRandom(seed);
  }

  add(name: string): Machine {
    return this.#added(new Machine(name));
  }

  /** A copy file by file, as Migration Assistant, `cp -a` and backups make it. */
  copy(of: Machine, name: string): Machine {
    return this.#added(new Machine(name, of.node, [...of.homes, name]));
  }

  /** A clone of the whole disk, which can't notice that it is one. */
  cloneDisk(of: Machine, name: string): Machine {
    return this.#added(new Machine(name, of.node, of.homes));
  }

  /** The two never get a link. Call this before they start. */
  separate(one: Machine, other: Machine): void {
    this.#cuts.add(`${one.name} ${other.name}`).add(`${other.name} ${one.name}`);
  }

  start(...machines: readonly Machine[]): void {
    for (const machine of machines) {
      const { node, name: host, homes } = machine;
      const about = { host, path: '/home', addresses: [], sig: '' };
      const daemon = { node, run: `${++this.#lastNumber}`, homes: [...homes], ...about };
      const run = { machine, daemon, core: new Doubles(daemon), ends: new Map() };
      machine.run = run;
      machine.isSilent = false;
      this.#after(this.#delayMs(), () => this.#dialRound(run));
    }
  }

  /** `stopped`: by `down`. `lost`: by a crash or `restart`. `silent`: by a power cut. */
  stop(machine: Machine, end: LinkEnd): void {
    const { run } = machine;
    machine.run = null;
    for (const own of run?.ends.values() ?? []) {
      if (end === 'silent') this.#closeBySilence(own.other);
      else this.#send(own, (other) => this.#ended(other, end));
    }
  }

  sleep(machine: Machine): void {
    machine.isSilent = true;
    for (const own of machine.run?.ends.values() ?? []) this.#closeBySilence(own.other);
  }

  wake(machine: Machine): void {
    machine.isSilent = false;
    for (const own of machine.run?.ends.values() ?? []) this.#close(own);
  }

  runFor(ms: number): void {
    const endMs = this.#nowMs + ms;
    for (let next = this.#queue.popUntil(endMs); next; next = this.#queue.popUntil(endMs)) {
      this.#nowMs = next.atMs;
      next.run();
    }
    this.#nowMs = endMs;
  }

  /** The machines with which this one has a link that both ends use, so that jobs can pass. */
  partnersOf({ run }: Machine): string[] {
    const used = [...(run?.ends.values() ?? [])].filter(
      ({ state, other }) => state === 'used' && other?.state === 'used',
    );
    return [...new Set(used.map(({ other }) => other?.at.machine.name ?? ''))].sort();
  }

  /** The machines that this one's `status` names as having one identity. */
  doublesSeenBy({ run }: Machine): string[] {
    const doubled = run?.core.doubledNodes ?? [];
    return doubled.flatMap(({ daemons }) => daemons.map(({ host }) => host)).sort();
  }

  #added(machine: Machine): Machine {
    this.#machines.push(machine);
    return machine;
  }

  #delayMs(): number {
    return this.random.next() * DELAY_MS_MAX;
  }

  #after(delayMs: number, act: () => void): void {
    this.#queue.push(this.#nowMs + delayMs, act);
  }

  /** Dials each daemon with which no link is used. A link that is set aside is dialled anew. */
  #dialRound(run: Run): void {
    if (run.machine.run !== run) return;
    this.#after(DIAL_ROUND_MS * (0.5 + this.random.next()), () => this.#dialRound(run));

    for (const { run: target, name } of this.#machines) {
      if (target === null || target === run || this.#cuts.has(`${run.machine.name} ${name}`))
        continue;
      const ends = [...run.ends.values()].filter(({ other }) => other?.at === target);
      if (isAwake(run) && isAwake(target) && ends.every(({ state }) => state === 'aside'))
        this.#link(run, target);
    }
  }

  #link(dialler: Run, listener: Run): void {
    const endAt = (at: Run): End => {
      const number = ++this.#lastNumber;
      const end: End = { number, at, other: null, state: 'waiting', unread: [], lastArrivalMs: 0 };
      at.ends.set(number, end);
      return end;
    };
    const ours = endAt(dialler);
    const theirs = endAt(listener);
    ours.other = theirs;
    theirs.other = ours;

    const offer = ({ at, number }: End, { daemon }: Run): void =>
      this.#step(at, { kind: 'offered', link: number, daemon, dialledByUs: at === dialler });
    offer(theirs, dialler);
    offer(ours, listener);
  }

  #send(from: End, arrive: (other: End) => void): void {
    const { other } = from;
    if (other === null) return;
    other.lastArrivalMs = Math.max(other.lastArrivalMs + 0.001, this.#nowMs + this.#delayMs());
    this.#queue.push(other.lastArrivalMs, () => {
      if (isAwake(other.at) && other.state !== 'ended') arrive(other);
    });
  }

  #close(end: End): void {
    this.#send(end, (other) => this.#ended(other, 'lost'));
    this.#ended(end, 'lost');
  }

  #closeBySilence(end: End | null): void {
    if (end !== null) this.#after(LINK_CLOSED_MS_MAX, () => this.#ended(end, 'silent'));
  }

  #ended(end: End, how: LinkEnd): void {
    if (end.state === 'ended') return;
    end.state = 'ended';
    end.at.ends.delete(end.number);
    this.#after(0, () => this.#step(end.at, { kind: 'ended', link: end.number, end: how }));
  }

  #step(run: Run, input: DoublesInput): void {
    if (run.machine.run !== run) return;
    const deadlineBeforeMs = run.core.nextDeadlineMs();
    for (const effect of run.core.step(input, this.#nowMs)) this.#carryOut(run, effect);

    const deadlineMs = run.core.nextDeadlineMs();
    if (deadlineMs !== null && deadlineMs !== deadlineBeforeMs)
      this.#queue.push(deadlineMs, () => this.#step(run, { kind: 'timer' }));
    this.onStep();
  }

  #carryOut(run: Run, effect: DoublesEffect): void {
    if (effect.kind === 'changed') return;
    const end = run.ends.get(effect.link);
    if (end === undefined) return;

    switch (effect.kind) {
      case 'ping':
        return this.#send(end, (other) =>
          this.#send(other, () => this.#step(run, { ...effect, kind: 'answered' })),
        );
      case 'tell':
        return this.#send(end, (other) => {
          const { daemons } = effect;
          other.unread.push(() => this.#step(other.at, { kind: 'told', by: run.daemon, daemons }));
          read(other);
        });
      case 'use':
      case 'set_aside':
        end.state = effect.kind === 'use' ? 'used' : 'aside';
        return this.#after(0, () => read(end));
      case 'close':
        return this.#close(end);
    }
  }
}

const isAwake = (run: Run): boolean => run.machine.run === run && !run.machine.isSilent;

function read(end: End): void {
  if (end.state !== 'waiting') for (const deliver of end.unread.splice(0)) deliver();
}
