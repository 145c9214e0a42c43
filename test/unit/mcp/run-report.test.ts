import { readFileSync } from 'node:fs';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { refusalReport } from '../../../src/client/run-reports.ts';
import { OutputFiles } from '../../../src/mcp/output/output-files.ts';
import { RESULT_CHARS_MAX } from '../../../src/mcp/callers/clients.ts';
import { meshworkFailed } from '../../../src/mcp/results/run-report.ts';
import { escapeDeep } from '../../../src/mcp/results/shown-text.ts';
import { MeshError } from '../../../src/util/errors.ts';
import { anyCharacter } from '../../fixtures/any-text.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';
import { RUN_KEYS } from '../../fixtures/job-record.ts';
import { documentOf, outcomeOf } from './fixtures.ts';
import { sized, thorough } from '../../fixtures/soak.ts';

const temporary = temporaryFolders();

function reportLongOutput() {
  const files = new OutputFiles(temporary());
  const text = Array.from({ length: 50_000 }, (_, at) => `line ${at}\n`).join('');
  const outcome = outcomeOf({}, { stdout: text, stderr: 'short\n' }, (name) => files.create(name));
  const document = documentOf(outcome);
  outcome.stdout.close();
  return { document, text };
}

describe('the run object of a tool', () => {
  it('the run object of a tool has the keys of docs/reference/json.md, in their order, with the output', () => {
    const document = documentOf(outcomeOf({}, { stdout: 'out\n', stderr: 'err\n' }));
    expect(Object.keys(document)).toEqual([...RUN_KEYS]);
    expect(document).toMatchObject({
      stdout: 'out\n',
      stderr: 'err\n',
      truncated: false,
      notices: [],
    });
  });

  it('the run object of a tool fills its room with both ends of a long output', () => {
    const { document } = reportLongOutput();
    expect(JSON.stringify(document).length).toBeLessThanOrEqual(RESULT_CHARS_MAX);
    expect(JSON.stringify(document).length).toBeGreaterThan(RESULT_CHARS_MAX - 2000);
    expect(document['stdout']).toMatch(/^line 0\n/);
    expect(document['stdout']).toMatch(/line 49999\n$/);
    expect(document['stderr']).toBe('short\n');
    expect(document['truncated']).toBe(true);
  });

  it('the run object of a tool names the file that holds all of a long output', () => {
    const { document, text } = reportLongOutput();
    const notice = String((document['notices'] as string[])[0]);
    const path = / in (\S+) on this machine/.exec(notice)?.[1] ?? '';
    expect(readFileSync(path, 'utf8')).toBe(text);
  });

  it('the run object of a tool shares its room between two long streams', () => {
    const long = 'x'.repeat(60_000);
    const document = documentOf(outcomeOf({}, { stdout: long, stderr: long }));
    const out = String(document['stdout']).length;
    const err = String(document['stderr']).length;
    expect(Math.abs(out - err)).toBeLessThan(100);
    expect(document['notices']).toHaveLength(2);
  });

  it.runIf(thorough)(
    'the run object of a tool keeps both ends of output that is long as JSON, whatever number of characters is left over by escapes',
    () => {
      for (let spare = 0; spare < 24; spare += sized(1, 5)) {
        for (const unit of ['"', '\u001b', '\u009b"x\\', '\ufffd\u0007', 'x\u2028']) {
          const long = unit.repeat(Math.floor(70_000 / unit.length));
          const document = documentOf(
            outcomeOf({ route: 'r'.repeat(spare) }, { stdout: long, stderr: `y${long}` }),
          );
          expect(JSON.stringify(document).length).toBeLessThanOrEqual(RESULT_CHARS_MAX);
          expect(JSON.stringify(document).length).toBeGreaterThan(RESULT_CHARS_MAX - 1000);
        }
      }
    },
  );

  it('the run object of a tool is bounded whatever the output and whatever other nodes say', async () => {
    const text = fc.string({ unit: anyCharacter, maxLength: 3000 });
    const long = fc
      .tuple(text, fc.integer({ min: 1, max: 60 }))
      .map(([part, times]) => part.repeat(times));
    await fc.assert(
      fc.property(
        long,
        long,
        fc.array(long, { maxLength: 20 }),
        long,
        (stdout, stderr, notices, message) => {
          const fields = {
            notices,
            route: message,
            executed_on: 'desk\u001b',
            error: { code: 'refused', message },
          };
          const document = documentOf(outcomeOf(fields, { stdout, stderr }));
          expect(JSON.stringify(document).length).toBeLessThanOrEqual(RESULT_CHARS_MAX);
          expect(JSON.stringify(document)).toBe(JSON.stringify(escapeDeep(document)));
        },
      ),
      { seed: 11, numRuns: 30 },
    );
  });
});

describe('what counts as an error of meshwork', () => {
  it.each([
    {
      what: 'a command that fails by itself',
      run: outcomeOf({ return_code: 3, success: false }).run,
    },
    {
      what: 'a signal',
      run: outcomeOf({ reason: 'signaled', success: false, signal: 'SIGTERM' }).run,
    },
    { what: 'a time limit', run: outcomeOf({ reason: 'timeout', success: false }).run },
  ])('$what is no error of meshwork', ({ run }) => {
    expect(meshworkFailed(run)).toBe(false);
  });

  it.each([
    { what: 'a refusal', run: refusalReport(new MeshError('no_capable_node', 'none'), '/') },
    { what: 'a lost daemon', run: refusalReport(new MeshError('lost', 'gone'), '/') },
    { what: 'an unknown outcome', run: outcomeOf({ reason: 'unknown', success: false }).run },
    {
      what: 'a job that was cancelled by others',
      run: outcomeOf({ reason: 'cancelled', success: false }).run,
    },
  ])('$what is an error of meshwork', ({ run }) => {
    expect(meshworkFailed(run)).toBe(true);
  });

  it('a result says of a lost daemon that the command may have run', () => {
    const run = refusalReport(new MeshError('lost', 'gone'), '/');
    expect(run).toMatchObject({
      reason: 'lost',
      error: { code: 'lost' },
      return_code: null,
      success: false,
    });
    expect(run.notices[0]).toContain('may have run');
  });
});
