/**
 * A failure is always read, and only a failure is called one: pytest under time limits, behind pipes
 * and in its debugger. `desk` is busy, so each suite that may leave runs on `tower` first.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { spawn } from '@lydell/node-pty';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { McpSession } from '../fixtures/mcp-client.ts';
import { lacks } from '../fixtures/needs.ts';
import { cleanEnv, startProgram, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

const LIMIT_S = 16;

let mesh: TestMesh;
let desk: TestNode;
let agent: McpSession;
let shims: string;
let projects = 0;

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'tower'], {
    facts: { desk: { cpu_percent: 99 }, tower: { cpu_percent: 1 } },
  });
  desk = mesh.node('desk');
  shims = join(mesh.folder('shell'), 'shims.sh');
  writeFileSync(shims, await desk.must(['shims', 'bash']));
  agent = await McpSession.start(desk.home, mesh.folder('projects'));
});

afterAll(async () => {
  await agent.close();
  await mesh.stop();
});

/** A project with one test of these lines. The test notes outside of the project where it runs. */
function suite(...lines: string[]) {
  const cwd = mesh.folder(`projects/${++projects}`);
  const notes = mesh.folder(`notes/${projects}`);
  const test = `import os, time
node = 'tower' if os.environ.get('MESHWORK_HOME', '').endswith('tower') else 'desk'
notes = ${JSON.stringify(notes)}
with open(notes + '/ran', 'a') as ran: print(node, file=ran)
def wait_for(name):
    while not os.path.exists(notes + '/' + name): time.sleep(0.05)
def test_it():
    ${lines.join('\n    ')}
`;
  writeTree(cwd, { 'test_it.py': test, '.gitignore': '__pycache__\n.pytest_cache\nlog\n' });
  execFileSync('git', ['init', '-q'], { cwd });

  const env = { MESHWORK_HOME: desk.home };
  const ran = join(notes, 'ran');
  return {
    cwd,
    ran: (): string[] => (existsSync(ran) ? readFileSync(ran, 'utf8').trim().split('\n') : []),
    call: async (command: string, more: object = {}) =>
      (await agent.call('cluster_bash', { command, cwd, ...more })).document,
    async behindShims(line: string): Promise<string> {
      const words = ['-c', `. '${shims}'\n${line}`];
      const { stdout, stderr } = await startProgram('bash', words, { cwd, env }).done;
      return `${stdout.toString()}${stderr.toString()}`;
    },
    /** Types the line into a shell that has the shims. */
    atTerminal(line: string) {
      const terminal = spawn('bash', ['--norc'], { cwd, env: cleanEnv(env), cols: 200 });
      onTestFinished(() => terminal.kill('SIGKILL'));
      let shown = '';
      terminal.onData((text) => (shown += text));
      terminal.write(`. '${shims}'; ${line}; echo "ended" "with $?"\n`);
      return {
        type: (keys: string): void => terminal.write(keys),
        async shows(text: string): Promise<string> {
          await expect.poll(() => shown, { timeout: 60_000 }).toContain(text);
          return shown;
        },
      };
    },
  };
}

describe.skipIf(lacks('pytest') || lacks('timeout'))(
  'under a time limit',
  { concurrent: true },
  () => {
    it('a red suite that has taken over half of its limit runs once, and shows its failure', async () => {
      const made = suite(`time.sleep(${LIMIT_S / 2})`, 'assert 0');
      const shown = await made.behindShims(`timeout ${LIMIT_S} pytest 2>&1 | tail`);
      expect(shown).toContain('1 failed');
      expect(made.ran()).toEqual(['tower']);
    });

    const FAILS_THERE_AND_HANGS_HERE = ["assert node == 'desk'", "wait_for('never')"];

    it("a pipe gets the first try's failure if the limit ends the second try", async () => {
      const made = suite(...FAILS_THERE_AND_HANGS_HERE);
      const shown = await made.behindShims(`timeout ${LIMIT_S} pytest 2>&1 | tail`);
      expect(shown).toMatch(/1 failed[^]*the output ends with that of tower/);
    });

    it("an agent gets the first try's failure if the limit ends the second try", async () => {
      const made = suite(...FAILS_THERE_AND_HANGS_HERE);
      expect(await made.call('pytest 2>&1 | tail', { timeout_s: LIMIT_S })).toMatchObject({
        reason: 'timeout',
        stdout: expect.stringContaining('1 failed'),
      });
    });
  },
);

