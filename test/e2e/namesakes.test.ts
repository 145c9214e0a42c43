import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { atTerminal } from '../fixtures/at-terminal.ts';
import { type StatusJson, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { stepsInOrder } from '../fixtures/shared-run.ts';
import { until } from '../fixtures/until.ts';

/** Machines whose hosts are all called `ubuntu`, and join the mesh of `desk` one by one. */
const UBUNTUS = ['first', 'second', 'third', 'supervised', 'renamed', 'reinstalled', 'chosen'];

let mesh: TestMesh;
const node = (name: string): TestNode => mesh.node(name);

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', ...UBUNTUS], { pair: false, namedByHost: UBUNTUS });
  for (const ubuntu of UBUNTUS.map(node)) {
    await ubuntu.down();
    writeFileSync(join(ubuntu.home, 'host-name'), 'ubuntu\n');
  }
});
afterAll(() => mesh.stop());

const rowOf = ({ nodes }: StatusJson, { id }: TestNode) => nodes.find((one) => one.id === id);
const ownName = async (one: TestNode) => rowOf(await one.status(), one)?.name;

async function joinDesk(joiner: TestNode): Promise<string> {
  const said = await joiner.must(['join', await node('desk').token()]);
  const name = await ownName(joiner);
  await node('desk').sees('the joiner', (status) => {
    const row = rowOf(status, joiner);
    return row?.state === 'alive' && row.name === name;
  });
  return said;
}

async function startAndJoin(joiner: TestNode) {
  await joiner.up();
  return { said: await joinDesk(joiner), name: await ownName(joiner) };
}

/** After its restart, `desk` knows only the grant of the node that is off. */
async function switchOff(one: TestNode): Promise<void> {
  await one.down();
  await node('desk').must(['restart']);
  await node('desk').sees('the others again', ({ nodes }) =>
    mesh.nodes.every(({ id, pid }) => {
      const row = nodes.find((member) => member.id === id);
      return pid === null || row === undefined || row.state === 'alive';
    }),
  );
}

const step = stepsInOrder();

describe('join', () => {
  const secondJoins = step(async () => {
    await startAndJoin(node('first'));
    return startAndJoin(node('second'));
  });

  it('`join` numbers the name of a host if a living member has it, and says so', async () => {
    const { said, name } = await secondJoins();
    expect(name).toBe('ubuntu-2');
    expect(said).toContain('another node is called ubuntu, so this one is called ubuntu-2');
    expect(said).not.toContain('2 nodes are called');
  });

  it('a member keeps its name when a namesake joins', async () => {
    await secondJoins();
    expect(await ownName(node('first'))).toBe('ubuntu');
  });

  const thirdJoins = step(async () => {
    await switchOff(node('second'));
    const whileOff = rowOf(await node('desk').status(), node('second'))?.name;
    const { name } = await startAndJoin(node('third'));
    await node('third').down();
    await node('second').up();
    const afterStart = await ownName(node('second'));
    await node('second').down();
    return { whileOff, name, afterStart };
  });

  it('others know a node by its numbered name also while it is off', async () => {
    expect((await thirdJoins()).whileOff).toBe('ubuntu-2');
  });

  it('`join` passes over the number of a member that is off', async () => {
    expect((await thirdJoins()).name).toBe('ubuntu-3');
  });

  it('a numbered name holds at the next start, without a line in the settings', async () => {
    expect((await thirdJoins()).afterStart).toBe('ubuntu-2');
    expect(existsSync(join(node('second').home, 'config.toml'))).toBe(false);
  });

  const joinsInForeground = step(async () => {
    const supervised = node('supervised');
    const daemon = supervised.start(['up', '--foreground', ...supervised.upFlags]);
    await until('its daemon answers', async () => (await supervised.run(['status'])).code === 0);
    const said = await joinDesk(supervised);
    await supervised.down();
    await daemon.done;

    await supervised.up();
    const name = await ownName(supervised);
    await supervised.must(['leave']);
    await supervised.down();
    return { said, name };
  });

  it('a daemon in the foreground joins, and takes its number at its next start', async () => {
    const { said, name } = await joinsInForeground();
    expect(said).toContain('it is called ubuntu-4 only from its next start on');
    expect(name).toBe('ubuntu-4');
  });

  const isRenamedInSettings = step(async () => {
    const renamed = node('renamed');
    const { name: numbered } = await startAndJoin(renamed);
    await renamed.must(['config', 'set', 'name', 'tower']);
    await renamed.must(['restart']);
    const names = [numbered, await ownName(renamed)];
    await renamed.must(['leave']);
    await renamed.down();
    return names;
  });

  it('a name in the settings replaces a numbered name at `restart`', async () => {
    expect(await isRenamedInSettings()).toEqual(['ubuntu-4', 'tower']);
  });

  const joinsWithChosenName = step(async () => {
    writeFileSync(join(node('chosen').home, 'given-name'), 'ubuntu\n');
    const { name } = await startAndJoin(node('chosen'));
    await node('chosen').must(['leave']);
    await node('chosen').down();
    return name;
  });

  it('`join` does not number a name that an earlier `up --name` has chosen', async () => {
    expect(await joinsWithChosenName()).toBe('ubuntu');
  });
});

describe('a machine that was reinstalled', () => {
  const joinsAgain = step(async () => {
    await switchOff(node('first'));
    return startAndJoin(node('reinstalled'));
  });

  it('`join` keeps a name whose other bearer is not alive', async () => {
    expect((await joinsAgain()).name).toBe('ubuntu');
  });

  const shortId = (name: string): string => node(name).id.slice(0, 8);

  it.each(['promote', 'revoke'])(
    '`%s` refuses a name that two members have, and lists their ids and states',
    async (command) => {
      await joinsAgain();
      const said = (await node('desk').run([command, 'ubuntu'])).stderr.toString();
      expect(said).toContain(`${shortId('first')}, unreachable`);
      expect(said).toContain(`${shortId('reinstalled')}, alive`);
      expect(said).toMatch(/nothing was changed.*\[ambiguous_node\]/);
    },
  );

  it('`revoke` at a terminal refuses a name that two members have, before it asks', async () => {
    await joinsAgain();
    const { code, shown } = await atTerminal(node('desk'), ['revoke', 'ubuntu'], []);
    expect(shown).toContain(`${shortId('first')}, unreachable`);
    expect(code).toBe(125);
  });
});
