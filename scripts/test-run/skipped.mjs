// The list of what a run has skipped because the machine lacks something. It is a file with a line
// of JSON for each need, to which test/fixtures/machine-needs.ts adds.
import { appendFileSync, readFileSync } from 'node:fs';

export function noteSkipped(list, need, remedy, what) {
  appendFileSync(list, `${JSON.stringify({ need, remedy, files: [what] })}\n`);
}

const entriesOf = (list) =>
  readFileSync(list, 'utf8')
    .split('\n')
    .filter(Boolean)
    .map((line) => JSON.parse(line));

/** @returns {string[]} what a file of tests has asked for, and the machine lacks */
export function needsLackedBy(list, file) {
  const entries = entriesOf(list).filter(({ files }) => files.includes(file));
  return [...new Set(entries.map(({ need }) => need))];
}

export function printSkipped(list) {
  const filesByTitle = new Map();
  for (const { need, remedy, files } of entriesOf(list)) {
    const title = `Skipped for lack of ${need}: ${remedy}.`;
    filesByTitle.set(title, new Set([...(filesByTitle.get(title) ?? []), ...files]));
  }
  for (const title of [...filesByTitle.keys()].toSorted())
    console.log(`\n${title}\n  ${[...filesByTitle.get(title)].toSorted().join(' ')}`);
}
