// The two ends of a measured stream. All but `serve` print their result as JSON.
//
//     node probe.mjs serve HOST                  echoes a dot, and answers a number with so many bytes
//     node probe.mjs ping HOST PORT              milliseconds there and back
//     node probe.mjs download HOST PORT BYTES    { bytes, mbits } of the server's answer
//     node probe.mjs write BYTES | node probe.mjs read        the same for stdout
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { connect, createServer, Socket } from 'node:net';
import { median, MIB } from './report.mjs';

const PINGS = 9;
/**
 * TCP finds the rate of a link in this time, and V8 compiles the code that carries the bytes. It is
 * not counted.
 */
const RAMP_MS = 1000;

/** The bytes are random, so that compression does not help. */
async function write(stream, count) {
  const block = randomBytes(MIB);
  for (let left = count; left > 0; left -= MIB) {
    if (!stream.write(block.subarray(0, left))) await once(stream, 'drain');
  }
}

/**
 * Reads into one buffer, so that the reader takes little of the core that it shares with a node.
 */
async function read(open) {
  let bytes = 0;
  let firstMs = null;
  let lastMs = 0;
  let from = null;
  const callback = (count) => {
    lastMs = performance.now();
    firstMs ??= lastMs;
    bytes += count;
    if (from === null && lastMs - firstMs >= RAMP_MS) from = { bytes, ms: lastMs };
  };
  await once(open({ buffer: Buffer.alloc(MIB), callback }).resume(), 'end');
  return { bytes, mbits: (bytes - from?.bytes) / (lastMs - from?.ms) / 125 };
}

const COMMANDS = {
  serve(host) {
    const server = createServer({ noDelay: true }, (socket) =>
      socket.on('data', (asked) => {
        if (String(asked) === '.') socket.write(asked);
        else void write(socket, Number(asked)).then(() => socket.end());
      }),
    );
    server.listen(0, host, () => console.log(`port ${server.address().port}`));
  },
  async ping(host, port) {
    const socket = connect({ host, port, noDelay: true });
    const times = [];
    while (times.length < PINGS) {
      const began = performance.now();
      socket.write('.');
      await once(socket, 'data');
      times.push(performance.now() - began);
    }
    socket.end();
    return median(times);
  },
  download: (host, port, bytes) =>
    read((onread) => {
      const socket = connect({ host, port, onread });
      socket.write(bytes);
      return socket;
    }),
  write: (bytes) => write(process.stdout, Number(bytes)),
  read: () => read((onread) => new Socket({ fd: 0, writable: false, onread })),
};

const [command, ...args] = process.argv.slice(2);
const result = await COMMANDS[command](...args);
if (result !== undefined) console.log(JSON.stringify(result));
