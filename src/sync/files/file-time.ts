// Converts between the microseconds of file lists and the times on a disk. A placed file must be
// read back with the time that it was given. It must not be newer than its original, or ninja
// builds it again.
//
// `node:fs` takes a time only as seconds in a double, which can't hold most microseconds exactly.
// Older versions round that down to a microsecond. Newer ones keep its nanoseconds, so they are
// given the last time before the microsecond that a double holds.

const US_PER_SECOND = 1_000_000;
const NS_PER_SECOND = 1_000_000_000;
/** Until the year 2106, a double of seconds holds each of these steps, which are 0.48 µs apart. */
const STEPS_PER_SECOND = 2 ** 21;

const [libuvMajor = 0, libuvMinor = 0] = process.versions.uv.split('.').map(Number);
/** This holds from libuv 1.52 on, which Node.js 24.16 has. */
export const setsNanoseconds = libuvMajor > 1 || libuvMinor >= 52;

/** The argument with which `utimes` gives a file this time. */
export function secondsToSet(timeUs: number): number {
  // Half a microsecond more keeps a rounding error from dropping the time into the one before.
  if (!setsNanoseconds) return (timeUs + 0.5) / US_PER_SECOND;

  const wholeSeconds = (timeUs - (timeUs % US_PER_SECOND)) / US_PER_SECOND;
  return wholeSeconds + fractionToSet(timeUs);
}

/** Rounds a time on the disk down, unless it is the one that stands for the next microsecond. */
export function microsecondOf(timeNs: bigint): number {
  const timeUs = Number(timeNs / 1000n);
  if (!setsNanoseconds) return timeUs;

  const nsInSecond = Number(timeNs % BigInt(NS_PER_SECOND));
  const standsForNext = nsInSecond === Math.floor(fractionToSet(timeUs + 1) * NS_PER_SECOND);
  return standsForNext ? timeUs + 1 : timeUs;
}

function fractionToSet(timeUs: number): number {
  const steps = Math.floor(((timeUs % US_PER_SECOND) * STEPS_PER_SECOND) / US_PER_SECOND);
  return steps / STEPS_PER_SECOND;
}
