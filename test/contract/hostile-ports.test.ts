/**
 * A member sends odd messages about ports and keys. It reaches no port that none of its jobs has,
 * and harms nothing.
 */
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { HostileMesh, leaseFor } from '../fixtures/hostile-mesh.ts';
import { type HostileLink, newJob, start } from '../fixtures/hostile-peer.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

const hostile = new HostileMesh();
const WAITS = { kind: 'line', line: 'sleep 600' };

async function runningJob(link: HostileLink): Promise<string> {
  const job = newJob();
  link.send(start(job, (await leaseFor(link, job, WAITS))['lease'], WAITS));
  await link.next('job.started');
  onTestFinished(() => link.send({ t: 'job.cancel', job, attempt: 1 }));
  return job;
}

const askedForForeignPort = sharedRun(async () => {
  let connections = 0;
  const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
  server.on('connection', () => (connections += 1));
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const link = await hostile.open();
  const own = await runningJob(link);
  const other = newJob();

  link.send({
    t: 'port.ask',
    jobs: [own, other].map((job) => ({ job, attempt: 1, back: [port] })),
  });
  const listed = (await link.next('port.list'))['jobs'];

  link.send({ t: 'port.list', jobs: [{ job: own, attempt: 1, listens: [port], back: [port] }] });
  link.send({ t: 'port.done', id: 'unknown', is_whole: true });
  const odd = [{}, { job: other }, { received: 7 }, { back: 101 }, { forth: 1, back: 3 }];
  for (const [at, fields] of odd.entries())
    link.send({
      t: 'port.connect',
      id: `${at}`,
      job: own,
      port,
      forth: 101,
      back: 103,
      received: null,
      wide: false,
      ...fields,
    });
  await link.settled();
  const answers = link.messages.filter(({ t }) => t === 'port.done');
  return { own, listed, askedIds: odd.map((_, at) => `${at}`), answers, connections };
});

it('a hostile member that asks for ports is told only of its own job', async () => {
  const { own, listed } = await askedForForeignPort();
  expect(listed).toEqual([{ job: own, attempt: 1, listens: [], back: [] }]);
});

it('a hostile member reaches no server of the node that is not its job', async () => {
  const { askedIds, answers, connections } = await askedForForeignPort();
  expect(answers).toMatchObject(askedIds.map((id) => ({ id, is_whole: false })));
  expect(connections).toBe(0);
});

it('a hostile member gets an answer to every way of steering, whatever the job', async () => {
  const link = await hostile.open();
  const own = await runningJob(link);
  const steerings = [
    ...['look', 'leave', 'suspend', 'stop', 'stop', 'continue'].map((act) => ({ act })),
    { act: 'type', typist: '', count: Number.MAX_SAFE_INTEGER, keys: '' },
    { act: 'resize', size: { columns: 1, rows: 1 }, redraw: true },
  ];
  const attempts = [
    { job: own, attempt: 1, answer: 'steer' },
    { job: own, attempt: 2, answer: 'job_finished' },
    { job: newJob(), attempt: 1, answer: 'job_unknown' },
  ];
  const asked = attempts.flatMap((attempt) =>
    steerings.map((steering) => ({ ...attempt, steering })),
  );
  for (const [at, { answer, ...question }] of asked.entries()) {
    const from = link.messages.length;
    link.send({ t: 'query.ask', id: at + 1, question: { kind: 'steer', ...question } });
    const expected = answer === 'steer' ? { kind: answer } : { code: answer };
    expect((await link.next('query.answer', from))['answer']).toMatchObject(expected);
  }
});
