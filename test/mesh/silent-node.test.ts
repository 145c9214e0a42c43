import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { ifThere } from '../../src/platform/files/if-there.ts';
import {
  PATIENT_LIMIT_S,
  processesNamed,
  type Ran,
  type Running,
  type StatusJson,
  TestMesh,
} from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';

let mesh: TestMesh;
let folder: string;
let marks = 0;
const stopped = new Set<number>();

beforeAll(async () => {
  mesh = await TestMesh.start(['here', 'there'], {
    facts: { there: { labels: { only: 'there' } } },
  });
  folder = mesh.folder('ground');
});
afterEach(goOn);
afterAll(() => mesh.stop());

function stop(pid: number): void {
  process.kill(pid, 'SIGSTOP');
  stopped.add(pid);
}

function goOn(): void {
  // One that was ended meanwhile needs nothing.
  for (const pid of stopped) ifThere(() => process.kill(pid, 'SIGCONT'), ['ESRCH']);
  stopped.clear();
}

const runnerOfThere = (): number =>
  Number.parseInt(readFileSync(join(mesh.node('there').home, 'runner.lock'), 'utf8'), 10);
const run = (...words: string[]): Promise<Ran> =>
  mesh.node('here').run(['run', ...words], { cwd: folder });
const isBusy = ({ nodes }: StatusJson): boolean =>
  nodes.find(({ name }) => name === 'there')?.status === 'overloaded';

/** A command there that runs until it is ended. */
async function begun(...flags: string[]): Promise<Running & { readonly mark: string }> {
  const mark = `98765.${(marks += 1)}`;
  const words = ['run', '--on', 'there', ...flags, '--', `echo begun; sleep ${mark}`];
  const running = mesh.node('here').start(words, { cwd: folder });
  await until('it runs', () => running.stdoutSoFar().toString() === 'begun\n');
  return { ...running, mark };
}

describe('a node whose runner does not answer', () => {
  it('a runner that does not answer holds up no command but one that needs its node', async () => {
    const cancelled = await begun();
    // Long enough that the runner stands still before it could end the command itself, also on a
    // busy machine.
    const limited = await begun('--timeout', `${PATIENT_LIMIT_S}s`);
    stop(runnerOfThere());
    cancelled.child.kill('SIGINT');
    // It can't be known yet that nothing answers: the command waits there, and runs nowhere twice.
    const early = run('--need', 'label:only=there', '--', 'echo late');
    expect((await limited.done).code).toBe(124);
    expect((await cancelled.done).code).toBe(130);
    for (const { mark } of [limited, cancelled]) expect(processesNamed(mark)).toEqual([]);
    expect((await limited.done).stderr.toString()).toMatch(/part of the output was lost/);
    await mesh.node('here').sees('that it takes no jobs', isBusy);
    expect((await mesh.node('there').status()).notices.join()).toMatch(
      /does not answer.*`meshwork restart --home /,
    );
    const elsewhere = await mesh.node('here').json(['run', '--', 'true'], { cwd: folder });
    expect(elsewhere).toMatchObject({ executed_on: 'here', return_code: 0 });
    goOn();
    expect((await early).stdout.toString()).toBe('late\n');
    await mesh.node('here').sees('that it takes jobs again', (status) => !isBusy(status));
    expect((await run('--on', 'there', '--', 'exit 4')).code).toBe(4);
  });

  it('the jobs of a runner that does not answer last until their node goes down, not until it restarts', async () => {
    const { mark, done, child } = await begun();
    stop(runnerOfThere());
    await mesh.node('there').must(['restart']);
    await mesh.linked();
    expect(processesNamed(mark)).not.toEqual([]);
    expect(child.exitCode).toBe(null);
    stop(runnerOfThere());
    await mesh.node('there').down();
    expect((await done).code).toBe(125);
    expect(processesNamed(mark)).toEqual([]);
    await mesh.node('there').up();
    await mesh.linked();
  });
});

describe('a node whose daemon stands still', () => {
  it('a node whose daemon stands still holds nobody longer than the time limit of a command', async () => {
    const { done } = await begun('--timeout', `${PATIENT_LIMIT_S}s`);
    stop((await mesh.node('there').status()).daemon_pid);
    const ran = await done;
    expect(ran.code).toBe(125);
    expect(ran.stderr.toString()).toMatch(/there is unreachable.*time is over/);

    // Another test may come next.
    goOn();
    await mesh.linked();
  });
});
