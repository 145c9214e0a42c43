import { err, ok, type Result } from './result.ts';

export const MS_PER_SECOND = 1000;
export const MINUTE_MS = 60_000;
export const HOUR_MS = 3600 * MS_PER_SECOND;
export const DAY_MS = 24 * HOUR_MS;
export const KIB = 1024;
export const MIB = 1024 * KIB;
export const GIB = 1024 * MIB;
export const PORT_MAX = 65_535;

const DURATION_UNITS: readonly (readonly [name: RegExp, ms: number])[] = [
  [/^(ms|milliseconds?)$/i, 1],
  [/^(s|secs?|seconds?)$/i, MS_PER_SECOND],
  [/^(m|mins?|minutes?)$/i, MINUTE_MS],
  [/^(h|hrs?|hours?)$/i, HOUR_MS],
  [/^(d|days?)$/i, DAY_MS],
];

const BARE_NUMBER = /^\d+(\.\d+)?$/;
const NUMBERS_WITH_UNITS = /^(\d+(\.\d+)?\s*[a-z]+\s*)+$/i;

/** The longest duration that a 32-bit timer can hold. */
export const DURATION_MS_MAX = 2 ** 31 - 1;

/**
 * Reads `90`, `250ms`, `1h30m` or `10 min` as milliseconds. A bare number is seconds, as in
 * timeout(1).
 */
export function parseDuration(text: string): Result<number, string> {
  const ms = durationMs(text);
  if (ms === null)
    return err(
      `"${text}" is not a duration: give a number with ms, s, m, h or d, such as 90s or 1h30m`,
    );
  if (ms > 0 && ms <= DURATION_MS_MAX) return ok(Math.ceil(ms));
  const fault =
    ms > 0
      ? `too long: give ${Math.floor(DURATION_MS_MAX / DAY_MS)}d at most`
      : 'too short: give more than 0';
  return err(`"${text}" is ${fault}, such as 1h30m`);
}

/**
 * Like `parseDuration`, but allows any length and zero.
 * @returns milliseconds, or null if it is no duration
 */
export function durationMs(text: string): number | null {
  const trimmed = text.trim();
  if (BARE_NUMBER.test(trimmed)) return Number(trimmed) * MS_PER_SECOND;
  if (!NUMBERS_WITH_UNITS.test(trimmed)) return null;
  let totalMs = 0;
  for (const [, count, unit = ''] of trimmed.matchAll(/([\d.]+)\s*([a-z]+)/gi))
    totalMs +=
      Number(count) * (DURATION_UNITS.find(([name]) => name.test(unit))?.[1] ?? Number.NaN);
  return Number.isNaN(totalMs) ? null : totalMs;
}

const SIZE_UNITS: Readonly<Record<string, number>> = {
  '': 1,
  b: 1,
  k: KIB,
  m: MIB,
  g: GIB,
  t: 1024 * GIB,
};

/**
 * Reads `512M`, `1.5GiB` or `1000` as bytes. Units are powers of 1024, as in docker run --memory.
 */
export function parseSize(text: string): Result<number, string> {
  const [, count, unit = ''] = /^(\d+(?:\.\d+)?)\s*([kmgt]?)(?:i?b)?$/i.exec(text.trim()) ?? [];
  const bytes = Number(count) * (SIZE_UNITS[unit.toLowerCase()] ?? Number.NaN);
  if (bytes >= 1 && bytes <= Number.MAX_SAFE_INTEGER) return ok(Math.floor(bytes));
  if (bytes > 0)
    return err(
      `"${text}" is too ${bytes < 1 ? 'small' : 'large'} a size: give one such as 512M or 2G`,
    );
  return err(`"${text}" is not a size: give a number with K, M, G or T, such as 512M or 2G`);
}

/** `850 ms`, `12.3 s`, `4 min 5 s`. */
export function formatDuration(ms: number): string {
  if (Math.round(ms) < MS_PER_SECOND) return `${Math.round(ms)} ms`;
  // 59.96 s would be shown as 60.0 s, so it counts as a minute.
  if (Math.round(ms / 100) < 600) return `${(ms / MS_PER_SECOND).toFixed(1)} s`;
  const seconds = Math.round(ms / MS_PER_SECOND);
  const hours = Math.floor(seconds / 3600);
  const minutes = Math.floor((seconds % 3600) / 60);
  const [largePart, smallCount, smallUnit] =
    hours > 0 ? [`${hours} h`, minutes, 'min'] : [`${minutes} min`, seconds % 60, 's'];
  return smallCount === 0 ? largePart : `${largePart} ${smallCount} ${smallUnit}`;
}

/** `512 B`, `1.5 MiB`. */
export function formatSize(bytes: number): string {
  if (bytes < KIB) return `${bytes} B`;
  for (const [unit, size] of Object.entries({ GiB: GIB, MiB: MIB, KiB: KIB })) {
    // What would be shown as 1024.0 of a unit counts as 1.0 of the next.
    if (Math.round((bytes / size) * KIB * 10) >= KIB * 10)
      return `${(bytes / size).toFixed(1)} ${unit}`;
  }
  return `${bytes} B`;
}

export function ordinal(count: number): string {
  const isTeen = count % 100 >= 11 && count % 100 <= 13;
  return `${count}${isTeen ? 'th' : (['th', 'st', 'nd', 'rd'][count % 10] ?? 'th')}`;
}
