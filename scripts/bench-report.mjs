// How the benches show their figures: units and tables.
import { KIB, MIB } from './bench-stats.mjs';

export const ms = (value) => `${value.toFixed(value < 10 ? 2 : value < 100 ? 1 : 0)} ms`;
export const size = (bytes) => (bytes < MIB ? `${(bytes / KIB).toFixed(1)} KiB` : `${(bytes / MIB).toFixed(1)} MiB`);
export const perSecond = (count, takenMs) => `${((count / takenMs) * 1000).toFixed(0)} a second`;
/** The cells of a median and a 95th percentile. */
export const both = ({ p50, p95 }) => [ms(p50), ms(p95)];

/** @param rows each a list of texts; missing cells stay empty */
export function table(headers, rows) {
  const lineOf = (cells) => `| ${headers.map((_, at) => cells[at] ?? '').join(' | ')} |`;
  return [headers, headers.map(() => '---'), ...rows].map(lineOf);
}
