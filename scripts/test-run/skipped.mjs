// The list of what a run has skipped because the machine lacks something. It is a file with a line
// of JSON for each need, to which test/fixtures/machine-needs.ts adds.
import { appendFileSync, readFileSync } from 'node:fs';

export function noteSkipped(list, need, remedy, what) {
  appendFileSync(list, `${JSON.stringify({ need, remedy, files: [what] })}\n`);
}

export function printSkipped(list) {
  const filesByTitle = new Map();
  for (const line of readFileSync(list, 'utf8').split('\n').filter(Boolean)) {
    const { need, remedy, files } = JSON.parse(line);
    const title = `Skipped for lack of ${need}: ${remedy}.`;
    filesByTitle.set(title, new Set([...(filesByTitle.get(title) ?? []), ...files]));
  }
  for (const title of [...filesByTitle.keys()].toSorted())
    console.log(`\n${title}\n  ${[...filesByTitle.get(title)].toSorted().join(' ')}`);
}
