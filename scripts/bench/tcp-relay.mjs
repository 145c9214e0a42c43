// Leads connections to a port on loopback with a delay and a rate: node tcp-relay.mjs PORT DELAY_MS
// MBITS
import { connect, createServer } from 'node:net';

/** A sender is paused while its bytes would wait longer than this for the wire. */
const QUEUE_MS = 20;

const [port, delayMs, mbits] = process.argv.slice(2).map(Number);

/** @param wire when this direction is free again, for all connections */
function forward(from, to, wire) {
  const queue = [];
  const deliver = () => {
    while (queue.length > 0 && queue[0].dueMs <= performance.now()) {
      const { bytes } = queue.shift();
      if (bytes === null) to.end();
      else to.write(bytes);
    }
    if (queue.length > 0) setTimeout(deliver, queue[0].dueMs - performance.now());
    regulate();
  };
  const regulate = () => {
    const isFull =
      to.writableNeedDrain || (queue.length > 0 && wire.freeMs > performance.now() + QUEUE_MS);
    if (isFull) from.pause();
    else from.resume();
  };
  const send = (bytes) => {
    wire.freeMs = Math.max(wire.freeMs, performance.now()) + (bytes?.length ?? 0) / (mbits * 125);
    if (queue.push({ bytes, dueMs: wire.freeMs + delayMs }) === 1) setTimeout(deliver, delayMs);
    regulate();
  };
  from.on('data', send).on('end', () => send(null));
  from.on('error', () => to.destroy());
  to.on('drain', regulate);
}

const forth = { freeMs: 0 };
const back = { freeMs: 0 };
const options = { noDelay: true, allowHalfOpen: true };
const server = createServer(options, (near) => {
  const far = connect({ port, host: '127.0.0.1', ...options });
  forward(near, far, forth);
  forward(far, near, back);
});
server.listen(0, '127.0.0.1', () => console.log(`port ${server.address().port}`));
