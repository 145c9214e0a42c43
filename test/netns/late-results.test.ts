/** What becomes of the changes of jobs whose link is cut for longer than their origin waits. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { JobRecord } from '../../src/protocol/jobs/job-record.ts';
import { ForeignPeer } from '../fixtures/foreign-peer.ts';
import { folderOfRun } from '../fixtures/run-folder.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { until } from '../fixtures/until.ts';

const peer = new ForeignPeer({
  hasLan: true,
  env: { MESHWORK_JOBS_RECONNECT_S: '10' },
  upFlags: { tower: ['--slots', '32'] },
});

async function recordOf(job: string): Promise<JobRecord | undefined> {
  const { jobs } = await peer.node('desk').call('jobs', { all: true });
  return jobs.find((one) => one.job === job);
}

/** A step of a command that waits until the test lets it go. */
function newGate() {
  const gate = join(folderOfRun('gate-'), 'open');
  return {
    around: (work: string): string =>
      `echo $$ > ${gate}.begun; until [ -e ${gate} ]; do sleep 0.1; done; ${work}; echo >> ${gate}.done`,
    begun: () => until('it runs', () => existsSync(`${gate}.begun`)),
    async end(): Promise<void> {
      writeFileSync(gate, '');
      await until('it has ended', () => existsSync(`${gate}.done`));
    },
    runs: (): number => readFileSync(`${gate}.done`, 'utf8').length,
  };
}

/** Starts a background job on the tower that writes a file once it is let go. */
async function begin(root: string, file: string, flags = '', work = `echo there > ${file}`) {
  const gate = newGate();
  // The same line ends at once, and writes nothing, in a folder that has the file `stop`.
  const line = `[ -e stop ] && exit; ${gate.around(`mkdir -p out; ${work}`)}`;
  const words = `meshwork run --background --json --on tower ${flags} -- '${line}'`;
  const { job_id: job } = JSON.parse((await peer.type('desk', root, words)).stdout) as {
    job_id: string;
  };
  await gate.begun();

  /** Waits for the job, and reads its file at once. */
  const wait = async () => {
    const { code, stderr } = await peer.type('desk', root, `meshwork wait ${job}`);
    const path = join(root, file);
    const text = existsSync(path) ? readFileSync(path, 'utf8') : null;
    return { code, stderr, text, record: await recordOf(job) };
  };
  return { job, root, line, end: gate.end, wait };
}

type Begun = Awaited<ReturnType<typeof begin>>;

/** Runs the job's line here, where it ends at once. */
async function runHere({ root, line }: Begun): Promise<void> {
  await peer.type('desk', root, `touch stop; meshwork run --local -- '${line}'; rm stop`);
}

function writeHere({ root }: Begun, file: string, text = 'here\n'): void {
  mkdirSync(dirname(join(root, file)), { recursive: true });
  writeFileSync(join(root, file), text);
}

const ignoring = (files: Readonly<Record<string, string>> = {}): string =>
  peer.project({ '.gitignore': 'out\n*.log\n', ...files });

const beginProduct = (): Promise<Begun> => begin(ignoring(), 'out/made', "--out 'out/**'");

/** The tool is only named, which is enough to make a check or a build of the line. */
const beginWith = (tool: string, flags = ''): Promise<Begun> =>
  begin(ignoring(), 'out/made', flags, `true || ${tool}; echo there | tee out/other > out/made`);

const beginAppending = (root: string, file: string): Promise<Begun> =>
  begin(root, file, '', `echo there >> ${file}`);

/** Starts a `map` of one item on the tower. */
async function beginMap() {
  const gate = newGate();
  const root = peer.project({});
  const log = join(folderOfRun('joblog-'), 'log');
  const words = (flags: string): string =>
    `meshwork map --on tower --joblog ${log} ${flags} -- '${gate.around('true {}')}' ::: a`;
  const ended = peer.type('desk', root, words(''));
  await gate.begun();
  return { gate, ended, resume: () => peer.type('desk', root, words('--resume-failed')) };
}

