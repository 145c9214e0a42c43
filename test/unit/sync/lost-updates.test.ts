/** In one folder, each item of a batch would have added to what the others wrote. */
import { expect, it } from 'vitest';
import { makeJobId } from '../../../src/util/index.ts';
import { BUILD, type JobOptions } from '../../fixtures/played-project.ts';
import { RoundsInProcess } from '../../fixtures/rounds-mesh.ts';

const nodes = new RoundsInProcess();

const ITEM: JobOptions = { batch: makeJobId(1, new Uint8Array(16)) };
const CHECK: JobOptions = { ...ITEM, through: './check' };
const inWords = (words: string): JobOptions => ({
  ...ITEM,
  through: `true || true ${words}; eval "$LINE"`,
});
const FILES = {
  '.gitignore': 'out\nbuild\n.cache\n.coverage\n*.db\n',
  'index.json': 'old\n',
  check: 'eval "$LINE"\n',
};
const BEFORE = `chmod +x check; mkdir out build .cache; echo first > out/seen; printf "$MAGIC" > build/program`;
const insertInto = (path: string): string => String.raw`printf 'SQLite format 3\0NODE' > ${path}`;

/** @returns the results of two items that run a line on two nodes at once */
async function onTwoNodes(line: string, options = ITEM) {
  const p = await nodes.project(FILES);
  await p.here.only(BEFORE);
  const jobs = [await p.start('n1', options), await p.start('n2', options)];
  for (const job of jobs) await job.only(line.replace('NODE', job.name));
  for (const job of jobs) await job.end();
  return p.results;
}

it.each([
  { what: 'a source', path: 'index.json', line: 'echo NODE > index.json' },
  { what: 'a database', path: 'out/rows', line: insertInto('out/rows') },
  {
    what: 'a database that a build writes',
    path: 'a.db',
    line: insertInto('a.db'),
    options: { ...ITEM, ...BUILD },
  },
  { what: 'a new ignored file', path: 'out/model', line: 'echo NODE > out/model' },
  { what: 'a file that grew', path: 'out/seen', line: 'echo NODE >> out/seen' },
  { what: 'a new list of records', path: 'out/all.jsonl', line: 'echo NODE >> out/all.jsonl' },
  {
    what: 'a new file behind `>>`',
    path: 'out/new',
    line: 'echo ok >> out/new',
    options: inWords('>> out/new'),
  },
  { what: 'equal counts of coverage', path: 'out/a.gcda', line: 'echo 1 > out/a.gcda' },
  {
    what: "a check's counts of coverage in a build folder",
    path: 'build/a.gcda',
    line: 'echo NODE > build/a.gcda',
    options: CHECK,
  },
])('a batch is told that it has lost an update of $what, and no item fails', async (row) => {
  expect(await onTwoNodes(row.line, row.options)).toMatchObject([
    { success: true },
    { success: true, notice_facts: { lost_update: expect.stringContaining(row.path) } },
  ]);
});

it.each([
  { what: 'an ignored report that was there before', line: 'echo NODE > out/seen' },
  { what: 'a new report behind `>`', line: 'echo NODE > out/a', options: inWords('> out/a') },
  { what: 'a new log', line: 'echo NODE > out/run.log' },
  { what: 'a new file in a folder named cache', line: 'mkdir out/cache; echo NODE > out/cache/a' },
  { what: 'a source behind `>`', line: 'echo NODE > index.json', options: inWords('> index.json') },
  { what: 'the report of a check', line: 'echo NODE > junit.xml', options: CHECK },
  { what: 'the database of a check', line: insertInto('test.db'), options: CHECK },
  { what: 'the database of coverage.py', line: insertInto('.coverage') },
  {
    what: "a build's own database",
    line: insertInto('build/build.db'),
    options: { ...ITEM, ...BUILD },
  },
  { what: 'a cache', line: insertInto('.cache/index.db') },
  {
    what: 'a cache that git does not ignore',
    line: String.raw`mkdir -p __pycache__; printf '\0NODE' > __pycache__/a.pyc`,
  },
  { what: 'equal data', line: 'echo same > out/data.csv' },
])('a batch loses no update by $what that each item writes anew', async ({ line, options }) => {
  const results = await onTwoNodes(line, options);
  expect(results.flatMap((run) => run.notice_facts?.lost_update ?? [])).toEqual([]);
});

it('an item does not fail for a database that is open here, but its batch is told', async () => {
  const p = await nodes.project(FILES);
  await p.here.only(insertInto('rows.db'));
  await p.here.appendAndKeepOpen('rows.db', '');
  expect(await p.play('n1', 'echo row >> rows.db', ITEM)).toMatchObject({
    success: true,
    notice_facts: { lost_update: expect.stringContaining('rows.db') },
  });
});

/** A round sees the folder on both sides while it is empty, so the run that ends last overwrites. */
async function inOneFolder(folder: string, options: JobOptions) {
  const p = await nodes.project(FILES);
  await p.here.only(BEFORE);
  const job = await p.start('n1', options);
  await job.only(`mkdir ${folder} ${p.root}/${folder}`);
  await job.round();
  await job.only(`echo there > ${folder}/model`);
  return job.end();
}

it('a batch is told that two runs have taken one numbered version', async () => {
  expect(await inOneFolder('out/version_0', ITEM)).toMatchObject({
    notice_facts: { lost_update: expect.stringContaining('out/version_0') },
  });
});

it('a script fails if a run here has taken the same numbered version', async () => {
  expect((await inOneFolder('out/version_0', {})).error?.message).toContain('out/version_0');
});

it('the items of a batch may each make a folder that they share', async () => {
  expect(await inOneFolder('out/fold_0', ITEM)).not.toHaveProperty('notice_facts.lost_update');
});

it('a script may move a file into a numbered version that it has made alone', async () => {
  const p = await nodes.project(FILES);
  await p.here.only(BEFORE);
  const job = await p.start('n1');
  await job.only('mkdir out/version_0 && mv out/seen out/version_0');
  expect((await job.end()).error).toBeUndefined();
});
