/** A part of the real pytest that is late from its start. */
import { readFileSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { pytest } from '../../../src/split/suites/test-runners/pytest/pytest.ts';
import { machineFor, RUN_MS_MAX, runPart } from '../../fixtures/adapter-runs.ts';
import { toolFolder } from '../../fixtures/real-tools.ts';
import { sharedRun } from '../../fixtures/shared-run.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const PYTEST = toolFolder('pytest-9');
const temporaryFolder = temporaryFolders();

const IDS = ['test_a.py', 'test_b.py', 'test_c.py'];
const LATE = { dueMs: 0, costsMs: [1, 1, 1], lateCostMs: 2 };
const FILES = {
  'conftest.py': `import pytest
@pytest.fixture(scope="session")
def log():
    with open("log", "a") as file:
        yield file
        file.write("end;")
`,
  ...Object.fromEntries(
    IDS.map((id) => [
      id,
      `def test_one(log): log.write("${id} one;")\ndef test_two(log): log.write("${id} two;")\n`,
    ]),
  ),
};

/** Runs a late part with all files, and then another with what it has handed back. */
async function runLate(...args: string[]) {
  const cwd = realpathSync(temporaryFolder());
  writeTree(cwd, FILES);
  const env = { PATH: `${PYTEST}:${process.env['PATH']}` };
  const call = { program: ['pytest'], args, cwd, env };
  const here = machineFor(call, temporaryFolder());
  const suite = await pytest.resolve(call, here);

  const late = runPart(suite, IDS, call, temporaryFolder(), LATE);
  const { ran, handedBack = [] } = suite.read(late, IDS);
  if (handedBack.length === 0) return { handedBack, ran: [...ran.keys()].toSorted() };

  const next = runPart(suite, handedBack, call, temporaryFolder());
  const parts = [
    { files: late, counted: [...ran.keys()], superseded: [] },
    { files: next, counted: handedBack, superseded: [] },
  ];
  const exitCodes = [late.exitCode, next.exitCode, await suite.merge?.run(parts, 0)];
  const log = readFileSync(join(cwd, 'log'), 'utf8');
  return { handedBack, exitCodes, log, shown: here.shown.join('') };
}

describe.skipIf(PYTEST === null)('a late part of pytest', { timeout: 2 * RUN_MS_MAX }, () => {
  const coveredRun = sharedRun(() => runLate('--cov=.'));

  it('ends its file and the fixtures of its session, and hands the other files back', async () => {
    expect(await coveredRun()).toMatchObject({
      exitCodes: [0, 0, 0],
      log: 'test_a.py one;test_a.py two;end;test_b.py one;test_b.py two;test_c.py one;test_c.py two;end;',
    });
  });

  it('leaves the coverage and the summary as those of a whole run', async () => {
    expect((await coveredRun()).shown).toMatch(/TOTAL .* 100%\n=+ 6 passed in/);
  });

  it.each(['-x', '-n1'])('runs to its end with %s', async (option) => {
    expect(await runLate(option)).toEqual({ handedBack: [], ran: IDS });
  });
});