async function throughGap({ restarts }: { readonly restarts: boolean }) {
  const rootOfTwo = peer.project({});
  const rootOfTwoUnwanted = peer.project({});
  const rootOfTable = peer.project({});
  const jobs = {
    productDuring: await beginProduct(),
    after: await begin(peer.project({}), 'out/made', "--out 'out/**'"),
    during: await beginProduct(),
    first: await begin(rootOfTwo, 'first'),
    second: await begin(rootOfTwo, 'second'),
    edited: await begin(peer.project({ made: 'old\n' }), 'made'),
    repeated: await begin(peer.project({}), 'made'),
    redoneByHand: await begin(peer.project({}), 'rows.csv'),
    rowsOfSweep: await begin(rootOfTable, 'rows.csv'),
    besideRows: await begin(rootOfTable, 'other'),
    ledger: await beginAppending(peer.project({ 'ledger.csv': 'old\n' }), 'ledger.csv'),
    equalRow: await beginAppending(peer.project({ 'ledger.csv': 'old\n' }), 'ledger.csv'),
    log: await beginAppending(ignoring(), 'run.log'),
    build: await beginWith('make'),
    check: await beginWith('make test'),
    cleanBuild: await beginWith('make', "--clean --out 'out/**'"),
    cancelledBuild: await beginWith('make'),
    cancelledCheck: await beginWith('make test'),
    cancelledOther: await beginWith('date'),
    cancelled: await begin(peer.project({}), 'made'),
    cancelledLate: await begin(peer.project({}), 'made'),
    firstCancelled: await begin(rootOfTwoUnwanted, 'first'),
    secondCancelled: await begin(rootOfTwoUnwanted, 'second'),
  };
  const { after, ...endingInGap } = jobs;
  const all = Object.values(jobs);
  const holdsForAll = async (isSo: (record?: JobRecord) => boolean): Promise<boolean> =>
    (await Promise.all(all.map(({ job }) => recordOf(job)))).every(isSo);

  const map = await beginMap();

  peer.lan.partition([peer.lan.host(0)], [peer.lan.host(1)]);
  await map.gate.end();
  for (const { end } of Object.values(endingInGap)) await end();
  const { cancelled, firstCancelled, secondCancelled } = jobs;
  const withIgnoredFiles = [jobs.cancelledBuild, jobs.cancelledCheck, jobs.cancelledOther];
  const unwanted = [cancelled, firstCancelled, secondCancelled, ...withIgnoredFiles];
  await Promise.all(
    unwanted.map(({ job, root }) => peer.type('desk', root, `meshwork cancel ${job}`)),
  );
  await until('all are given up', () => holdsForAll((record) => record?.reason === 'unknown'));

  const { root: lateRoot, job: lateJob } = jobs.cancelledLate;
  const lateCancel = await peer.type('desk', lateRoot, `meshwork cancel ${lateJob.slice(0, -1)}`);
  writeHere(jobs.edited, 'made');
  for (const one of [jobs.redoneByHand, jobs.rowsOfSweep]) writeHere(one, 'rows.csv');
  for (const one of [jobs.productDuring, jobs.build, jobs.check, jobs.cleanBuild])
    writeHere(one, 'out/made');
  writeHere(jobs.ledger, 'ledger.csv', 'old\nhere\n');
  writeHere(jobs.equalRow, 'ledger.csv', 'old\nthere\n');
  writeHere(jobs.log, 'run.log');
  await runHere(jobs.repeated);

  await map.ended;
  const resumedInGap = await map.resume();
  if (restarts) {
    await peer.node('desk').crash();
    await peer.node('desk').up();
  }

  peer.lan.heal();
  await until('the tower has answered', () => holdsForAll((one) => one?.reason !== 'unknown'));
  const waiting = Promise.all(
    Object.entries(jobs).map(async ([name, { wait }]) => [name, await wait()] as const),
  );
  await after.end();
  type Waited = Awaited<ReturnType<typeof after.wait>>;
  const waited = Object.fromEntries(await waiting) as Record<keyof typeof jobs, Waited>;
  const resumed = { ...(await map.resume()), runs: map.gate.runs() };
  return { jobs, lateCancel, resumedInGap, resumed, ...waited };
}

