import { existsSync, mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { makeJobId } from '../../../../src/util/ids.ts';
import { VariableFiles } from '../../../../src/jobs/origin/journal/variable-files.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const newFolder = temporaryFolders();
const JOB = makeJobId(1, new Uint8Array(16));
const VALUES = { job: JOB, env: { TOKEN: 'hush' }, environment: { KEY: 'x\ny' } };

test('stored variables come back as they were, readable by their owner alone, until they are removed', async () => {
  const folder = join(newFolder(), 'values');
  const files = new VariableFiles(folder);
  expect([files.load(JOB), files.jobs()]).toEqual([null, []]);
  files.save({ job: JOB, env: { TOKEN: 'before' } });
  await files.saveDurably(VALUES);
  expect(new VariableFiles(folder).load(JOB)).toEqual(VALUES);
  expect([folder, join(folder, `${JOB}.json`)].map((path) => statSync(path).mode & 0o777)).toEqual([
    0o700, 0o600,
  ]);
  // As a crash in the middle of `save` leaves it.
  writeFileSync(join(folder, `${JOB}.json.tmp`), 'hush');
  expect(files.jobs()).toContain(JOB);
  files.remove(JOB);
  expect(readdirSync(folder)).toEqual([]);
});

test('damaged files of variables give no values', () => {
  const folder = newFolder();
  const files = new VariableFiles(folder);
  for (const text of ['', '{"env":', '{"env":{}}', '[]']) {
    writeFileSync(join(folder, `${JOB}.json`), text);
    expect(files.load(JOB)).toBeNull();
  }
  files.remove(JOB);
  mkdirSync(join(folder, `${JOB}.json`));
  expect(files.load(JOB)).toBeNull();
  expect(existsSync(folder)).toBe(true);
});
