import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import {
  effectsOf,
  firstReason,
  KINDS_OF_REASONS,
  type ReasonToStay,
} from '../../../../src/commands/rules/reasons-to-stay.ts';

const REFERENCE = new URL('../../../../docs/reference/placement.md', import.meta.url);
const REASONS = Object.keys(KINDS_OF_REASONS).map((kind) => ({ kind, text: '' }) as ReasonToStay);

function rowOf(reason: ReasonToStay) {
  const { code, bindsNamed, warning } = effectsOf(reason);
  const ifRun = warning === undefined ? 'offloaded' : 'offloaded, with a warning';
  return { kind: reason.kind, code: `\`${code}\``, onNamedNode: bindsNamed ? 'refused' : ifRun };
}

test('the reference has the reasons to stay in their order, each with its code and its effect on a named node', () => {
  const sections = readFileSync(REFERENCE, 'utf8').split(/^#+ /m);
  const section =
    sections.find((text) => text.startsWith('Why does my command run locally?')) ?? '';
  const [_head, ...rows] = [...section.matchAll(/^\| (.*?) \| .* \| (.*?) \| (.*?) \|$/gm)];

  const shown = rows.map(([, kind, code, onNamedNode]) => ({ kind, code, onNamedNode }));

  expect(shown).toEqual(REASONS.map(rowOf));
});

test('the first reason of the list counts, whichever was found first', () => {
  const secret = { kind: 'secret file', text: '.env' } as const;
  const lock = { kind: 'file lock', text: 'flock' } as const;

  expect(firstReason([null, secret, lock])).toBe(lock);
});

test('no other reason hides one that binds a named node', () => {
  const others = REASONS.filter((reason) => !effectsOf(reason).bindsNamed);

  for (const binding of REASONS.filter((reason) => effectsOf(reason).bindsNamed))
    expect(firstReason([...others, binding])).toBe(binding);
});
