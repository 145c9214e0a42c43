import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { MachineLoop, type Machine } from '../../../src/platform/machine-loop.ts';

const START_WALL_MS = 1_700_000_000_000;

beforeEach(() => {
  vi.useFakeTimers({
    now: START_WALL_MS,
    toFake: ['setTimeout', 'clearTimeout', 'performance', 'Date'],
  });
});
afterEach(() => {
  vi.restoreAllMocks();
  vi.useRealTimers();
});

/** A machine whose steps are written down; 'timer' is its timer input. */
class Recorder implements Machine<string, string> {
  readonly steps: string[] = [];
  deadlineMs: number | null = null;
  onStep: (input: string) => readonly string[] = () => [];

  step(input: string, nowMs: number): readonly string[] {
    this.steps.push(input === 'timer' ? `timer at ${Math.round(nowMs)}` : input);
    if (input === 'timer' && this.deadlineMs !== null && this.deadlineMs <= nowMs)
      this.deadlineMs = null;
    return this.onStep(input);
  }

  nextDeadlineMs(): number | null {
    return this.deadlineMs;
  }
}

function newLoop() {
  const faults: unknown[] = [];
  return { loop: new MachineLoop((error) => faults.push(error)), faults };
}

describe('the core loop', () => {
  test('the core loop handles one input to its end before the next, across machines, and never re-enters one', () => {
    const { loop } = newLoop();
    const log: string[] = [];
    const a = new Recorder();
    const b = new Recorder();
    a.onStep = (input) => {
      log.push(`a ${input}`);
      return input === 'go' ? ['to b', 'to a', 'last'] : [];
    };
    b.onStep = (input) => {
      log.push(`b ${input}`);
      return [];
    };
    const toB = loop.add(b, 'timer', () => undefined);
    const toA = loop.add<string, string>(a, 'timer', (effect) => {
      log.push(`effect ${effect}`);
      if (effect === 'to b') toB.post('ping');
      if (effect === 'to a') toA.post('again');
    });
    toA.post('go');
    expect(log).toEqual(['a go', 'effect to b', 'effect to a', 'effect last', 'b ping', 'a again']);
  });

  test('the core loop has one timer, for the earliest deadline of all', () => {
    const { loop } = newLoop();
    const a = new Recorder();
    const b = new Recorder();
    const posts = [a, b].map((machine) => loop.add(machine, 'timer', () => undefined));
    const startMs = performance.now();
    a.deadlineMs = startMs + 500;
    b.deadlineMs = startMs + 200;
    posts[0]?.post('x');
    expect(vi.getTimerCount()).toBe(1);
    vi.advanceTimersByTime(199);
    expect(b.steps).toEqual([]);
    vi.advanceTimersByTime(2);
    expect(b.steps).toHaveLength(1);
    expect(a.steps).toEqual(['x']);
    vi.advanceTimersByTime(400);
    expect(a.steps).toHaveLength(2);
    expect(vi.getTimerCount()).toBe(0);
  });

  test('the core loop that did not run for a while takes what came meanwhile before anything counts as overdue', () => {
    const { loop } = newLoop();
    const machine = new Recorder();
    const { post } = loop.add(machine, 'timer', () => undefined);
    machine.deadlineMs = performance.now() + 2000;
    post('asked');
    let frozenMs = 0;
    const clock = performance.now.bind(performance);
    vi.spyOn(performance, 'now').mockImplementation(() => clock() + frozenMs);
    vi.advanceTimersByTime(1999);
    frozenMs = 3000;
    vi.advanceTimersByTime(1);
    expect(machine.steps).toEqual(['asked']);
    machine.onStep = (input) => {
      if (input === 'answer') machine.deadlineMs = null;
      return [];
    };
    post('something else');
    vi.advanceTimersByTime(100);
    post('answer');
    vi.advanceTimersByTime(5000);
    expect(machine.steps).toEqual(['asked', 'something else', 'answer']);
  });

  test('the core loop that is always late comes to its deadlines all the same', () => {
    const { loop } = newLoop();
    const machine = new Recorder();
    const { post } = loop.add(machine, 'timer', () => undefined);
    let frozenMs = 0;
    const clock = performance.now.bind(performance);
    vi.spyOn(performance, 'now').mockImplementation(() => clock() + frozenMs);
    machine.deadlineMs = performance.now() + 100;
    post('x');
    for (let turns = 0; turns < 10 && machine.steps.length === 1; turns += 1) {
      frozenMs += 1000;
      vi.advanceTimersByTime(300);
    }
    expect(machine.steps).toHaveLength(2);
  });

  test('the core loop meets a deadline in three hours, although it sets its timer for a minute at most', () => {
    const { loop } = newLoop();
    const machine = new Recorder();
    const { post } = loop.add(machine, 'timer', () => undefined);
    machine.deadlineMs = performance.now() + 3 * 3_600_000;
    post('x');
    vi.advanceTimersByTime(3 * 3_600_000 - 1000);
    expect(machine.steps).toEqual(['x']);
    vi.advanceTimersByTime(2000);
    expect(machine.steps).toHaveLength(2);
  });

  test('the core loop ends only the input whose step or effect throws', () => {
    const { loop, faults } = newLoop();
    const done: string[] = [];
    const machine = new Recorder();
    machine.onStep = (input) => {
      if (input === 'bad step') throw new Error('step');
      return input === 'go' ? ['post bad step', 'post fine', 'bad effect', 'never'] : [input];
    };
    const { post } = loop.add<string, string>(machine, 'timer', (effect) => {
      if (effect === 'bad effect') throw new Error('effect');
      if (effect.startsWith('post ')) post(effect.slice(5));
      else done.push(effect);
    });
    post('go');
    expect(done).toEqual(['fine']);
    expect(faults.map(String)).toEqual(['Error: effect', 'Error: step']);
    post('later');
    expect(done).toEqual(['fine', 'later']);
  });

  test('the core loop repeats a timer step that throws and stays due only about once a second', () => {
    const { loop, faults } = newLoop();
    const machine: Machine<string, never> = {
      step: (input) => {
        if (input === 'timer') throw new Error('always');
        return [];
      },
      nextDeadlineMs: () => 0,
    };
    loop.add(machine, 'timer', () => undefined).post('x');
    vi.advanceTimersByTime(10_500);
    expect(faults.length).toBeGreaterThanOrEqual(8);
    expect(faults.length).toBeLessThanOrEqual(12);
  });

  test('the core loop stops stepping only the machine that is removed, even if it is removed twice', () => {
    const { loop } = newLoop();
    const removed = new Recorder();
    const kept = new Recorder();
    const toRemoved = loop.add(removed, 'timer', () => undefined);
    const toKept = loop.add(kept, 'timer', () => undefined);

    toRemoved.remove();
    toRemoved.remove();
    toRemoved.post('x');
    kept.deadlineMs = performance.now() + 10;
    toKept.post('y');
    vi.advanceTimersByTime(20);

    expect(removed.steps).toEqual([]);
    expect(kept.steps).toHaveLength(2);
  });

  test('the core loop steps no machine once it is stopped', () => {
    const { loop } = newLoop();
    const machine = new Recorder();
    const { post } = loop.add(machine, 'timer', () => undefined);
    machine.deadlineMs = performance.now() + 10;
    post('in time');

    loop.stop();
    post('late');
    vi.advanceTimersByTime(100);

    expect(machine.steps).toEqual(['in time']);
    expect(vi.getTimerCount()).toBe(0);
  });
});
