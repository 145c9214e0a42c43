import { mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { makeJobId } from '../../../../src/util/ids.ts';
import { VariableFiles } from '../../../../src/jobs/origin/journal/variable-files.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const newFolder = temporaryFolders();
const JOB = makeJobId(1, new Uint8Array(16));
const VALUES = { job: JOB, env: { TOKEN: 'hush' }, environment: { KEY: 'x\ny' } };

/** A folder in which `VALUES` have replaced earlier values of their job. */
async function withStoredValues() {
  const folder = join(newFolder(), 'values');
  const files = new VariableFiles(folder);
  files.save({ job: JOB, env: { TOKEN: 'before' } });
  await files.saveDurably(VALUES);
  return { folder, files };
}

test('there are no stored variables before their folder exists', () => {
  const files = new VariableFiles(join(newFolder(), 'values'));
  expect(files.load(JOB)).toBeNull();
  expect(files.jobs()).toEqual([]);
});

test('stored variables come back as they were last stored', async () => {
  const { folder } = await withStoredValues();
  expect(new VariableFiles(folder).load(JOB)).toEqual(VALUES);
});

test('stored variables are readable by their owner alone', async () => {
  const { folder } = await withStoredValues();
  expect(statSync(folder).mode & 0o777).toBe(0o700);
  expect(statSync(join(folder, `${JOB}.json`)).mode & 0o777).toBe(0o600);
});

test('the removal of stored variables also takes what a crash has left of them', async () => {
  const { folder, files } = await withStoredValues();
  writeFileSync(join(folder, `${JOB}.json.tmp`), 'hush');
  expect(files.jobs()).toContain(JOB);
  files.remove(JOB);
  expect(readdirSync(folder)).toEqual([]);
});

test.each(['', '{"env":', '{"env":{}}', '[]'])(
  'a damaged file of variables that reads %j gives no values',
  (text) => {
    const folder = newFolder();
    writeFileSync(join(folder, `${JOB}.json`), text);
    expect(new VariableFiles(folder).load(JOB)).toBeNull();
  },
);

test('a damaged file of variables is removed without its folder', () => {
  const folder = newFolder();
  writeFileSync(join(folder, `${JOB}.json`), '[]');
  new VariableFiles(folder).remove(JOB);
  expect(readdirSync(folder)).toEqual([]);
});

test('a folder in the place of a file of variables gives no values', () => {
  const folder = newFolder();
  mkdirSync(join(folder, `${JOB}.json`));
  expect(new VariableFiles(folder).load(JOB)).toBeNull();
});
