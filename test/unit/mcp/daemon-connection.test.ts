import { expect, it } from 'vitest';
import { DaemonConnection } from '../../../src/mcp/daemon-connection.ts';
import { FakeDaemon } from './fake-daemon.ts';

it('a daemon that is gone is started again for the next call', async () => {
  const connection = new DaemonConnection(() => Promise.resolve(new FakeDaemon()));
  const first = await connection.daemon();
  first.api.close();

  const next = await connection.daemon();

  expect(next.api.closed).toBe(false);
});
