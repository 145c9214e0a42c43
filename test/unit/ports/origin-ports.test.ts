import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import type { JobId, NodeId } from '../../../src/util/ids.ts';
import { silentLogger as log } from '../../../src/util/log.ts';
import { OriginPorts } from '../../../src/ports/origin-ports.ts';
import { type TunnelLink, Tunnels } from '../../../src/ports/tunnels.ts';
import type { StreamMux } from '../../../src/protocol/streams/stream-mux.ts';

it.each([
  { where: 'this machine', isHere: true },
  { where: 'another machine', isHere: false },
])(
  "a job's port that is taken here leads to that job only if its node is on this machine: $where",
  async ({ isHere }) => {
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    const link: TunnelLink = { isHere, send: () => true, mux: {} as StreamMux };
    const ports = new OriginPorts(new Tunnels({ log, link: () => link, admit: () => null }), log);
    onTestFinished(() => {
      ports.stop();
      server.close();
    });
    const node = 'tower' as NodeId;
    const job = 'job' as JobId;
    ports.watch({
      job,
      attempt: 1,
      node,
      name: 'tower',
      comeHere: true,
      back: [],
      notify: () => undefined,
    });
    await ports.receive(node, {
      t: 'port.list',
      jobs: [{ job, attempt: 1, back: [], listens: [port] }],
    });
    expect(ports.isForwardedTo(node, port)).toBe(isHere);
    expect(ports.isForwardedTo('another' as NodeId, port)).toBe(false);
  },
);

it("a job whose ports don't come here is known to serve itself on a port that it names", async () => {
  const ports = new OriginPorts(new Tunnels({ log, link: () => null, admit: () => null }), log);
  onTestFinished(() => ports.stop());
  const attempt = { job: 'job' as JobId, attempt: 1, back: [] };
  const node = 'tower' as NodeId;
  const notify = (): void => undefined;
  ports.watch({ ...attempt, node, name: 'tower', comeHere: false, mayMissServers: true, notify });

  await ports.receive(node, { t: 'port.list', jobs: [{ ...attempt, listens: [3000] }] });

  expect(ports.isServedAt(node, attempt.job, 3000)).toBe(true);
});

it('an origin admits a node to a port that leads back while any of its jobs has that port, whichever job it names', () => {
  const ports = new OriginPorts(new Tunnels({ log, link: () => null, admit: () => null }), log);
  onTestFinished(() => ports.stop());
  const node = 'tower' as NodeId;
  const ended = 'ended' as JobId;
  const running = 'running' as JobId;
  for (const job of [running, ended])
    ports.watch({
      job,
      attempt: 1,
      node,
      name: 'tower',
      comeHere: true,
      back: [6000],
      notify: () => undefined,
    });
  ports.forget(ended);
  const asked = { node, job: ended, port: 6000 };
  expect(ports.admit(asked)).not.toBeNull();
  expect(ports.admit({ ...asked, port: 6001 })).toBeNull();
  expect(ports.admit({ ...asked, node: 'another' as NodeId })).toBeNull();
  ports.forget(running);
  expect(ports.admit(asked)).toBeNull();
});

/** An origin that is told twice that its job listens on port 443, and on more than can be listed. */
async function afterTwoReports() {
  const ports = new OriginPorts(new Tunnels({ log, link: () => null, admit: () => null }), log);
  onTestFinished(() => ports.stop());
  const node = 'tower' as NodeId;
  const job = 'job' as JobId;
  const lines: string[] = [];
  const notify = (line: string): void => void lines.push(line);
  ports.watch({ job, attempt: 1, node, name: 'tower', comeHere: true, back: [], notify });

  const jobs = [{ job, attempt: 1, back: [], listens: [443], unlisted: 7033 }];
  for (let times = 0; times < 2; times++) await ports.receive(node, { t: 'port.list', jobs });
  return { lines, notices: ports.of(job).notices };
}

it('an origin opens a higher port in place of one below 1024', async () => {
  const { lines } = await afterTwoReports();
  expect(lines[0]).toMatch(
    /^localhost:(8\d{3}) leads to tower, port 443, .*unasked; `meshwork ports close \1` frees it$/,
  );
});

it('an origin says once which ports stay closed', async () => {
  const { lines } = await afterTwoReports();
  expect(lines.slice(1)).toEqual([
    expect.stringMatching(/from 7033 on stay closed; `meshwork ports open tower:7033`/),
  ]);
});

it("an origin keeps the notices about a job's ports for later questions", async () => {
  const { lines, notices } = await afterTwoReports();
  expect(notices).toEqual(lines);
});
