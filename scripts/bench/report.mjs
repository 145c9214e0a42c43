// Medians, units and Markdown tables.
export const MIB = 2 ** 20;

export const percentile = (values, share) =>
  values.toSorted((a, b) => a - b)[Math.floor(values.length * share)];
export const median = (values) => percentile(values, 0.5);
export const sum = (values) => values.reduce((all, value) => all + value, 0);
export const mean = (values) => sum(values) / values.length;
/** A size or a number of repeats in a trial. */
export const scaled = (whole, scale, least = 1) => Math.max(least, Math.round(whole * scale));

export const milliseconds = (ms) => `${ms.toFixed(ms < 100 ? 1 : 0)} ms`;
export const seconds = (ms) => `${(ms / 1000).toFixed(1)} s`;
export const duration = (ms) => (ms < 2000 ? milliseconds(ms) : seconds(ms));
export const verdict = (target, isMet) => `${target}: ${isMet ? 'met' : '**missed**'}`;

/** The cells that compare two times: ours, theirs, the ratio, and its target if it has one. */
export function comparison(ours, theirs, ratioMax) {
  const ratio = ours / theirs;
  const target = ratioMax === undefined ? '' : verdict(`≤ ${ratioMax} ×`, ratio <= ratioMax);
  return [duration(ours), duration(theirs), `${ratio.toFixed(2)} ×`, target];
}

/** @param hasHead false if the rows continue the table that was printed last */
export function table({ title, about, columns }, rows, hasHead) {
  const lineOf = (cells) => `| ${columns.map((_, at) => cells[at] ?? '').join(' | ')} |`;
  const head = [
    '',
    `## ${title}`,
    '',
    about,
    '',
    lineOf(columns),
    lineOf(columns.map(() => '---')),
  ];
  return [...(hasHead ? head : []), ...rows.map(lineOf)].join('\n');
}
