// Prints the name of this processor and the speed of one of its cores, as JSON.
//
// The work is what compilers and tests spend their time on: following references, and branches
// that can't be predicted. Each step waits for the one before, so a busy second thread of the same
// core costs it little. Every version of V8 compiles integers and typed arrays about alike.
//
// Only the fastest of many short slices counts. That one ran as compiled code, without an
// interruption, and on the fastest kind of core that this process got.
const { cpus } = require('node:os');

const CPU_MICROSECONDS = 200_000;
/** The table takes 128 KiB, so the speed of the caches counts too. */
const PLACE_BITS = 15;
const ENTRIES = 2 ** PLACE_BITS;
const REFERENCES_PER_SLICE = 2000;
const SEARCHES_PER_SLICE = 50;
/** An ordinary core takes this long for a slice, and has the speed ORDINARY_SPEED. */
const ORDINARY_SLICE_MS = 0.02;
const ORDINARY_SPEED = 1000;

const table = Int32Array.from({ length: ENTRIES }, (_, at) => at);

/** Scatters numbers over the table's places, by Knuth's multiplicative hash. */
const hashOf = (value) => Math.imul(value, 0x9e_37_79_b1) >>> (32 - PLACE_BITS);

function followReferences(start) {
  let at = start;
  for (let step = 0; step < REFERENCES_PER_SLICE; step += 1) at = hashOf(table[at] + step);
  return at;
}

function placeOf(value) {
  let low = 0;
  let high = ENTRIES - 1;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (table[middle] < value) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Each slice searches other values, or the processor would learn the branches by heart. */
function searchValues(start, slice) {
  let at = start;
  for (let step = 0; step < SEARCHES_PER_SLICE; step += 1) at = placeOf(hashOf(at + slice + step));
  return at;
}

const before = process.cpuUsage();
let fastestMs = Infinity;
let place = 0;
for (let slice = 0; process.cpuUsage(before).user < CPU_MICROSECONDS; slice += 1) {
  // On some systems, the clock of CPU time is too coarse for one slice.
  const startMs = performance.now();
  place = searchValues(followReferences(place), slice);
  fastestMs = Math.min(fastestMs, performance.now() - startMs);
}

const processor = `${process.arch} ${cpus()[0]?.model ?? 'unknown'}`;
const speed = Math.ceil((ORDINARY_SPEED * ORDINARY_SLICE_MS) / fastestMs);
console.log(JSON.stringify({ processor, speed }));
