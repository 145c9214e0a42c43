/** A laptop that changes its address, or leaves the LAN and comes back. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { jobSpec, runJob, submit } from '../fixtures/job-rig.ts';
import { LanPair } from '../fixtures/lan-pair.ts';
import { lacks } from '../fixtures/needs.ts';
import { logOf, rowOf } from '../fixtures/node-probes.ts';
import { processesNamed } from '../fixtures/nodes.ts';
import { folderOfRun } from '../fixtures/run-folder.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { until } from '../fixtures/until.ts';

/** As by ufw's defaults, only answers and mDNS come in. */
const FIREWALL = `table inet firewall {
  chain input {
    type filter hook input priority 0; policy drop;
    iif lo accept
    ct state established,related accept
    ip daddr 224.0.0.251 udp dport 5353 accept
  }
}
`;

// The laptop is `a`, and the builder is `b`.
const pair = new LanPair();

describe('a laptop that is undocked', () => {
  const undock = sharedRun(async () => {
    const { lan, a, b } = pair;
    const gate = join(folderOfRun('gate-'), 'open');
    const running = await submit(a, jobSpec(`until [ -e ${gate} ]; do sleep 0.1; done`, 'b'));
    await until('the job runs', () => processesNamed(gate).length > 0);

    lan.setAddress(lan.host(0), '10.77.0.99');
    const next = await Promise.all([
      runJob(a, jobSpec('true', 'b')),
      runJob(b, jobSpec('true', 'a')),
    ]);
    writeFileSync(gate, '');
    return { next, earlier: await running.ended, logs: logOf(a) + logOf(b) };
  });

  it('an undocked laptop closes the link at its lost address', async () => {
    expect((await undock()).logs).toContain('its address here is gone');
  });

  it('the next command runs in either direction after a laptop is undocked', async () => {
    expect((await undock()).next).toMatchObject([{ reason: 'exited' }, { reason: 'exited' }]);
  });

  it('a job goes on while its laptop is undocked', async () => {
    expect((await undock()).earlier).toMatchObject({ reason: 'exited', attempts: 1 });
  });

  it('an undocked laptop is not taken for a double', async () => {
    expect((await undock()).logs).not.toContain('"msg":"doubles"');
  });
});

it.skipIf(lacks('nft'))(
  'a command of a laptop whose network has just returned waits for the dial of a builder behind a firewall',
  async () => {
    const { lan, a, b } = pair;
    await lan.execOk(lan.host(1), ['nft', '-f', '-'], { input: FIREWALL });
    lan.setCable(lan.host(0), false);
    await until('the link is gone', async () => (await rowOf(a, b))?.reachable === false);

    lan.setCable(lan.host(0), true);
    await until('the kernel reports the carrier', async () =>
      (await lan.execOk(lan.host(0), ['ip', 'link', 'show', 'eth0'])).includes('state UP'),
    );

    expect((await runJob(a, jobSpec('true', 'b'))).reason).toBe('exited');
  },
);