describe.skipIf(lacks('pytest'))('behind a pipe', () => {
  const WRITES_ON = "while True: print('more', flush=True)";

  it('a first try that its reader cuts off is tried here', async () => {
    const made = suite("print('passes' if node == 'desk' else 'lacks a file')", WRITES_ON);
    expect(await made.call('pytest -vs 2>&1 | head -20')).toMatchObject({
      executed_on: 'desk',
      stdout: expect.stringContaining('passes'),
      notices: [expect.stringContaining('a pipe cut it off on tower')],
    });
  });

  it('a passed suite whose reader leaves runs once, and is not called failed', async () => {
    const made = suite("if not os.path.exists('endless'): return", WRITES_ON);
    await made.call('pytest -vs');
    writeTree(made.cwd, { endless: '' });
    expect(await made.call('pytest -vs 2>&1 | head -20')).toMatchObject({
      executed_on: 'tower',
      notices: [],
    });
  });

  it('a second try whose reader behind a shim leaves is not called failed', async () => {
    const made = suite("assert node == 'desk'", WRITES_ON);
    const shown = await made.behindShims('pytest -vs | head -20');
    expect(made.ran()).toEqual(['tower', 'desk']);
    expect(shown).not.toContain('here too');
  });

  it('a red suite whose reader takes all gets its second try', async () => {
    const made = suite('assert 0');
    await made.call('pytest 2>&1 | head -1000');
    expect(made.ran()).toEqual(['tower', 'desk']);
  });
});

describe('piped at a terminal', () => {
  /** `rg` without a path searches its stdin if that is a pipe, and else the folder. */
  function linted(files: Record<string, string> = {}) {
    const made = suite('pass');
    const recipe = 'lint:\n\t@rg "a [n]eedle"\n\t@echo "job: $${MESHWORK_JOB_ID:+yes}."\n';
    writeTree(made.cwd, { Makefile: recipe, 'hay.txt': 'a needle\n', ...files });
    return made;
  }

  it.skipIf(lacks('make', 'rg'))('`rg` without a path searches the folder', async () => {
    const terminal = linted().atTerminal('make lint 2>&1 | tail');
    expect(await terminal.shows('ended with 0')).toContain('hay.txt:a needle\r\njob: .');
  });

  it.skipIf(lacks('make', 'rg'))('a command with a lock is a job whose `rg` ends', async () => {
    const made = linted({ '.meshwork.toml': '[locks]\nlinter = ["make lint"]\n' });
    const terminal = made.atTerminal('make lint 2>&1 | tail');
    expect(await terminal.shows('ended with 0')).toContain('hay.txt:a needle\r\njob: yes.');
  });

  it.skipIf(lacks('pytest'))('a debugger gets the keyboard', async () => {
    const terminal = suite('breakpoint()').atTerminal('pytest 2>&1 | tee log');
    await terminal.shows('(Pdb)');
    terminal.type('p node.upper()\n');
    await terminal.shows('DESK');
    terminal.type('q\n');
    await terminal.shows('ended with 0');
  });

  it.skipIf(lacks('pytest'))('a suite that is given no input leaves', async () => {
    const made = suite('pass');
    await made.atTerminal('pytest </dev/null 2>&1 | tail').shows('ended with 0');
    expect(made.ran()).toEqual(['tower']);
  });
});
