import { readFileSync } from 'node:fs';
import { spawn } from '@lydell/node-pty';
import { expect, it, onTestFinished } from 'vitest';
import { isTerminalRead } from '../../../src/processes/terminal-keys.ts';
import { lacks } from '../../fixtures/needs.ts';

const POLL = { timeout: 30_000 };
const PYTHON = 'import os, select, time; other = os.pipe()[0]; print("ready", flush=True)';

it.skipIf(lacks('Linux', 'python3')).each([
  ['os.read(0, 1)', true],
  ['open("/dev/tty").read()', true],
  ['select.select([other, 0], [], [])', true],
  ['p = select.poll(); p.register(other); p.register(0, select.POLLIN); p.poll()', true],
  ['p = select.epoll(); p.register(0, select.EPOLLIN); p.poll()', true],
  ['import threading; threading.Thread(target=input).start()', true],
  ['import tty; tty.setcbreak(0); time.sleep(600)', true],
  ['os.read(other, 1)', false],
  ['select.select([other], [], [])', false],
  ['p = select.poll(); p.register(other); p.poll()', false],
  ['p = select.epoll(); p.register(other); p.poll()', false],
  ['time.sleep(600)', false],
])('whether a program that waits in `%s` wants keys is %s', async (line, wantsKeys) => {
  const terminal = spawn('python3', ['-c', `${PYTHON}\n${line}`], {});
  onTestFinished(() => terminal.kill('SIGKILL'));
  await new Promise((resolve) => terminal.onData(resolve));
  const { ptsName } = terminal as unknown as { ptsName: string };
  await expect
    .poll(() => readFileSync(`/proc/${terminal.pid}/stat`, 'latin1'), POLL)
    .toContain(') S ');
  await expect.poll(() => isTerminalRead(ptsName, [terminal.pid]), POLL).toBe(wantsKeys);
});
