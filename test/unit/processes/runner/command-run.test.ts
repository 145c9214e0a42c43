import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, it, onTestFinished, vi } from 'vitest';
import { ProcessTree } from '../../../../src/processes/process-tree.ts';
import { CommandRun } from '../../../../src/processes/runner/command-run.ts';
import { silentLogger } from '../../../../src/util/log.ts';
import { newJob } from './rig.ts';

/** A command that would end by itself only after the test has given up. */
async function longCommand() {
  const child = spawn('sleep', ['97'], { detached: true });
  onTestFinished(() => void child.kill('SIGKILL'));
  const exited = once(child, 'exit').then(([code, signal]) => ({ code, signal }));
  const { pid, stdout } = child;
  const spawned = { kind: 'spawned', pid, exited, stdin: null, stdout, stderr: null, resize: null };

  const onStarted = vi.fn<() => void>();
  const order = { job: newJob(), attempt: 1, terminal: null, timeout_ms: null };
  const host = {
    starter: { start: async () => spawned, giveUpSearch: () => undefined, cgroup: null },
    launch: null,
    stdin: null,
    output: {},
    stopGraceMs: 0,
    log: silentLogger,
    terminalSize: () => null,
    onStarted,
  };
  const command = new CommandRun(order as never, host as never);
  const result = command.run();
  await vi.waitFor(() => expect(onStarted).toHaveBeenCalled());
  return { child, command, result };
}

it('a cancelled command is killed even if the process table cannot be read', async () => {
  const { child, command, result } = await longCommand();
  const scan = vi.spyOn(ProcessTree.prototype, 'scan').mockRejectedValue(new Error('no ps'));
  onTestFinished(() => scan.mockRestore());

  command.end('cancelled');

  await expect.poll(() => child.signalCode).toBe('SIGKILL');
  await result;
});
