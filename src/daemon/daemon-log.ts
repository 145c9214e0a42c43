import pino from 'pino';
import { type LogFields, type Logger, RecentMap } from '../util/index.ts';
import { RotatingFile } from '../platform/storage/rotating-file.ts';

type Level = keyof Logger;

function ignoreFailure(): void {}

function loggerOf(write: (level: Level, message: string, fields?: LogFields) => void): Logger {
  const at = (level: Level) => (message: string, fields?: LogFields) =>
    write(level, message, fields);
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
}

interface DaemonLogOptions {
  readonly path: string;
  readonly level: Level;
  /** Size at which daemon.log becomes daemon.log.1; at most twice as much is on the disk. */
  readonly bytesMax: number;
  readonly alsoStderr: boolean;
}

/**
 * Opens daemon.log, or throws. If it can't be written later (disk full), stderr says so, and the
 * daemon goes on.
 */
export function openDaemonLog(options: DaemonLogOptions): { readonly log: Logger; close(): void } {
  const file = new RotatingFile(options.path, { bytesMax: options.bytesMax, segmentsMax: 1 });
  // The stderr of a detached daemon is a file, too. Without a listener, a full disk would end the
  // daemon.
  process.stderr.on('error', ignoreFailure);
  let hasLastWriteFailed = false;
  let isClosed = false;
  const write = (line: string): void => {
    if (isClosed) return;
    try {
      file.append(Buffer.from(line));
      hasLastWriteFailed = false;
    } catch (error) {
      if (!hasLastWriteFailed)
        process.stderr.write(`meshwork: ${options.path} can't be written: ${String(error)}\n`);
      hasLastWriteFailed = true;
    }
    if (options.alsoStderr) process.stderr.write(line);
  };
  const logger = pino(
    { level: options.level, base: null, timestamp: pino.stdTimeFunctions.isoTime },
    { write },
  );
  const unlimited = loggerOf((level, message, fields = {}) => logger[level](fields, message));
  const { log, flush } = limitLog(unlimited, () => performance.now());
  return {
    log,
    close: () => {
      flush();
      isClosed = true;
      process.stderr.off('error', ignoreFailure);
      file.close();
    },
  };
}

/**
 * The most lines with one message and peer per LOG_WINDOW_MS. More are dropped, and the next line
 * has their count.
 */
export const LOG_LINES_PER_WINDOW_MAX = 10;
export const LOG_WINDOW_MS = 10_000;
export const LOG_KINDS_MAX = 1024;

interface Kind {
  readonly level: Level;
  sinceMs: number;
  lines: number;
  suppressed: number;
}

/**
 * Drops and counts lines of a kind that come too often, so that no peer can make this node's log
 * fill the disk.
 */
export function limitLog(
  log: Logger,
  nowMs: () => number,
): { readonly log: Logger; flush(): void } {
  const kinds = new RecentMap<string, Kind>(LOG_KINDS_MAX);

  const limited = loggerOf((level, message, fields) => {
    const key = `${message}\n${fields?.['peer'] ?? ''}`;
    const kind = kinds.getOrCreate(key, () => ({
      level,
      sinceMs: nowMs(),
      lines: 0,
      suppressed: 0,
    }));
    if (nowMs() - kind.sinceMs >= LOG_WINDOW_MS) {
      kind.sinceMs = nowMs();
      kind.lines = 0;
    }
    if (kind.lines >= LOG_LINES_PER_WINDOW_MAX) return void (kind.suppressed += 1);
    kind.lines += 1;
    const { suppressed } = kind;
    kind.suppressed = 0;
    log[level](message, suppressed === 0 ? fields : { ...fields, suppressed });
  });
  const flush = (): void => {
    for (const [key, { level, suppressed }] of kinds) {
      const [message = '', peer = ''] = key.split('\n');
      if (suppressed > 0) log[level](message, { ...(peer === '' ? {} : { peer }), suppressed });
    }
    kinds.clear();
  };
  return { log: limited, flush };
}
