import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Called, McpSession, RawMcp } from '../fixtures/mcp-client.ts';
import {
  PATIENT,
  processesNamed,
  sleepWords,
  TestMesh,
  TREE_GONE_MS_MAX,
} from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';

/** Jobs that outlive their call, over the official client library, on two real nodes. */
const RESULT_CHARS_MAX = 45_000;
const PROGRESS_CHARS_MAX = 200;
/**
 * Longer than any wait of a command for what lets it go on: only a test that has failed sees its
 * end.
 */
const GIVE_UP_S = 200;
/** How long a call waits if a test needs its end. The client itself gives up after 120 s. */
const CALL_S = 110;
/** A command that takes no time ends within this, on any machine. */
const QUICK_S = 20;

let mesh: TestMesh;
let folder: string;
let session: McpSession;

beforeAll(async () => {
  mesh = await TestMesh.start(['origin', 'peer'], { env: { origin: PATIENT } });
  folder = mesh.folder('project');
  session = await McpSession.start(mesh.node('origin').home, folder);
});

afterAll(async () => {
  await session.close();
  await mesh.stop();
});

/**
 * A command that waits between `before` and `after` until `release` is called. It has a sleeping
 * child, whose `words` no other process has, so these find it in the list of processes.
 */
function gated(before: string, after: string) {
  const words = sleepWords();
  const file = join(folder, `${words.replace(' ', '-')}.go`);
  const line = `${before}; ${words} & for i in $(seq ${GIVE_UP_S * 10}); do [ -e ${file} ] && break; sleep 0.1; done; ${after}`;
  return { line, words, release: () => writeFileSync(file, '') };
}
const countRunning = (words: string): number =>
  processesNamed(words).filter(({ args }) => args === words).length;
const untilGone = (words: string): Promise<unknown> =>
  until(`${words} is gone`, () => countRunning(words) === 0, TREE_GONE_MS_MAX);

const onPeer = (command: string, args: Record<string, unknown> = {}, by = session) =>
  by.call('offload_to', { command, node_id: 'peer', ...args });

/** Reads a job to its end by `next_offset`, as a model does. */
async function follow(job_id: unknown, from: { stream: string; offset: unknown }, by = session) {
  let { offset } = from;
  let text = '';
  for (let calls = 0; calls < 100; calls++) {
    const { document, isError } = await by.call('job_output', {
      job_id,
      stream: from.stream,
      offset,
      wait_s: 20,
    });
    if (isError) throw new Error(`job_output: ${JSON.stringify(document)}`);
    text += document['output'] as string;
    offset = document['next_offset'];
    if (document['state'] === 'finished' && document['at_end'] === true) return { text, document };
  }
  throw new Error('job_output came to no end in 100 calls');
}

type Document = Called['document'];
type Followed = Awaited<ReturnType<typeof follow>>;

describe('a call that waits no longer, whose job is followed to its end', () => {
  const lines = (from: number, to: number): string =>
    Array.from({ length: to - from + 1 }, (_, at) => `${from + at}\n`).join('');
  let call: Called;
  let stdoutSoFar: Document;
  let stderrSoFar: Document;
  let rest: Followed;
  let merged: Followed;

  beforeAll(async () => {
    const job = gated('echo é >&2; seq 1 2000', 'seq 2001 20000; exit 7');
    call = await onPeer(job.line, { wait_s: 2 });
    const { job_id, stdout_bytes } = call.document;

    stdoutSoFar = await until('it has said half', async () => {
      const { document } = await session.call('job_output', {
        job_id,
        stream: 'stdout',
        wait_s: 1,
      });
      return document['next_offset'] === lines(1, 2000).length ? document : null;
    });
    stderrSoFar = (await session.call('job_output', { job_id, stream: 'stderr', wait_s: 20 }))
      .document;

    job.release();
    rest = await follow(job_id, { stream: 'stdout', offset: stdout_bytes });
    await untilGone(job.words);
    merged = await follow(job_id, { stream: 'merged', offset: 0 });
  });

  it('a call that waits no longer has no verdict', () => {
    expect(call.isError).toBe(false);
    expect(call.document).toMatchObject({
      state: expect.not.stringMatching('finished'),
      return_code: null,
      success: null,
      reason: null,
    });
  });

  it('a call that waits no longer names job_output as the next call, in its text too', () => {
    expect(call.document['next']).toContain('job_output');
    expect(JSON.parse(call.text)).toMatchObject({
      state: call.document['state'],
      next: expect.stringContaining('job_output'),
    });
  });

  it('a call that waits no longer returns the output so far, with its size', () => {
    const stdout = String(call.document['stdout']);
    // All of it but where the machine is slow.
    expect(lines(1, 2000).startsWith(stdout)).toBe(true);
    expect(call.document['stdout_bytes']).toBe(stdout.length);
  });

  it('job_output reads each stream of a job that still runs', () => {
    expect(stdoutSoFar).toMatchObject({ output: lines(1, 2000), state: 'running', at_end: false });
    expect(stderrSoFar).toMatchObject({
      output: 'é\n',
      next_offset: Buffer.byteLength('é\n'),
      state: 'running',
      at_end: false,
    });
  });

  it('job_output reads on from where a call has stopped, without gap or repeat', () => {
    expect(String(call.document['stdout']) + rest.text).toBe(lines(1, 20_000));
  });

  it('job_output gives the exit code of a job that has outlived its call', () => {
    expect(rest.document).toMatchObject({
      return_code: 7,
      success: false,
      reason: 'exited',
      executed_on: 'peer',
    });
  });

  it('the merged output of a job that has outlived its call has all of both streams', () => {
    expect(merged.text.length).toBe(`${lines(1, 20_000)}é\n`.length);
  });
});

