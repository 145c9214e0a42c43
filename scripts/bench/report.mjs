// Medians, units and Markdown tables.
export const MIB = 2 ** 20;

export const percentile = (values, share) =>
  values.toSorted((a, b) => a - b)[Math.floor(values.length * share)];
export const median = (values) => percentile(values, 0.5);
export const sum = (values) => values.reduce((all, value) => all + value, 0);
export const mean = (values) => sum(values) / values.length;
/** A size or a number of repeats in a trial. */
export const scaled = (whole, scale, least = 1) => Math.max(least, Math.round(whole * scale));
export const everyNth = (items, nth) => items.filter((_, at) => at % Math.round(nth) === 0);

export const milliseconds = (ms) => `${ms.toFixed(ms < 100 ? 1 : 0)} ms`;
export const seconds = (ms) => `${(ms / 1000).toFixed(1)} s`;
export const duration = (ms) => (ms < 2000 ? milliseconds(ms) : seconds(ms));
export const verdict = (target, isMet) => `${target}: ${isMet ? 'met' : '**missed**'}`;

/** A cell with a measured value. `--beside` compares these between the builds. */
export const figure = (value, text) => ({ value, toString: () => text });
export const mebibytes = (mib) => figure(mib, `${mib.toFixed(0)} MiB`);

const PERCENT = new Intl.NumberFormat('en', { style: 'percent', signDisplay: 'exceptZero' });

/**
 * Adds the other build's figure to each figure, and the change from that to this one. The other
 * build's row follows if one of the two has no figure.
 */
export function rowsBeside(rows, otherRows) {
  const isFigure = (cell) => cell?.value !== undefined;
  const cellBeside = (cell, other) =>
    isFigure(cell) && isFigure(other)
      ? `${cell} (${other}; ${PERCENT.format(cell.value / other.value - 1)})`
      : cell;
  return rows.flatMap((row, at) => {
    const other = otherRows[at];
    if (!row.some(isFigure) || !other.some(isFigure))
      return [row, other.with(0, `the other build: ${other[0]}`)];
    return [row.map((cell, column) => cellBeside(cell, other[column]))];
  });
}

/** The cells that compare two times: ours, theirs, the ratio, and its target if it has one. */
export function comparison(ours, theirs, ratioMax) {
  const ratio = ours / theirs;
  const target = ratioMax === undefined ? '' : verdict(`≤ ${ratioMax} ×`, ratio <= ratioMax);
  const times = [ours, theirs].map((ms) => figure(ms, duration(ms)));
  return [...times, `${ratio.toFixed(2)} ×`, target];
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