describe.each([
  { gap: 'a long gap', restarts: false },
  { gap: 'a long gap with a restart of its origin', restarts: true },
])('$gap', ({ gap, restarts }) => {
  const results = sharedRun(() => throughGap({ restarts }));

  it.each([
    { name: 'after', what: 'ends after' },
    { name: 'during', what: 'ends during' },
  ] as const)(`a background job that $what ${gap} brings its changes home`, async ({ name }) => {
    expect((await results())[name]).toMatchObject({
      code: 0,
      text: 'there\n',
      stderr: expect.not.stringContaining('held'),
      record: { late: true, changes: { returned: ['out/made'] } },
    });
  });

  it(`two jobs that end during ${gap} are not said to be held or cut off`, async () => {
    const { first, second } = await results();
    for (const { code, text, stderr } of [first, second]) {
      expect({ code, text }).toEqual({ code: 0, text: 'there\n' });
      expect(stderr).not.toMatch(/held|cut off/);
    }
  });

  it(`a file that was edited here during ${gap} is kept`, async () => {
    expect((await results()).edited).toMatchObject({
      text: 'here\n',
      record: { changes: { conflicts: ['made'] } },
    });
  });

  it.each([
    { name: 'ledger', what: 'a ledger', text: 'old\nhere\n' },
    { name: 'equalRow', what: 'a ledger with the same new row', text: 'old\nthere\n' },
    { name: 'redoneByHand', what: 'a new table', text: 'here\n' },
    { name: 'rowsOfSweep', what: 'a table of jobs that share a tree', text: 'here\n' },
    { name: 'productDuring', what: 'an ignored file', text: 'here\n' },
    { name: 'build', what: 'the product of a build', text: 'here\n' },
    { name: 'check', what: 'the product of a check', text: 'here\n' },
    { name: 'cleanBuild', what: 'a file that only --out fetches', text: 'here\n' },
  ] as const)(
    `$what that was also written here during ${gap} stays, and wait exits with 125`,
    async ({ name, text }) => {
      expect((await results())[name]).toMatchObject({ code: 125, text });
    },
  );

  it(`the products that were not written here during ${gap} come home`, async () => {
    const { build, cleanBuild } = await results();
    for (const { record } of [build, cleanBuild])
      expect(record?.changes).toMatchObject({ returned: ['out/other'], conflicts: ['out/made'] });
  });

  it(`apply takes the version that lost to one which was written here during ${gap}`, async () => {
    const { root, job, wait } = (await results()).jobs.build;
    await peer.type('desk', root, `meshwork apply ${job} out/made`);
    expect((await wait()).text).toBe('there\n');
  });

  it(`a log that was also written here during ${gap} is joined`, async () => {
    expect((await results()).log).toMatchObject({ code: 0, text: 'here\nthere\n' });
  });

  it(`the same line, run again during ${gap}, holds no changes`, async () => {
    expect((await results()).repeated).toMatchObject({ code: 0, text: 'there\n' });
  });

  it.each([
    { name: 'cancelledBuild', what: 'build' },
    { name: 'cancelledCheck', what: 'check' },
  ] as const)(
    `the ignored files of a $what that was cancelled in ${gap} are held until apply`,
    async ({ name }) => {
      const { jobs, [name]: waited } = await results();
      expect(waited).toMatchObject({ text: null, stderr: expect.stringContaining('is held') });

      await peer.type('desk', jobs[name].root, `meshwork apply ${jobs[name].job}`);
      expect((await jobs[name].wait()).text).toBe('there\n');
    },
  );

  it(`the ignored files of another command that was cancelled in ${gap} come home`, async () => {
    expect((await results()).cancelledOther.text).toBe('there\n');
  });

  it(`--resume-failed leaves out an item that is unknown during ${gap}, and says how to run it`, async () => {
    expect((await results()).resumedInGap).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('--retry'),
    });
  });

  it(`--resume-failed does not run an item again that has passed during ${gap}`, async () => {
    expect((await results()).resumed).toMatchObject({ code: 0, runs: 1 });
  });

  it.each([
    { name: 'cancelled', when: 'early' },
    { name: 'cancelledLate', when: 'after it was given up' },
  ] as const)(
    `the changes of a job that was cancelled in ${gap}, $when, are held`,
    async ({ name }) => {
      expect((await results())[name]).toMatchObject({
        text: null,
        stderr: expect.stringContaining('is held'),
      });
    },
  );

  it(`a cancel late in ${gap} does not say that the changes come home by themselves`, async () => {
    const { stdout, stderr } = (await results()).lateCancel;
    expect(stdout).toContain('it is ended once that node answers');
    expect(stderr).toMatch(/stays there; once tower is back/);
    expect(stderr).not.toContain('are copied back once');
  });

  it(`of two jobs that were cancelled during ${gap}, none says "held" of a file that is here`, async () => {
    const { firstCancelled, secondCancelled } = await results();
    for (const { text, stderr } of [firstCancelled, secondCancelled])
      expect(stderr.includes('is held')).toBe(text === null);
  });
});