describe('the link to a job that has outlived its call', () => {
  let content: { type: string; uri?: string }[];
  let uri: string;
  let listedUris: string[];
  let whileRunning: Document;
  let followed: Followed;
  let afterEnd: Document;

  async function readResource(): Promise<Document> {
    const { contents } = await session.client.readResource({ uri });
    const [first] = contents as { text: string }[];
    return JSON.parse(first?.text ?? '') as Document;
  }

  beforeAll(async () => {
    const job = gated('echo up', 'echo down');
    const result = await session.client.callTool({
      name: 'cluster_bash',
      arguments: { command: job.line, wait_s: 1 },
    });
    content = result.content as typeof content;
    uri = content[1]?.uri ?? '';

    await until('it says what it said', async () => (await readResource())['output'] === 'up\n');
    whileRunning = await readResource();
    const { resources } = await session.client.listResources();
    listedUris = resources.map((resource) => resource.uri);

    job.release();
    followed = await follow(uri, { stream: 'merged', offset: 0 });
    afterEnd = await readResource();
  });

  it('a call that waits no longer gives a link to the job after its text', () => {
    expect(content.map(({ type }) => type)).toEqual(['text', 'resource_link']);
  });

  it('the link to a job is among the listed resources', () => {
    expect(listedUris).toContain(uri);
  });

  it('the link to a job gives its state and output at the time of reading', () => {
    expect(whileRunning).toMatchObject({ state: 'running', output: 'up\n', return_code: null });
    expect(afterEnd).toMatchObject({ state: 'finished', output: 'up\ndown\n', return_code: 0 });
  });

  it('job_output takes the link to a job for its id', () => {
    expect(followed.document).toMatchObject({ return_code: 0 });
  });
});

describe('job_cancel of a job that has outlived its call', () => {
  let job: ReturnType<typeof gated>;
  let job_id: unknown;
  let cancelled: Called;

  beforeAll(async () => {
    job = gated('echo up', 'true');
    ({ job_id } = (await onPeer(job.line, { wait_s: 1 })).document);
    await until('it runs', () => countRunning(job.words) === 1);
    cancelled = await session.call('job_cancel', { job_id });
  });

  it('job_cancel ends a job with all its processes', async () => {
    expect(cancelled).toMatchObject({
      isError: false,
      document: { state: 'finished', reason: 'cancelled' },
    });
    await untilGone(job.words);
  });

  it('the output of a cancelled job stays readable', async () => {
    expect((await follow(job_id, { stream: 'stdout', offset: 0 })).text).toBe('up\n');
  });

  it('a second job_cancel is told that the job has finished', async () => {
    const again = await session.call('job_cancel', { job_id });
    expect(again).toMatchObject({ isError: true, document: { error: { code: 'job_finished' } } });
  });
});

