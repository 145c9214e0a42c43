/** What `doctor` says of a machine that was reinstalled, and has joined again under its name. */
import { expect, it, onTestFinished } from 'vitest';
import type { Check } from '../../src/protocol/doctor.ts';
import { ID_CHARS_SHOWN } from '../../src/util/index.ts';
import { createLan } from '../fixtures/netns.ts';
import { rowOf } from '../fixtures/node-probes.ts';
import { CLI, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { until } from '../fixtures/until.ts';

const shortIdOf = ({ id }: TestNode): string => id.slice(0, ID_CHARS_SHOWN);

const reinstall = sharedRun(async () => {
  const lan = createLan(3);
  onTestFinished(() => lan.close());
  const hosts = { desk: lan.host(0), tower: lan.host(1), fresh: lan.host(2) };
  const mesh = await TestMesh.start(Object.keys(hosts), { hosts });
  onTestFinished(() => mesh.stop());

  const desk = mesh.node('desk');
  const old = mesh.node('tower');
  const fresh = mesh.node('fresh');
  const type = async (name: keyof typeof hosts, ...words: string[]): Promise<string> => {
    const env = { MESHWORK_HOME: mesh.node(name).home };
    return (await lan.exec(hosts[name], [process.execPath, CLI, ...words], { env })).stdout;
  };
  const checksAtDesk = async (): Promise<Check[]> =>
    JSON.parse(await type('desk', '--json', 'doctor')).checks;

  await old.down();
  await type('fresh', 'rename', 'tower');
  await until('desk knows the name', async () => (await rowOf(desk, fresh))?.name === 'tower');
  const [printed, checks] = await Promise.all([type('desk', 'doctor'), checksAtDesk()]);

  await type('desk', 'revoke', shortIdOf(old));
  return { old, fresh, printed, checks, afterwards: await checksAtDesk() };
});

it('`doctor` gives each of two members of one name a heading with its id', async () => {
  const { old, fresh, printed } = await reinstall();
  expect(printed).toContain(`\ntower (${shortIdOf(old)})\n! link `);
  expect(printed).toContain(`\ntower (${shortIdOf(fresh)})\n  link `);
});

it('`doctor` names `revoke` with the id of the namesake that is not alive', async () => {
  const { old, checks } = await reinstall();
  const remedy = expect.stringMatching(`reinstalled: .*meshwork revoke ${shortIdOf(old)} `);
  expect(checks.filter(({ name, ok }) => !ok && ['names', 'link'].includes(name))).toMatchObject([
    { name: 'names', remedy },
    { name: 'link', node: 'tower', node_id: old.id, remedy },
  ]);
});

it('`doctor` shows no id once the namesake is revoked', async () => {
  const { afterwards } = await reinstall();
  expect(afterwards.filter((one) => 'node_id' in one || one.name === 'names')).toEqual([]);
});
