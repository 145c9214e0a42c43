import type * as Net from 'node:net';
import type { Readable, Writable } from 'node:stream';

// Every command loads this file, so it imports nothing. Most commands never need the modules for
// streams.
const fs = process.getBuiltinModule('node:fs');
const net = () => process.getBuiltinModule('node:net');
const streams = () => process.getBuiltinModule('node:stream');

const STDIN_FD = 0;
const STDERR_FD = 2;
const READ_BYTES_MAX = 65_536;
/** How long a write waits if a descriptor that somebody else has made non-blocking is full. */
const FULL_PAUSE_MS = 2;
/** The exit codes of a process that ends itself because of a signal. */
const SIGNALS_BY_CODE: Readonly<Record<number, NodeJS.Signals>> = { 129: 'SIGHUP', 130: 'SIGINT' };
/**
 * The bits of a descriptor's flags that say whether it is for reading, for writing, or for both.
 */
const ACCESS_MODE = 0o3;

/**
 * Replaces `process.stdin`, `stdout` and `stderr` where they are pipes or sockets. Node.js would
 * make these non-blocking, and that flag is shared with all processes that have the same end: their
 * writes then fail with EAGAIN. Files need nothing, and Node.js opens a terminal anew by itself.
 * @param mayWait whether this process may block while its stderr is full; a daemon must not
 */
export function keepFlagsOfSharedStreams(mayWait: boolean): void {
  for (const [fd, name] of (['stdin', 'stdout', 'stderr'] as const).entries()) {
    const originalProperty = Object.getOwnPropertyDescriptor(process, name);
    const openOriginal = () => originalProperty?.get?.call(process) as Readable | Writable;
    const open = (): Readable | Writable => {
      const stream = isPipeOrSocket(fd) ? sharedStreamOf(fd, mayWait) : openOriginal();
      // Without a listener, a write error would end the process. The caller of `write` still gets
      // the error.
      if (fd !== STDIN_FD) stream.on('error', () => undefined);
      return stream;
    };

    let opened: Readable | Writable | undefined;
    Object.defineProperty(process, name, { ...originalProperty, get: () => (opened ??= open()) });
  }
}

export function isPipeOrSocket(fd: number): boolean {
  const stats = fs.fstatSync(fd);
  return stats.isFIFO() || stats.isSocket();
}

function sharedStreamOf(fd: number, mayWait: boolean): Readable | Writable {
  const isTextSync = mayWait && fd === STDERR_FD;
  const stream = fd === STDIN_FD ? inputOf(fd) : outputOf(fd, isTextSync);
  return Object.assign(stream, { fd });
}

/**
 * Whether a descriptor is /dev/null, which Node.js also puts in place of a closed stdin, stdout or
 * stderr. Opening a stream would take 2 ms.
 */
export function isNullDevice(fd: number): boolean {
  const stats = orNull(() => fs.fstatSync(fd));
  if (stats === null) return true;
  return stats.isCharacterDevice() && stats.rdev === orNull(() => fs.statSync('/dev/null'))?.rdev;
}

/**
 * Opens a pipe again, to get a descriptor with flags of its own. Returns null for sockets, named
 * pipes, another user's pipes, and without /proc. Also returns null if `fd` is the wrong end for
 * `access`, which /proc would not refuse.
 */
function openAgain(fd: number, access: number): number | null {
  if ((flagsOf(fd) & ACCESS_MODE) !== access) return null;
  const path = `/proc/self/fd/${fd}`;
  return orNull(() =>
    fs.readlinkSync(path).startsWith('pipe:')
      ? fs.openSync(path, access | fs.constants.O_NONBLOCK)
      : null,
  );
}

/**
 * The flags of open(2). Where the system does not tell them, the descriptor counts as blocking and
 * open both ways.
 */
function flagsOf(fd: number): number {
  const info = orNull(() => fs.readFileSync(`/proc/self/fdinfo/${fd}`, 'latin1')) ?? '';
  const octal = /^flags:\s*(\d+)/m.exec(info)?.[1];
  return octal === undefined ? fs.constants.O_RDWR : Number.parseInt(octal, 8);
}

function orNull<T>(ask: () => T): T | null {
  try {
    return ask();
  } catch (error) {
    if (!(error instanceof Error && 'code' in error)) throw error;
    return null;
  }
}

/**
 * A stdin that can't be read as a stream is empty: a pipe's writing end, as after `0>&1`, or a
 * socket of datagrams.
 */
