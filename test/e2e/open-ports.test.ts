/** How long a port of `ports open` lasts, as docs/ports.md says it. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { PATIENT, TestMesh } from '../fixtures/nodes.ts';

const POLL = { timeout: 60_000, interval: 200 };
const server = createServer((client) => client.end('hello'));
let mesh: TestMesh;

beforeAll(async () => {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  mesh = await TestMesh.start(['desk', 'tower'], { env: { desk: PATIENT } });
});
afterAll(async () => {
  server.close();
  await mesh.stop();
});

/** @returns the job that holds the port */
async function openPort(): Promise<string> {
  await mesh.linked();
  const there = `tower:${(server.address() as AddressInfo).port}`;
  const answer = await mesh.node('desk').json(['ports', 'open', there]);
  return (answer as { opened: [{ job: string }] }).opened[0].job;
}

async function portOf(job: string): Promise<number | undefined> {
  const { ports } = await mesh.node('desk').call('ports', {});
  return ports.find((one) => one.job === job)?.port;
}

it.each(['desk', 'tower'])('a port of `ports open` outlasts `restart` on %s', async (node) => {
  const job = await openPort();
  await mesh.node(node).must(['restart']);

  const answer = async (): Promise<string | null> => {
    const port = await portOf(job);
    return port === undefined ? null : text(connect(port, '127.0.0.1'));
  };
  await expect.poll(answer, POLL).toBe('hello');
});

it.each(['desk', 'tower'])('a port of `ports open` ends with `down` on %s', async (node) => {
  const job = await openPort();
  await mesh.node(node).down();
  await mesh.node(node).up();

  const state = async (): Promise<string> => (await mesh.node('desk').call('job', { job })).state;
  await expect.poll(state, POLL).toBe('finished');
  expect(await portOf(job)).toBeUndefined();
});
