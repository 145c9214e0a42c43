/** What becomes of the changes of jobs whose link is cut for longer than their origin waits. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { JobRecord } from '../../src/protocol/jobs/job-record.ts';
import { ForeignPeer } from '../fixtures/foreign-peer.ts';
import { folderOfRun } from '../fixtures/run-folder.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { until } from '../fixtures/until.ts';

const peer = new ForeignPeer({
  hasLan: true,
  env: { MESHWORK_JOBS_RECONNECT_S: '10' },
  upFlags: { tower: ['--slots', '20'] },
});

async function recordOf(job: string): Promise<JobRecord | undefined> {
  const { jobs } = await peer.node('desk').call('jobs', { all: true });
  return jobs.find((one) => one.job === job);
}

/** Starts a background job on the tower that writes a file once it is let go. */
async function begin(root: string, file: string, flags = '') {
  const gate = join(folderOfRun('gate-'), 'open');
  const waiting = `echo $$ > ${gate}.begun; until [ -e ${gate} ]; do sleep 0.1; done`;
  // The same line ends at once, and writes nothing, in a folder that has the file `stop`.
  const line = `[ -e stop ] && exit; ${waiting}; mkdir -p out; echo there > ${file}; touch ${gate}.done`;
  const words = `meshwork run --background --json --on tower ${flags} -- '${line}'`;
  const { job_id: job } = JSON.parse((await peer.type('desk', root, words)).stdout) as {
    job_id: string;
  };
  await until('it runs', () => existsSync(`${gate}.begun`));

  const end = async (): Promise<void> => {
    writeFileSync(gate, '');
    await until('it has ended', () => existsSync(`${gate}.done`));
  };
  /** Waits for the job, and reads its file at once. */
  const wait = async () => {
    const { code, stderr } = await peer.type('desk', root, `meshwork wait ${job}`);
    const path = join(root, file);
    const text = existsSync(path) ? readFileSync(path, 'utf8') : null;
    return { code, stderr, text, record: await recordOf(job) };
  };
  return { job, root, line, end, wait };
}

type Begun = Awaited<ReturnType<typeof begin>>;

/** Runs the job's line here, where it ends at once. */
async function runHere({ root, line }: Begun, folder = '.'): Promise<void> {
  const words = `mkdir -p ${folder}; cd ${folder}; touch stop; meshwork run --local -- '${line}'; rm stop`;
  await peer.type('desk', root, words);
}

const beginProduct = (): Promise<Begun> =>
  begin(peer.project({ '.gitignore': 'out\n' }), 'out/made', "--out 'out/**'");

async function throughGap({ restarts }: { readonly restarts: boolean }) {
  const rootOfTwo = peer.project({});
  const rootOfTwoUnwanted = peer.project({});
  const rootOfTable = peer.project({});
  const ofSweep = await begin(peer.project({}), 'made');
  await runHere(ofSweep);
  const jobs = {
    ofSweep,
    inOtherFolder: await begin(peer.project({}), 'made'),
    productAfter: await beginProduct(),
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
    cancelled: await begin(peer.project({}), 'made'),
    cancelledLate: await begin(peer.project({}), 'made'),
    firstCancelled: await begin(rootOfTwoUnwanted, 'first'),
    secondCancelled: await begin(rootOfTwoUnwanted, 'second'),
  };
  const { after, productAfter, ...endingInGap } = jobs;
  const all = Object.values(jobs);
  const holdsForAll = async (isSo: (record?: JobRecord) => boolean): Promise<boolean> =>
    (await Promise.all(all.map(({ job }) => recordOf(job)))).every(isSo);

  peer.lan.partition([peer.lan.host(0)], [peer.lan.host(1)]);
  for (const { end } of Object.values(endingInGap)) await end();
  const unwanted = [jobs.cancelled, jobs.firstCancelled, jobs.secondCancelled];
  await Promise.all(
    unwanted.map(({ job, root }) => peer.type('desk', root, `meshwork cancel ${job}`)),
  );
  await until('all are given up', () => holdsForAll((record) => record?.reason === 'unknown'));

  const { root: lateRoot, job: lateJob } = jobs.cancelledLate;
  const lateCancel = await peer.type('desk', lateRoot, `meshwork cancel ${lateJob.slice(0, -1)}`);
  writeFileSync(join(jobs.edited.root, 'made'), 'here\n');
  for (const { root } of [jobs.redoneByHand, jobs.rowsOfSweep])
    writeFileSync(join(root, 'rows.csv'), 'here\n');
  const products = [productAfter, jobs.productDuring];
  await Promise.all([jobs.repeated, ...products].map((one) => runHere(one)));
  await runHere(jobs.inOtherFolder, 'other');
  for (const { root } of products) {
    mkdirSync(join(root, 'out'));
    writeFileSync(join(root, 'out/made'), 'here\n');
  }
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
  await productAfter.end();
  type Waited = Awaited<ReturnType<typeof after.wait>>;
  const waited = Object.fromEntries(await waiting) as Record<keyof typeof jobs, Waited>;
  return { jobs, lateCancel, ...waited };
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

  it(`a table that was also made here during ${gap} gets the rows of the job only by apply`, async () => {
    const { redoneByHand, jobs } = await results();
    expect(redoneByHand.text).toBe('here\n');
    expect(redoneByHand.stderr).toContain('is held, since that was made here too');

    await peer.type('desk', jobs.redoneByHand.root, `meshwork apply ${jobs.redoneByHand.job}`);
    expect((await jobs.redoneByHand.wait()).text).toBe('here\nthere\n');
  });

  it(`the rows of jobs that shared a tree during ${gap} are joined with those made here`, async () => {
    expect((await results()).rowsOfSweep.text).toBe('here\nthere\n');
  });

  it(`the changes of a job whose command was started again during ${gap} are held until apply`, async () => {
    const { repeated, jobs } = await results();
    expect(repeated).toMatchObject({ code: 125, text: null });
    expect(repeated.stderr).toContain('is held, since the same command was started again');

    await peer.type('desk', jobs.repeated.root, `meshwork apply ${jobs.repeated.job}`);
    expect(await jobs.repeated.wait()).toMatchObject({ code: 0, text: 'there\n' });
  });

  it.each([
    { name: 'productAfter', what: 'ends after' },
    { name: 'productDuring', what: 'ends during' },
  ] as const)(
    `the products of a job that was started again, and $what ${gap}, are held on the shelf`,
    async ({ name }) => {
      const { jobs, [name]: waited } = await results();
      expect(waited).toMatchObject({ code: 125, text: 'here\n' });
      expect(waited.stderr).toContain('is held, since the same command was started again');

      const onShelf = await peer.type('desk', jobs[name].root, `meshwork diff ${jobs[name].job}`);
      expect(onShelf.stdout).toContain('+there');
    },
  );

  it.each([
    { name: 'ofSweep', where: 'before' },
    { name: 'inOtherFolder', where: 'in another folder during' },
  ] as const)(`the same line, run $where ${gap}, holds no changes`, async ({ name }) => {
    expect((await results())[name]).toMatchObject({ code: 0, text: 'there\n' });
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
    expect(stderr).not.toContain('by itself');
  });

  it(`of two jobs that were cancelled during ${gap}, none says "held" of a file that is here`, async () => {
    const { firstCancelled, secondCancelled } = await results();
    for (const { text, stderr } of [firstCancelled, secondCancelled])
      expect(stderr.includes('is held')).toBe(text === null);
  });
});
