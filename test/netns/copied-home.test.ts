/** A copy of a node's MESHWORK_HOME runs on a second machine, as after Migration Assistant. */
import { cpSync, lstatSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { Check } from '../../src/protocol/doctor.ts';
import { createLan, type Lan } from '../fixtures/netns.ts';
import { startProgram, TestMesh, TestNode } from '../fixtures/nodes.ts';

const PORT = 47_470;
const NOTICE = 'desk is one identity on two machines';

/** `desk` and `tower` in one mesh, and a third machine for a copy of `desk`. */
class Machines {
  readonly lan: Lan = createLan(3);
  mesh!: TestMesh;
  desk!: TestNode;
  tower!: TestNode;
  copy!: TestNode;

  async start(): Promise<void> {
    const hosts = { desk: this.lan.host(0), tower: this.lan.host(1), copy: this.lan.host(2) };
    this.mesh = await TestMesh.start(['desk', 'tower'], { hosts });
    this.desk = this.mesh.node('desk');
    this.tower = this.mesh.node('tower');
    this.copy = new TestNode(this.mesh.root, 'copy', { hosts, namedByHost: ['copy'] });
  }

  /** On another machine, the locks would name processes that do not exist. */
  async startCopy(): Promise<void> {
    const isCarried = (path: string): boolean =>
      !lstatSync(path).isSocket() && !path.endsWith('.lock');
    const options = { recursive: true, preserveTimestamps: true, filter: isCarried };
    cpSync(this.desk.home, this.copy.home, options);
    await this.copy.begin();
  }

  async removeCopy(): Promise<void> {
    await this.copy.end();
    rmSync(this.copy.home, { recursive: true, force: true });
  }

  async stop(): Promise<void> {
    await this.copy.end();
    await this.mesh.stop();
    await this.lan.close();
  }

  /** The home of the node on which `run --on desk` at `tower` runs. */
  async homeOfDesk(): Promise<string> {
    await this.tower.sees('desk', ({ nodes }) =>
      nodes.some(({ name, reachable, state }) => name === 'desk' && reachable && state === 'alive'),
    );
    const words = ['run', '--no-sync', '--on', 'desk', '--', 'echo $MESHWORK_HOME'];
    return (await this.tower.must(words, { cwd: '/' })).trim();
  }
}

const hasNotice = ({ notices }: { readonly notices: readonly string[] }): boolean =>
  notices.some((notice) => notice.includes(NOTICE));

async function allSeeDouble(nodes: readonly TestNode[]): Promise<void> {
  for (const node of nodes) await node.sees('the double', hasNotice);
}

async function noneSeesDouble(nodes: readonly TestNode[]): Promise<void> {
  for (const node of nodes) await node.sees('no double', (status) => !hasNotice(status));
}

describe('a copy of a home', () => {
  let machines: Machines;
  beforeAll(() => (machines = new Machines()).start());
  afterAll(() => machines.stop());

  function removeCopyAfterTest(): void {
    onTestFinished(async () => {
      await machines.removeCopy();
      await noneSeesDouble([machines.desk, machines.tower]);
    });
  }

  describe('while both run', () => {
    beforeAll(async () => {
      await machines.startCopy();
      await allSeeDouble([machines.desk, machines.tower, machines.copy]);
    });
    afterAll(async () => {
      await machines.removeCopy();
      await noneSeesDouble([machines.desk, machines.tower]);
    });

    it.each(['desk', 'tower', 'copy'] as const)(
      'doctor on %s names both machines of a copied home, and the remedy',
      async (name) => {
        const { stdout } = await machines[name].run(['--json', 'doctor']);
        const { checks } = JSON.parse(stdout.toString()) as { checks: Check[] };
        const [original, copy] = [0, 2].map((at) => `${machines.lan.host(at).address}:${PORT}`);
        expect(checks).toContainEqual({
          name: 'identity',
          node: 'desk',
          ok: false,
          found: expect.stringMatching(`the original runs on .*${original}.* a copy .*${copy}`),
          remedy: expect.stringContaining('meshwork leave --copy'),
        });
      },
    );

    it('a job for a node whose home was copied runs on the original', async () => {
      expect(await machines.homeOfDesk()).toBe(machines.desk.home);
    });

    it.each(['tower', 'desk'])('a copy refuses to send a job to %s', async (target) => {
      const ran = await machines.copy.run(['run', '--on', target, '--', 'true']);
      expect({ code: ran.code, stderr: ran.stderr.toString() }).toEqual({
        code: 125,
        stderr: expect.stringContaining('on two machines'),
      });
    });

    it('`leave --copy` is refused on the original', async () => {
      const { stderr } = await machines.desk.run(['leave', '--copy']);
      expect(stderr.toString()).toContain('this node is the original; nothing was changed');
    });
  });

  it('a plain `leave` on a copy does not revoke the original', async () => {
    removeCopyAfterTest();
    const { desk, tower, copy } = machines;
    await machines.startCopy();
    await copy.must(['leave', '--force']);
    await noneSeesDouble([desk, tower, copy]);
    expect(await machines.homeOfDesk()).toBe(desk.home);
  });

  it('the line that `leave --copy` prints makes the node a copy again, with its settings', async () => {
    removeCopyAfterTest();
    const { desk, copy } = machines;
    await machines.startCopy();
    const settings = join(copy.home, 'config.toml');
    writeFileSync(settings, 'slots = 3\n');

    const said = await copy.must(['leave', '--copy']);
    expect((await copy.status()).local_node).not.toBe(desk.id);
    await copy.down();
    const wayBack = /&& (cp [^`]+)`/.exec(said)?.[1] ?? 'false';
    await startProgram('sh', ['-c', wayBack]).done;
    await copy.begin();

    await allSeeDouble([copy]);
    expect(readFileSync(settings, 'utf8')).toBe('slots = 3\n');
  });

  it('a copy serves as a moved home until the original comes back', async () => {
    removeCopyAfterTest();
    const { desk, tower, copy } = machines;
    await desk.down();
    await machines.startCopy();
    expect(await machines.homeOfDesk()).toBe(copy.home);

    await desk.begin();
    await allSeeDouble([desk, tower, copy]);
    expect(await machines.homeOfDesk()).toBe(desk.home);
  });

  it('a copy finds its original by mDNS if it does not know its address', async () => {
    const { desk, tower, copy } = machines;
    removeCopyAfterTest();
    // Otherwise `tower` would tell the two of each other.
    await tower.down();
    onTestFinished(() => tower.begin());
    const lineage = join(desk.home, 'lineage.json');
    const stored = JSON.parse(readFileSync(lineage, 'utf8')) as object;
    writeFileSync(lineage, JSON.stringify({ ...stored, addresses: [] }));

    await machines.startCopy();
    await allSeeDouble([desk, copy]);
  });
});
