import { expect, it } from 'vitest';
import { classify } from '../../../src/commands/rules/classify.ts';
import { defaultClassLists } from '../../../src/commands/rules/classes/class-lists.ts';
import { isSlotless } from '../../../src/commands/rules/lasting-jobs.ts';
import { hasPrivatePorts } from '../../../src/ports/rules/private-ports.ts';
import type { JobSpec } from '../../../src/protocol/jobs/job-spec.ts';

const SCRIPTS: Readonly<Record<string, string>> = {
  api: 'tsc && node dist/server.js',
  dev: 'vite',
  test: 'node serve-and-fetch.js',
  'test:watch': 'jest --watch',
  verify: 'npm run build && vitest run',
};

// A job is a twin of the job that asks about its port if both have the same command and folder.
it.each([
  { line: 'npm test', isPrivate: true },
  { line: 'make check', isPrivate: true },
  { line: 'cargo test', isPrivate: true },
  { line: 'npm run verify', isPrivate: true },
  { line: 'vitest --watch', isPrivate: true },
  { line: 'npm run test:watch', isPrivate: true },
  { line: 'npm run dev & playwright test', isPrivate: true },
  { line: './try-it', isTwin: true, isPrivate: true },
  { line: './try-it', isInBatch: true, isPrivate: true },
  { line: './server', isPrivate: false },
  { line: 'cargo run', isPrivate: false },
  { line: 'make db', isPrivate: false },
  { line: 'npm run api', isPrivate: false },
  { line: 'npm run dev', isPrivate: false },
  { line: 'npm run dev', isTwin: true, isPrivate: false },
  { line: 'npm run dev', isInBatch: true, isPrivate: false },
  { line: 'vitest run && vite', isPrivate: false },
  { line: 'bash', hasTerminal: true, isTwin: true, isPrivate: false },
])('the ports of a job are its own affair, or else servers for other jobs: %j', (row) => {
  const { line, isPrivate, isTwin = false, isInBatch = false, hasTerminal = false } = row;
  const command = { kind: 'line', line } as const;
  const scripts = (name: string) => SCRIPTS[name] ?? null;
  const classified = classify(command, { lists: defaultClassLists, scripts });
  const spec = {
    command,
    terminal: hasTerminal ? {} : null,
    batch: isInBatch ? 'batch' : undefined,
    requires: { cpus: null, memory_bytes: null },
  } as JobSpec;

  const holder = { classified, isSlotless: isSlotless(spec, classified), isInBatch, isTwin };
  expect(hasPrivatePorts(holder)).toBe(isPrivate);
});
