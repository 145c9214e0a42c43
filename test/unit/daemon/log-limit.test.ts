import { describe, expect, it } from 'vitest';
import { silentLogger, type LogFields } from '../../../src/util/log.ts';
import {
  limitLog,
  LOG_KINDS_MAX,
  LOG_LINES_PER_WINDOW_MAX,
  LOG_WINDOW_MS,
} from '../../../src/daemon/daemon-log.ts';

function limited() {
  const lines: { readonly message: string; readonly fields: LogFields | undefined }[] = [];
  let now = 0;
  const sink = {
    ...silentLogger,
    warn: (message: string, fields?: LogFields) => void lines.push({ message, fields }),
  };
  const { log, flush } = limitLog(sink, () => now);
  return { lines, log, flush, pass: (ms: number) => (now += ms) };
}

describe('a limited log', () => {
  it('a limited log writes so many lines of a kind about a peer, and no more', () => {
    const { lines, log } = limited();
    for (let i = 0; i < 50; i++) log.warn('malformed', { peer: 'a' });
    expect(lines.length).toBe(LOG_LINES_PER_WINDOW_MAX);
  });

  it('a limited log tells once, in its next line, how many it has dropped', () => {
    const { lines, log, pass } = limited();
    for (let i = 0; i < 50; i++) log.warn('malformed', { peer: 'a' });
    pass(LOG_WINDOW_MS);
    log.warn('malformed', { peer: 'a', what: 'x' });
    expect(lines.at(-1)?.fields).toEqual({
      peer: 'a',
      what: 'x',
      suppressed: 50 - LOG_LINES_PER_WINDOW_MAX,
    });
    log.warn('malformed', { peer: 'a' });
    expect(lines.at(-1)?.fields).toEqual({ peer: 'a' });
  });

  it('a limited log counts the lines of each kind and each peer apart', () => {
    const { lines, log } = limited();
    for (let i = 0; i < 50; i++) log.warn('malformed', { peer: 'a' });
    log.warn('malformed', { peer: 'b' });
    log.warn('other', { peer: 'a' });
    log.warn('malformed');
    expect(lines.length).toBe(LOG_LINES_PER_WINDOW_MAX + 3);
  });

  it('a limited log tells at a flush how many lines it has dropped', () => {
    const { lines, log, flush } = limited();
    for (let i = 0; i < LOG_LINES_PER_WINDOW_MAX + 2; i++) log.warn('last', { peer: 'a' });
    flush();
    expect(lines.at(-1)).toEqual({ message: 'last', fields: { peer: 'a', suppressed: 2 } });
  });

  it('a limited log forgets the count of a kind when too many other kinds follow', () => {
    const { lines, log } = limited();
    for (let i = 0; i < LOG_LINES_PER_WINDOW_MAX; i++) log.warn('last', { peer: 'a' });
    for (let i = 0; i < LOG_KINDS_MAX; i++) log.warn(`kind ${i}`);
    const before = lines.length;
    log.warn('last', { peer: 'a' });
    expect(lines.length).toBe(before + 1);
  });
});
