import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { LogReader } from '../../../../src/processes/runner/log-reader.ts';
import { OutputLog } from '../../../../src/processes/runner/output-log.ts';
import { StreamMux } from '../../../../src/protocol/streams/stream-mux.ts';
import { MIB, silentLogger } from '../../../../src/util/index.ts';

it('after much output, only the first one of several writes in quick succession is sent at once', () => {
  const folder = mkdtempSync(join(tmpdir(), 'mw-log-'));
  vi.useFakeTimers();
  onTestFinished(() => {
    vi.useRealTimers();
    rmSync(folder, { recursive: true });
  });
  const frames: string[] = [];
  const mux = new StreamMux(
    (_, payload) => frames.push(new TextDecoder().decode(payload ?? undefined)),
    'first',
  );
  const log = new OutputLog(folder, 64 * MIB, () => false, silentLogger);
  const order = {
    stream: 'stdout',
    stream_id: 1,
    offset: 0,
    follow: true,
    holds: true,
    window_bytes: 8 * MIB,
  } as const;
  new LogReader(log, mux, order, { onEnd: () => undefined }).start();
  // These 5 MiB are more than the 4 MiB after which output is sent in batches.
  for (let pieces = 0; pieces < 80; pieces++) log.append('stdout', Buffer.alloc(MIB / 16));
  vi.advanceTimersByTime(1000);
  frames.length = 0;
  for (const key of 'abc') log.append('stdout', Buffer.from(key));
  expect(frames).toEqual(['a']);
  vi.advanceTimersByTime(1000);
  expect(frames).toEqual(['a', 'bc']);
  log.end('{}');
});
