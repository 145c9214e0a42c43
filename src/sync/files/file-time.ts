// Converts between the microseconds of file lists and the times on a disk. A placed file must be
// read back with the time that it was given. It must not be newer than its original, or ninja
// builds it again.
//
// `node:fs` takes a time only as seconds in a double, which can't hold most microseconds exactly.
// It keeps the nanoseconds, so it is given the last time before the microsecond that a double holds.

const US_PER_SECOND = 1_000_000;
const NS_PER_SECOND = 1_000_000_000;
/** Until the year 2106, a double of seconds holds each of these steps, which are 0.48 µs apart. */
const STEPS_PER_SECOND = 2 ** 21;

/** The argument with which `utimes` gives a file this time. */
export function secondsToSet(timeUs: number): number {
  const wholeSeconds = (timeUs - (timeUs % US_PER_SECOND)) / US_PER_SECOND;
  return wholeSeconds + fractionToSet(timeUs);
}

/** Rounds a time on the disk down, unless it is the one that stands for the next microsecond. */
export function microsecondOf(timeNs: bigint): number {
  const timeUs = Number(timeNs / 1000n);
  const nsInSecond = Number(timeNs % BigInt(NS_PER_SECOND));
  const standsForNext = nsInSecond === Math.floor(fractionToSet(timeUs + 1) * NS_PER_SECOND);
  return standsForNext ? timeUs + 1 : timeUs;
}

function fractionToSet(timeUs: number): number {
  const steps = Math.floor(((timeUs % US_PER_SECOND) * STEPS_PER_SECOND) / US_PER_SECOND);
  return steps / STEPS_PER_SECOND;
}
