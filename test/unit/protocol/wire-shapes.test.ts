// Holds every message against its record, so that no change of a schema goes unnoticed.
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { PROTOCOL } from '../../../src/protocol/version.ts';
import { frozenShapes, type Shapes, shapesOfProtocol } from './shapes.ts';

const pathOf = (name: string): string => fileURLToPath(new URL(name, import.meta.url));
const linesOf = (shapes: Shapes): string[] => [...shapes].map((one) => one.join(': ')).toSorted();

test('the messages are those of this protocol', async () => {
  const text = [`Protocol ${PROTOCOL}`, ...linesOf(shapesOfProtocol()), ''].join('\n');
  await expect(text).toMatchFileSnapshot(
    pathOf('protocol-shapes.txt'),
    `If a release has protocol ${PROTOCOL}, raise PROTOCOL in src/protocol/version.ts. Then run: npx vitest run wire-shapes --update`,
  );
});

const recordedLines = readFileSync(pathOf('frozen-shapes.txt'), 'utf8').trimEnd().split('\n');
const frozen = frozenShapes();
const STAYS = 'Every release reads and sends these. Add an optional field instead.';

test('no frozen message changes or loses a field', () => {
  const present = new Set(linesOf(frozen));
  expect(
    recordedLines.filter((line) => !present.has(line)),
    STAYS,
  ).toEqual([]);
});

test('a frozen message gains only optional fields', () => {
  const recorded = new Set(recordedLines.map((line) => line.split(': ')[0]));
  const parentOf = (place: string): string => place.replace(/[ .=([][^ .=([]*$/, '');
  const gained = [...frozen].filter(
    ([place]) => !recorded.has(place) && recorded.has(parentOf(place)),
  );
  expect(
    gained.filter(([, shape]) => !shape.startsWith('optional')),
    STAYS,
  ).toEqual([]);
});
