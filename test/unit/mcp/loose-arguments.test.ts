import { expect, it } from 'vitest';
import type { z } from 'zod';
import { defineTool } from '../../../src/mcp/tool.ts';
import { jobOutput } from '../../../src/mcp/tools/job-tools.ts';
import { bashArguments, batchArguments } from '../../../src/mcp/tools/run-arguments.ts';
import { clusterBash } from '../../../src/mcp/tools/run-tools.ts';
import { jobUndo } from '../../../src/mcp/tools/shelf-tools.ts';
import { FakeDaemon, of, quiet } from './fake-daemon.ts';

/** Calls a tool that answers with the arguments as it has read them. */
async function documentOf(schema: z.ZodType, args: object) {
  const echo = defineTool({
    name: 'echo',
    title: 'Echo',
    description: 'Answers with its arguments.',
    arguments: schema,
    outputSchema: {},
    readOnly: true,
    answer: (read) => Promise.resolve({ document: { read } }),
  });
  return (await echo(of(new FakeDaemon())).run(args, quiet())).document;
}

const bashCall = (args: object) => documentOf(bashArguments, { command: 'ls', ...args });
const PLAIN_CALL = { command: 'ls', auto_route: true, background: false };
const REFUSED = { error: { code: 'bad_argument' } };

it.each([
  { sent: { timeout_s: '60' }, read: { timeout_s: 60 } },
  { sent: { cpus: '0.5', priority: '-3' }, read: { cpus: 0.5, priority: -3 } },
  { sent: { background: 'true' }, read: { background: true } },
  { sent: { auto_route: 'false', sync: 'false' }, read: { auto_route: false, sync: false } },
  { sent: { outputs: '["dist/**"]' }, read: { outputs: ['dist/**'] } },
  { sent: { env: { PORT: 3000, CI: true } }, read: { env: { PORT: '3000', CI: 'true' } } },
  { sent: { env: '{"RATE": 0.5}' }, read: { env: { RATE: '0.5' } } },
  { sent: { env: '["A=1", "B"]' }, read: { env: ['A=1', 'B'] } },
  { sent: { cwd: '', requires_os: '' }, read: {} },
  { sent: { cwd: null, wait_s: null }, read: {} },
])('the arguments $sent are read as $read', async ({ sent, read }) => {
  expect(await bashCall(sent)).toEqual({ read: { ...PLAIN_CALL, ...read } });
});

it.each([
  { command: 'true' },
  { command: '[1]' },
  { command: '' },
  { lock: '1.10' },
  { mem: '1e9' },
  { env: { A: '', B: '1.10', C: '["x"]' } },
  { timeout_s: 60, background: true, outputs: ['1'] },
])('the arguments %j fit the schema, and stay as they are', async (sent) => {
  expect(await bashCall(sent)).toEqual({ read: { ...PLAIN_CALL, ...sent } });
});

it.each([
  { background: 'yes please' },
  { background: '1' },
  { background: 0 },
  { background: '' },
  { timeout_s: '1e999' },
  { timeout_s: '60s' },
  { timeout_s: 'true' },
  { timeout_s: '-1' },
  { wait_s: '' },
  { wait_s: ' ' },
  { wait_s: 'null' },
  { priority: '1.5' },
  { command: true },
  { outputs: '{}' },
  { env: { A: null } },
  { env: '{"A": 1e999}' },
  { env: '{"ID": 12345678901234567890}' },
  { unknown: '' },
])('the arguments %j are ambiguous or wrong, and are refused', async (sent) => {
  expect(await bashCall(sent)).toMatchObject(REFUSED);
});

it('the commands of a batch are read from JSON text, and an empty `halt` is left out', async () => {
  expect(await documentOf(batchArguments, { commands: '["ls", "true"]', halt: '' })).toEqual({
    read: { commands: ['ls', 'true'], background: false },
  });
});

it('cluster_bash runs a call whose arguments are all text', async () => {
  const daemon = new FakeDaemon();
  const sent = { command: 'make', timeout_s: '60', cwd: '', env: '{"PORT": 3000}' };
  await clusterBash(of(daemon)).run(sent, quiet());
  expect(daemon.specs).toMatchObject([{ timeout_ms: 60_000, env: { PORT: '3000' } }]);
});

it('a number is refused as the id of a job, since it may have lost its spelling', async () => {
  const { document } = await jobOutput(of(new FakeDaemon())).run({ job_id: 2e3 }, quiet());
  expect(document).toMatchObject(REFUSED);
});

it('job_undo refuses an empty id, and does not take back the last job instead', async () => {
  const { document } = await jobUndo(of(new FakeDaemon())).run({ job_id: '' }, quiet());
  expect(document).toMatchObject(REFUSED);
});