describe('a job in the background', () => {
  describe('whose client is gone, seen by a client at another node', () => {
    let submitted: Called;
    let listed: Document;
    let end: Followed;

    beforeAll(async () => {
      const first = await McpSession.start(mesh.node('origin').home, folder);
      const job = gated('echo up', 'echo end >&2; exit 5');
      submitted = await onPeer(job.line, { background: true }, first);
      const { job_id } = submitted.document;
      await first.close();

      const other = await McpSession.start(mesh.node('peer').home, folder);
      // A node that does not answer at once is left out, which the list says.
      listed = await until('it is listed there', async () => {
        const { document } = await other.call('job_list', {});
        return (document['jobs'] as Document[]).find((one) => one['job_id'] === job_id);
      });

      job.release();
      end = await follow(job_id, { stream: 'merged', offset: 0 }, other);
      await other.close();
      await untilGone(job.words);
    });

    it('a call with `background` returns without an exit code', () => {
      expect(submitted).toMatchObject({ isError: false, document: { return_code: null } });
    });

    it('a job in the background is listed at another node, with its origin', () => {
      expect(listed).toMatchObject({ submitted_at: 'origin' });
    });

    it('a job in the background can be read to its end at another node after its client has gone', () => {
      expect(end).toMatchObject({
        text: 'up\nend\n',
        document: { return_code: 5, executed_on: 'peer' },
      });
    });
  });

  it('a job in the background says at once that no node can take it', async () => {
    const { document, isError } = await session.call('cluster_bash', {
      command: 'true',
      background: true,
      // Known of every node; whether one has a rare tool it would have to be asked.
      requires: ['label:role=nobody'],
    });
    expect(isError).toBe(true);
    expect(document).toMatchObject({ reason: 'refused', error: { code: 'no_capable_node' } });
  });

  it('of the jobs of a server that is killed, only those that have outlived their call go on', async () => {
    const raw = new RawMcp(mesh.node('origin').home, folder);
    await raw.initialize();
    const handedOut = gated('echo up', 'exit 3');
    const waitedFor = gated('echo up', 'true');
    const call = (command: string, args: Record<string, unknown>): number =>
      raw.send('tools/call', {
        name: 'offload_to',
        arguments: { command, node_id: 'peer', ...args },
      });
    const id = call(handedOut.line, { wait_s: 1 });
    call(waitedFor.line, { wait_s: CALL_S });
    const answer = await raw.answer(id);
    const { job_id } = (answer.result?.['structuredContent'] ?? {}) as Record<string, unknown>;
    await until(
      'both run',
      () => countRunning(handedOut.words) + countRunning(waitedFor.words) === 2,
    );
    raw.running.child.kill('SIGKILL');
    await raw.running.done;
    await untilGone(waitedFor.words);
    expect(countRunning(handedOut.words)).toBe(1);
    handedOut.release();
    expect((await follow(job_id, { stream: 'stdout', offset: 0 })).document).toMatchObject({
      return_code: 3,
    });
  });
});

describe('job_output', () => {
  describe('of a job that has written five bytes', () => {
    let job_id: unknown;

    beforeAll(async () => {
      ({ job_id } = (await session.call('cluster_bash', { command: 'printf 12345' })).document);
    });

    it.each([
      { args: { job_id: '01ARZ3NDEKTSV4RRFFQ69G5FAV' }, code: 'job_unknown' },
      { args: { job_id: '../../etc' }, code: 'job_unknown' },
      { args: { offset: -1 }, code: 'offset_out_of_range' },
      { args: { offset: 6 }, code: 'offset_out_of_range' },
      { args: { stream: 'both' }, code: 'bad_argument' },
    ])('job_output refuses $args with $code', async ({ args, code }) => {
      const refused = await session.call('job_output', { job_id, ...args });
      expect(refused).toMatchObject({ isError: true, document: { error: { code } } });
    });

    it('job_output reads from an offset within the output', async () => {
      const { document } = await session.call('job_output', { job_id, offset: 3 });
      expect(document).toMatchObject({
        output: '45',
        next_offset: 5,
        at_end: true,
        return_code: 0,
      });
    });

    it('job_output reads nothing from the offset at the end of the output', async () => {
      const { document } = await session.call('job_output', { job_id, offset: 5 });
      expect(document).toMatchObject({ output: '', next_offset: 5, at_end: true });
    });
  });

  it('job_output reads the rest of a long output from the offset that the result named', async () => {
    const { document } = await session.call('cluster_bash', {
      command: 'seq 1 30000 | sed s/$/é/',
    });
    const notice =
      (document['notices'] as string[]).find((line) => line.startsWith('stdout')) ?? '';
    const offset = Number(/offset (\d+) reads on/.exec(notice)?.[1]);
    const whole = Array.from({ length: 30_000 }, (_, at) => `${at + 1}é\n`).join('');
    const rest = await follow(document['job_id'], { stream: 'stdout', offset });
    expect(rest.text).toBe(Buffer.from(whole).subarray(offset).toString());
    expect(
      String(document['stdout']).startsWith(Buffer.from(whole).subarray(0, offset).toString()),
    ).toBe(true);
  });
});

