// Desks for `DeskWorld`: machines, and what their agents run.
import { pick, type Random, seededRandom } from '../../src/util/index.ts';
import { type Desk, type Machine, type Step, sure } from './desk-world.ts';

export const machine = (
  name: string,
  cores: number,
  speed: number,
  more: Partial<Machine> = {},
): Machine => ({ name, cores, speed: [[0, speed]], claim: speed, load: [[0, 0]], ...more });

const oneOf = <T>(random: Random, values: readonly T[]): T => sure(pick(random, values));
const between = (random: Random, low: number, high: number): number =>
  low + (high - low) * random.next();
const byFactor = (random: Random, low: number, high: number): number =>
  Math.exp(between(random, Math.log(low), Math.log(high)));

interface Suite {
  readonly line: string;
  readonly serial: number;
  readonly parallel: number;
  /** The shortest and the longest test file. */
  readonly fileS: readonly [number, number];
  /** The factor by which the suite's work varies from run to run. */
  readonly variation: number;
}

export const SHORT_SUITE: Suite = {
  line: 'pytest -n auto',
  serial: 1,
  parallel: 28,
  fileS: [2, 4],
  variation: 1,
};

/** An agent thinks, then runs the whole suite or one file, and never names the same file twice. */
export function stepsOf(random: Random, count: number, suite = SHORT_SUITE): Step[] {
  return Array.from({ length: count }, () => {
    const thinkS = between(random, 1, 3);
    if (random.next() < 0.5) {
      const size = byFactor(random, 1 / suite.variation, suite.variation);
      return {
        thinkS,
        line: suite.line,
        serial: suite.serial * size,
        parallel: suite.parallel * size,
      };
    }
    const line = `pytest tests/test_${random.next().toString(36).slice(2)}.py`;
    return { thinkS, line, serial: byFactor(random, ...suite.fileS), parallel: 0 };
  });
}

/** Other work comes and goes about every five minutes, and may want more cores than there are. */
function changingLoad(random: Random, cores: number): Machine['load'] {
  let fromS = 0;
  return Array.from({ length: 60 }, () => {
    const threads = random.next() < 0.5 ? 0 : Math.round(between(random, 0, 1.5) * cores);
    const change = [fromS, threads] as const;
    fromS += Math.round(between(random, 60, 540));
    return change;
  });
}

/**
 * Two to four machines, each up to a quarter off in what it says of its speed.
 * @param hasBoaster one of the other machines is two to four times slower than it says
 */
export function randomDesk(seed: number, hasBoaster: boolean): Desk {
  const random = seededRandom(seed);
  const names = ['here', 'alpha', 'beta', 'gamma'].slice(0, oneOf(random, [2, 2, 3, 3, 4]));
  const machines = names.map((name, at) => {
    const cores = oneOf(random, [4, 8, 8, 12, 16, 24, 32]);
    const claim = byFactor(random, 0.33, 1.3);
    const boast = hasBoaster && at === 1 ? between(random, 2, 4) : byFactor(random, 0.8, 1.25);
    const load = random.next() < 0.4 ? { load: changingLoad(random, cores) } : {};
    return machine(name, cores, claim / boast, { claim, ...load });
  });

  // The words of the last two don't tell that one uses all cores, and the other only one.
  const work = byFactor(random, 30, 1000);
  const serialShare = between(random, 0.01, 0.1);
  const suite = oneOf(random, [
    { line: 'pytest -n auto', serial: work * serialShare, parallel: work },
    { line: 'make test', serial: work * serialShare, parallel: work },
    { line: 'pytest', serial: work / 8, parallel: 0 },
  ]);
  const fileS = byFactor(random, 1.5, 5);
  const whole = {
    ...suite,
    fileS: [fileS, fileS * between(random, 1.5, 4)],
    variation: 1.2,
  } as const;
  const agents = Array.from({ length: oneOf(random, [1, 1, 2, 4]) }, () =>
    stepsOf(random, 30, whole),
  );
  return { machines, agents };
}
