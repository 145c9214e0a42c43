import { describe, expect, it } from 'vitest';
import { classify } from '../../../../src/commands/rules/classify.ts';
import { defaultClassLists } from '../../../../src/commands/rules/classes/class-lists.ts';
import { isLive } from '../../../../src/commands/rules/lasting-jobs.ts';
import type { Command, SyncSpec } from '../../../../src/protocol/jobs/job-spec.ts';

const SYNC: SyncSpec = {
  root: null,
  include: [],
  exclude: [],
  outputs: [],
  returns: true,
  clean: false,
};
const SCRIPTS: Readonly<Record<string, string>> = {
  dev: 'node server.js',
  ui: 'vite',
  test: 'jest --watchAll',
  changed: 'cross-env TZ=UTC jest --watch',
  once: 'react-scripts test --watchAll=false',
  build: 'vite build',
  'build:dev': 'vite build',
};

interface Circumstances {
  readonly hasTerminal?: boolean;
  readonly sync?: SyncSpec | null;
}

function live(line: string, { hasTerminal = false, sync = SYNC }: Circumstances = {}): boolean {
  const command: Command = { kind: 'line', line };
  const scripts = (name: string): string | null => SCRIPTS[name] ?? null;
  const classified = classify(command, {
    lists: defaultClassLists,
    isAttended: hasTerminal,
    scripts,
  });
  return isLive({ terminal: hasTerminal ? { columns: 80, rows: 24 } : null, sync }, classified);
}

describe('live jobs', () => {
  it.each([
    'vite',
    'npx vite --port 3000',
    'npm run dev',
    'npm run ui',
    'pnpm test:watch',
    'npm ci && next dev',
    'tsc --watch',
    'npm test',
    'npm run once -- --watchAll',
    'npm test -- --watch=false',
    'npm test --watchAll=false',
    'pnpm test -- --watchAll=false',
    'node --watch server.js --watch=false',
    'cargo watch -x test',
    'python manage.py runserver',
    'python3 -m http.server',
    'make serve',
    'just dev',
    'bash -i',
  ])('`%s` is a live job', (line) => expect(live(line)).toBe(true));

  it.each([
    'make',
    'vite build',
    'vite --version',
    'npm run build',
    'npm run build:dev',
    'npm test -- --watchAll=false',
    'npm test -- --no-watchAll',
    'pnpm test --watchAll=false',
    'npm run changed -- --watch=false',
    'npm run once',
    'npm ci',
    'git commit -a',
    'psql',
    'prisma migrate dev',
    'just deploy',
    'vitest',
    'bash',
  ])('`%s` is no live job', (line) => expect(live(line)).toBe(false));

  it.each(['bash', 'zsh -l', 'cd src && exec /bin/sh', 'bash -c "make; bash"', 'vitest'])(
    '`%s` is a live job at a terminal',
    (line) => expect(live(line, { hasTerminal: true })).toBe(true),
  );

  it.each([
    'bash build.sh',
    'sh -c make',
    'sh -c "$X"',
    'echo make | sh',
    'bash --version',
    'vitest run',
  ])('`%s` is no live job at a terminal', (line) =>
    expect(live(line, { hasTerminal: true })).toBe(false),
  );

  it('--live makes any job live', () => {
    expect(live('make', { sync: { ...SYNC, live: true } })).toBe(true);
  });

  it('a server whose files are not sent is no live job', () => {
    expect(live('vite', { sync: null })).toBe(false);
  });

  it('a server whose changes do not come back is no live job', () => {
    expect(live('vite', { sync: { ...SYNC, returns: false } })).toBe(false);
  });
});