function inputOf(fd: number): Readable {
  try {
    if ((flagsOf(fd) & ACCESS_MODE) !== fs.constants.O_WRONLY) return readWhenReady(fd);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ERR_INVALID_FD_TYPE') throw error;
  }
  return streams().Readable.from([]);
}

/**
 * Reads once each time that the descriptor is readable, so that even a blocking descriptor never
 * makes a read wait. A thread that waited in a read would keep the process from ending.
 */
function readWhenReady(fd: number): Readable {
  let isWanted = false;
  const socket = socketThatReadsOnce(fd, (bytes) => {
    isWanted = false;
    input.push(bytes);
  });

  const hasReader = (): boolean => !input.isPaused() || input.listenerCount('readable') > 0;
  // Within the callback of a read, Node.js would read again without asking whether there is more.
  const resumeSoon = (): void =>
    void setImmediate(() => {
      if (isWanted && hasReader()) socket.resume();
    });
  const input = new (streams().Readable)({
    read: () => {
      isWanted = true;
      resumeSoon();
    },
    destroy: (error, done) => {
      socket.destroy();
      done(error);
    },
  });
  socket.on('end', () => input.push(null)).on('error', (error) => input.destroy(error));
  // A paused stdin does not keep the process alive.
  return input.on('pause', () => socket.pause()).on('resume', resumeSoon);
}

/** A socket that pauses after each read, and leaves the flags of `fd` as they are. */
function socketThatReadsOnce(fd: number, onBytes: (bytes: Buffer) => void): Net.Socket {
  const ownFd = openAgain(fd, fs.constants.O_RDONLY);
  const mustStayBlocking = ownFd === null && (flagsOf(fd) & fs.constants.O_NONBLOCK) === 0;

  const buffer = Buffer.allocUnsafe(READ_BYTES_MAX);
  const callback = (count: number): boolean => {
    onBytes(Buffer.from(buffer.subarray(0, count)));
    return false;
  };
  const options = {
    fd: ownFd ?? fd,
    readable: true,
    writable: false,
    manualStart: true,
    onread: { buffer, callback },
  };
  const socket = new (net().Socket)(options) as Net.Socket & {
    _handle: { setBlocking(blocks: boolean): void };
  };

  // Node.js makes every descriptor that it watches non-blocking, so that flag is cleared again at
  // once.
  if (mustStayBlocking) socket['_handle'].setBlocking(true);
  return socket;
}

/**
 * Makes the stream for stdout or stderr. If the descriptor can't be opened again, a thread does the
 * writing, so that a slow reader does not keep signals from being handled.
 * @param isTextSync whether strings, which are this program's own messages, are written before the
 *   call returns. That keeps them in order with the messages that go straight to the descriptor
 */
function outputOf(fd: number, isTextSync: boolean): Writable {
  const ownFd = openAgain(fd, fs.constants.O_WRONLY);
  const stream =
    ownFd === null
      ? writtenByThread(fd, isTextSync)
      : new (net().Socket)({ fd: ownFd, readable: false });
  // As with the stdout of Node.js, a failed write does not close the stream: each later write fails
  // by itself.
  const lasting = stream as Writable & { _undestroy(): void };
  lasting['_destroy'] = (error, done) => {
    done(error);
    lasting['_undestroy']();
  };
  return stream;
}

function writtenByThread(fd: number, isTextSync: boolean): Writable {
  const writeRest = (bytes: Uint8Array, done: (error?: Error | null) => void): void => {
    if (bytes.byteLength === 0) return done();
    fs.write(fd, bytes, (error, count) => {
      if (error === null) writeRest(bytes.subarray(count), done);
      else if (error.code === 'EAGAIN') setTimeout(writeRest, FULL_PAUSE_MS, bytes, done);
      else done(error);
    });
  };
  const stream = new (streams().Writable)({
    decodeStrings: false,
    write: (chunk: string | Uint8Array, encoding, done) => {
      if (typeof chunk !== 'string') return writeRest(chunk, done);
      const bytes = Buffer.from(chunk, encoding);
      // If this write fails, the next one does, too, and reports it.
      const writtenCount = isTextSync ? orNull(() => fs.writeSync(fd, bytes)) : null;
      writeRest(bytes.subarray(writtenCount ?? 0), done);
    },
  });
  // At its exit Node.js would wait for the thread that writes to a stalled reader, so the process
  // ends by a signal.
  process.once('exit', (code) => {
    if (stream.writableLength === 0) return;
    const signal = SIGNALS_BY_CODE[code] ?? 'SIGTERM';
    process.removeAllListeners(signal);
    process.kill(process.pid, signal);
  });
  return stream;
}
