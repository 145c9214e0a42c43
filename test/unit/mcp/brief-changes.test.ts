import { describe, expect, it } from 'vitest';
import { bareEntry, batchDocument } from '../../../src/mcp/results/batch-report.ts';
import { RESULT_CHARS_MAX } from '../../../src/mcp/callers/clients.ts';
import { briefChanges } from '../../../src/mcp/results/brief-fields.ts';
import { INSTRUCTIONS } from '../../../src/mcp/sdk-server.ts';
import { formForModels } from '../../../src/mcp/results/short-forms.ts';
import { NONE_OMITTED } from '../../../src/protocol/sync/changes.ts';
import { jsonChars } from '../../../src/mcp/results/shown-text.ts';
import type { Changes } from '../../../src/client/types.ts';
import { documentOf, outcomeOf, TERMS } from './fixtures.ts';
import { sized, thorough } from '../../fixtures/soak.ts';

const NONE: Changes = { returned: [], deleted: [], conflicts: [], held_back: [], left_there: [] };
const many = (count: number, chars: number): string[] =>
  Array.from({ length: count }, (_, index) => `${index}/${'\u001B'.repeat(chars)}`);
const HUGE: Changes = {
  returned: many(200, 8000),
  deleted: many(200, 8000),
  conflicts: many(200, 8000),
  held_back: many(200, 8000),
  left_there: many(50, 8000).map((path) => ({ path, files: 1, bytes: 2 })),
  more: { returned: 1000, deleted: 0, conflicts: 0, held_back: 0, left_there: 0 },
};

describe('the products of a build', () => {
  const returned = ['a.c', ...many(100, 0)];
  const summary = { returned: ['a.c'], deleted: [], more: NONE_OMITTED, ignored: { 'out/': 100 } };
  const document = documentOf(outcomeOf({ changes: { ...NONE, returned, summary } }));

  it('a model gets the sources, and a count of the products for each folder', () => {
    expect(formForModels(document)['changes']).toEqual({
      returned: ['a.c'],
      ignored: { 'out/': 100 },
    });
  });

  it('a program still finds the products among the returned files', () => {
    expect(document['changes']).toMatchObject({
      returned: returned.slice(0, 25),
      more: { returned: 76 },
    });
  });
});

describe('changes for a model', () => {
  it('a model is told that products were deleted', () => {
    const counts = { ignored: {}, ignored_deleted: { 'node_modules/': 659 } };
    const summary = { returned: [], deleted: [], more: NONE_OMITTED, ...counts };
    const changes = { ...NONE, deleted: ['node_modules/a'], summary };
    expect(formForModels(documentOf(outcomeOf({ changes })))['changes']).toEqual({
      ignored_deleted: { 'node_modules/': 659 },
    });
  });

  it('changes for a model are as they are where they are short', () => {
    const changes = {
      ...NONE,
      returned: ['a.c'],
      left_there: [{ path: 'build/', files: 2, bytes: 3 }],
    };
    expect(briefChanges(changes)).toEqual(changes);
  });

  it('changes for a model count the entries that are not listed', () => {
    const brief = briefChanges(HUGE);
    // HUGE lists 200 returned files, and counts 1000 more.
    expect(brief.returned.length + (brief.more?.returned ?? 0)).toBe(1200);
    expect(brief.left_there.length + (brief.more?.left_there ?? 0)).toBe(50);
  });

  it('changes for a model are cut to short lists of short, escaped names', () => {
    const brief = briefChanges(HUGE);
    expect(brief.conflicts[0]).toMatch(/^0\/\\u001b/);
    expect(jsonChars(brief)).toBeLessThan(RESULT_CHARS_MAX * 0.7);
  });

  it.runIf(thorough)(
    'changes for a model leave room for output in the result of one command',
    () => {
      const document = documentOf(outcomeOf({ changes: HUGE }, { stdout: 'x'.repeat(60_000) }));
      expect(jsonChars(document)).toBeLessThanOrEqual(RESULT_CHARS_MAX);
      expect(String(document['stdout']).length).toBeGreaterThan(5000);
    },
  );

  it.runIf(thorough)('changes for a model never make the result of a batch too long', () => {
    const entries = Array.from({ length: sized(300, 40) }, (_, index) => ({
      index,
      command: 'make',
      outcome: outcomeOf(
        { changes: index % 10 === 0 ? HUGE : { ...NONE, returned: many(3, 5) } },
        { stdout: 'x'.repeat(2000) },
      ),
    }));
    const openFile = () => {
      throw new Error('a full disk');
    };
    expect(
      jsonChars(batchDocument(entries, { ...TERMS, wallMs: 1, openFile })),
    ).toBeLessThanOrEqual(RESULT_CHARS_MAX);
  });

  it('changes for a model stand in the compact form of a batch only where there are any', () => {
    const entry = {
      index: 0,
      command: 'make',
      outcome: outcomeOf({ changes: { ...NONE, conflicts: ['a'] } }),
    };
    expect(bareEntry(entry, 'compact')).toMatchObject({ changes: { conflicts: ['a'] } });
    expect(bareEntry({ ...entry, outcome: outcomeOf() }, 'compact')).not.toHaveProperty('changes');
  });

  it('changes for a model have a notice for what stayed there', () => {
    const changes = { ...NONE, left_there: [{ path: 'build/\n', files: 2, bytes: 2048 }] };
    expect(documentOf(outcomeOf({ changes }))['notices']).toEqual([
      'git-ignored files stayed on desk: build/\n (2 files, 2.0 KiB). To fetch them, use the argument outputs',
    ]);
  });

  it('the notice for what stayed there gives a count if it can name nothing', () => {
    const more = { returned: 0, deleted: 0, conflicts: 0, held_back: 0, left_there: 2 };
    expect(documentOf(outcomeOf({ changes: { ...NONE, more } }))['notices']).toEqual([
      'git-ignored files stayed on desk: 2 paths. To fetch them, use the argument outputs',
    ]);
  });

  it('changes for a model are announced in the instructions', () => {
    expect(INSTRUCTIONS).toContain(
      'files are sent, uncommitted edits included, and changes are copied back',
    );
  });

  it('the instructions are so short that no client cuts them', () => {
    expect(INSTRUCTIONS.length).toBeLessThanOrEqual(2048);
  });
});
