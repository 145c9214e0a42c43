import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import {
  background,
  finished,
  GatedCommand,
  jobSpec,
  numberedLines,
  readLog,
  runJob,
} from '../fixtures/job-rig.ts';
import { LanPair, lasted } from '../fixtures/lan-pair.ts';
import { residentBytes, rowOf } from '../fixtures/node-probes.ts';
import { sized } from '../fixtures/soak.ts';
import { until } from '../fixtures/until.ts';

const MIB = 2 ** 20;
const CUT_MS = 5_000;
const LONG_CUT_MS = sized(30_000, 12_000);
const GROWTH_BYTES_MAX = 64 * MIB;
const END_MS_MAX = 120_000;
const MEMORY_POLL_MS = 50;
/** `seq` of this many lines writes 200 MB, or 46 MB. */
const LINES = sized(23_500_000, 6_000_000);
/** Each round cuts the output at another of so many places. */
const PLACES = 7;
const ROUNDS = sized(PLACES, 1);

const pair = new LanPair();

/** Resident memory of the daemons: the most that each grew since this was called. */
function watchMemory(): { readonly grown: () => number; readonly stop: () => void } {
  const { nodes } = pair.mesh;
  const before = nodes.map((node) => residentBytes(node));
  let most = 0;
  const look = (): void => {
    for (const [index, node] of nodes.entries()) {
      most = Math.max(most, residentBytes(node) - (before[index] ?? 0));
    }
  };
  const timer = setInterval(look, MEMORY_POLL_MS);
  return {
    grown: () => {
      look();
      return most;
    },
    stop: () => clearInterval(timer),
  };
}

describe('the link is cut for 5 s in the middle of much output', () => {
  it.each(Array.from({ length: ROUNDS }, (_, i) => i + 1))(
    'much output arrives whole over a link that is cut for 5 s, the job runs once, and the daemons stay small (round %i)',
    async (round) => {
      const { a, b } = pair;
      const expected = numberedLines(LINES);
      const runs = join(pair.mesh.root, `cut-${round}.runs`);
      const line = `echo run >> ${runs}; seq 1 ${LINES}; exit 6`;
      // What a daemon takes for its first bulk stream is not what it keeps.
      await runJob(a, jobSpec(`seq 1 1000000`, 'b'));
      const cutAfterBytes = (expected.bytes * (1 + (round % PLACES))) / (PLACES + 2);
      const memory = watchMemory();
      const hash = createHash('sha256');
      let bytes = 0;
      let healed: Promise<void> | null = null;
      const api = await a.connect();
      const { result } = api.submit(jobSpec(line, 'b'), {
        stdin: null,
        onStdout: (chunk) => {
          hash.update(chunk);
          bytes += chunk.length;
          if (bytes > cutAfterBytes) healed ??= pair.silenceFor(CUT_MS);
        },
        onStderr: () => undefined,
      });
      try {
        expect(await result).toMatchObject({ reason: 'exited', return_code: 6, attempts: 1 });
      } finally {
        api.close();
        memory.stop();
        pair.lan.heal();
      }
      expect(healed, 'the link was cut').not.toBeNull();
      await healed;
      expect(bytes).toBe(expected.bytes);
      expect(hash.digest('hex')).toBe(expected.digest);
      expect(readFileSync(runs, 'utf8')).toBe('run\n');
      expect(memory.grown(), 'growth of a daemon, bytes').toBeLessThan(GROWTH_BYTES_MAX);
      await pair.linked();
      await until(
        'its slot is free',
        async () => (await rowOf(b, b))?.jobs_running === 0,
        END_MS_MAX,
      );
    },
  );
});

describe('the link is cut for so long that each holds the other dead', () => {
  it('jobs that end during a long cut or after it keep their results and logs', async () => {
    const { a, b } = pair;
    const inForeground = new GatedCommand(pair.mesh.root);
    const endsInCut = new GatedCommand(pair.mesh.root);
    const endsAfterCut = new GatedCommand(pair.mesh.root);
    const commands = [inForeground, endsInCut, endsAfterCut];
    const foregroundEnd = runJob(a, jobSpec(inForeground.line(11), 'b'));
    const inBackground = [
      { job: await background(a, jobSpec(endsInCut.line(12), 'b')), code: 12 },
      { job: await background(a, jobSpec(endsAfterCut.line(13), 'b')), code: 13 },
    ];
    for (const command of commands) await command.started();
    const cutAt = performance.now();
    await pair.silenceWhile(async () => {
      // A daemon that did not run for a while accuses nobody of what it did not hear: that may
      // take longer than the cut.
      await until(
        'each holds the other dead',
        async () => {
          const rows = await Promise.all([rowOf(a, b), rowOf(b, a)]);
          return rows.every((row) => row?.state === 'dead');
        },
        END_MS_MAX,
      );
      for (const command of [inForeground, endsInCut]) command.open();
      await Promise.all([inForeground, endsInCut].map((command) => command.done()));
      await lasted(cutAt, LONG_CUT_MS);
    });
    await pair.linked();
    endsAfterCut.open();
    expect(await foregroundEnd).toMatchObject({
      reason: 'exited',
      return_code: 11,
      attempts: 1,
      out: 'one\ntwo\n',
    });
    for (const { job, code } of inBackground) {
      expect(await finished(a, job, END_MS_MAX)).toMatchObject({
        reason: 'exited',
        return_code: code,
      });
      for (const asked of [a, b]) expect(await readLog(asked, job)).toBe('one\ntwo\n');
    }
    for (const command of commands) expect(command.runs).toBe(1);
  });
});
