/**
 * Like an unref'd `setInterval`, aligned to multiples of `ms` so that timers share wake-ups.
 * Returns a canceller.
 */
export function every(ms: number, callback: () => void): () => void {
  const untilNextMs = (): number => {
    const leftMs = ms - (performance.now() % ms);
    // A timer may fire a little before the time that it was set for.
    return leftMs < ms / 4 ? leftMs + ms : leftMs;
  };
  const fire = (): void => {
    timer = setTimeout(fire, untilNextMs()).unref();
    callback();
  };
  let timer = setTimeout(fire, untilNextMs()).unref();
  return () => clearTimeout(timer);
}