describe('parallel_execute', () => {
  it('parallel_execute gives each command its result, or the id by which to follow it', async () => {
    const job = gated('echo up', 'exit 9');
    const commands = ['echo quick', job.line, 'exit 4'];
    const { document, text, isError } = await session.call('parallel_execute', {
      commands,
      wait_s: QUICK_S,
    });
    expect(isError).toBe(false);
    expect(text.length).toBeLessThanOrEqual(RESULT_CHARS_MAX);
    expect(document).toMatchObject({ succeeded: 1, failed: 1, unfinished: 1 });
    const results = document['results'] as Record<string, unknown>[];
    expect(results.map(({ return_code }) => return_code)).toEqual([0, null, 4]);
    expect(results[1]).toMatchObject({ state: 'running', stdout: 'up\n' });
    job.release();
    const end = await follow(results[1]?.['job_id'], { stream: 'stdout', offset: 0 });
    expect(end.document).toMatchObject({ return_code: 9 });
  });

  it('parallel_execute gives every command its id where it waits for none', async () => {
    const commands = Array.from({ length: 30 }, (_, at) => `exit ${at % 2}`);
    const { document } = await session.call('parallel_execute', { commands, background: true });
    const results = document['results'] as Record<string, unknown>[];
    expect(document['unfinished']).toBe(30);
    for (const [at, { job_id }] of results.entries()) {
      const { document: end } = await follow(job_id, { stream: 'merged', offset: 0 });
      expect(end['return_code']).toBe(at % 2);
    }
  });

  it('parallel_execute ends the others at the first failure where it is told to', async () => {
    const gatedStarted = join(folder, 'gated-started');
    const failingStarted = join(folder, 'failing-started');
    const job = gated(`touch ${gatedStarted}`, 'true');
    const failing = `touch ${failingStarted}; until [ -e ${gatedStarted} ]; do sleep 0.1; done; exit 3`;
    // Commands get their slots in any order. So the others pass at once until those two have
    // started, or they could take all slots. After that, they sleep until they are halted.
    const other = `if [ -e ${failingStarted} ] && [ -e ${gatedStarted} ]; then sleep ${GIVE_UP_S}; fi`;
    const commands = [job.line, failing, ...Array.from({ length: 100 }, () => other)];
    const { document } = await session.call('parallel_execute', {
      commands,
      halt: 'now,fail=1',
      wait_s: CALL_S,
    });
    const [ofGated, ofFailing, ...others] = document['results'] as Record<string, unknown>[];
    expect(ofFailing).toMatchObject({ return_code: 3 });
    expect(ofGated).toMatchObject({ reason: 'cancelled' });
    const passed = others.filter(({ return_code: code }) => code === 0);
    const halted = others.filter(({ reason }) => reason === 'cancelled');
    expect(passed.length + halted.length).toBe(others.length);
    expect(document['succeeded']).toBe(passed.length);
    await untilGone(job.words);
  });
});

describe('progress', () => {
  const WAITS = /slot|full|queue/;
  const RUNS = /on peer.*working/;
  const told: string[] = [];

  // The command first waits for a slot, and then runs. Each stage lasts until a message has named it.
  beforeAll(async () => {
    const busy = gated('true', 'true');
    const { nodes } = await mesh.node('peer').status();
    const slots = Number(nodes.find(({ name }) => name === 'peer')?.['slots']);
    await Promise.all(Array.from({ length: slots }, () => onPeer(busy.line, { background: true })));
    await until('every slot is taken', () => countRunning(busy.words) === slots);

    const job = gated('echo working', 'true');
    const call = session.call(
      'offload_to',
      { command: job.line, node_id: 'peer', wait_s: CALL_S },
      { onprogress: ({ message }) => told.push(message ?? '') },
    );
    await until('it says why it waits', () => told.some((message) => WAITS.test(message)));
    busy.release();
    await until('it says what it does', () => told.some((message) => RUNS.test(message)));
    job.release();
    expect((await call).document).toMatchObject({ return_code: 0 });
  });

  it('progress says why a command waits', () => {
    expect(told).toContainEqual(expect.stringMatching(WAITS));
  });

  it('progress says where a command runs, with its last line', () => {
    expect(told).toContainEqual(expect.stringMatching(RUNS));
  });

  it('no message of progress on a job of another node is longer than clients show', () => {
    expect(told.every((message) => message.length <= PROGRESS_CHARS_MAX)).toBe(true);
  });
});

describe('a restart of the daemon', () => {
  it('a restart of the daemon in the middle of a call is not noticed', async () => {
    const origin = mesh.node('origin');
    const job = gated('echo half', 'echo whole; exit 6');
    const call = onPeer(job.line, { wait_s: CALL_S });
    await until('it runs', () => countRunning(job.words) === 1);
    await origin.crash();
    await origin.up();
    job.release();
    const { document } = await call;
    expect(document).toMatchObject({ stdout: 'half\nwhole\n', return_code: 6, reason: 'exited' });
    await untilGone(job.words);
  });
});
