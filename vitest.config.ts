import { readdirSync, readFileSync, statSync } from 'node:fs';
import { relative } from 'node:path';
import { defineConfig } from 'vitest/config';
import { BaseSequencer, type ProjectConfig, type TestSpecification } from 'vitest/node';
import { IS_RUN_AS_MAC, noteSkipped, patternOf, remedyFor } from './test/fixtures/machine-needs.ts';

/** The seconds that the files of the built product's tests take. The others are short. */
const TIMES = JSON.parse(
  readFileSync(new URL('test/times.json', import.meta.url), 'utf8'),
) as Record<string, number>;
const secondsOf = ({ moduleId }: TestSpecification): number =>
  TIMES[relative('test', moduleId).replace(/\.test\.ts$/, '')] ?? 0;

/** What takes longest begins first, since it would run on alone. */
class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    return (await super.sort(files)).toSorted((a, b) => secondsOf(b) - secondsOf(a));
  }

  /** Deals the files out like cards, by time and size, so that all shares take about as long. */
  override async shard(files: TestSpecification[]): Promise<TestSpecification[]> {
    const { index, count } = this.ctx.config.shard ?? { index: 1, count: 1 };
    // Every machine must find the same order, so the durations that vitest remembers don't count.
    const bytesOf = ({ moduleId }: TestSpecification): number => statSync(moduleId).size;
    return files
      .toSorted(
        (a, b) =>
          secondsOf(b) - secondsOf(a) ||
          bytesOf(b) - bytesOf(a) ||
          (a.moduleId < b.moduleId ? -1 : 1),
      )
      .filter((_, at) => at % count === index - 1);
  }
}

const IS_SHORT_RUN = process.env['TEST_SHORT'] === '1';
/** The short run would skip every test of these files, so it does not load them. */
const LONG = IS_SHORT_RUN ? ['**/*.long.test.ts', '**/*.long.alone.test.ts'] : [];

const EACH_RUN = [
  'scripts/test-run/test-surroundings.mjs',
  ...(IS_RUN_AS_MAC ? ['test/fixtures/make-mac-of-run.ts'] : []),
];
const EACH_FILE = [
  ...(IS_RUN_AS_MAC ? ['test/fixtures/enter-mac-of-run.ts'] : []),
  'test/fixtures/worker-title.ts',
  'test/fixtures/seed-properties.ts',
];

/** Test files, by what all their tests need. Where the machine lacks that, they are left out, and scripts/test says so. */
const NEEDS = JSON.parse(
  readFileSync(new URL('test/needs.json', import.meta.url), 'utf8'),
) as Record<string, string[]>;
const TEST_FILES = readdirSync(new URL('test', import.meta.url), {
  recursive: true,
  encoding: 'utf8',
})
  .filter((file) => file.endsWith('.test.ts'))
  .map((file) => `test/${file}`);
const SKIPPED = Object.entries(NEEDS).flatMap(([need, globs]) => {
  const patterns = globs.map(patternOf);
  const listed = TEST_FILES.filter((file) => patterns.some((pattern) => pattern.test(file)));
  const files = IS_SHORT_RUN ? listed.filter((file) => file.startsWith('test/unit/')) : listed;
  const remedy = files.length === 0 ? null : remedyFor(need);
  if (remedy === null) return [];
  noteSkipped(
    need,
    remedy,
    files.map((file) => `${file} (whole)`),
  );
  return files;
});

/** Vite does not know `with { type: 'text' }`, by which the sources import the code of other programs. */
const shellFiles = {
  name: 'shell-files',
  load: (id: string) =>
    /\.(sh|zsh|fish|awk|py|program\.[cm]js)$/.test(id)
      ? `export default ${JSON.stringify(readFileSync(id, 'utf8'))}`
      : null,
};

const { version } = JSON.parse(readFileSync(new URL('package.json', import.meta.url), 'utf8')) as {
  version: string;
};

/** One project per suite, so that `vitest run --project unit` runs that suite alone. */
const suite = (name: string, timeoutMs: number, more: Partial<ProjectConfig>) => ({
  plugins: [shellFiles],
  define: { BUILD_VERSION: JSON.stringify(version) },
  test: {
    name,
    include: [`test/${name}/**/*.test.ts`],
    setupFiles: EACH_FILE,
    testTimeout: timeoutMs,
    hookTimeout: timeoutMs,
    // One second, as it is usual, is short on a busy machine.
    expect: { poll: { timeout: 60_000 } },
    ...more,
    exclude: [...SKIPPED, ...LONG, ...(more.exclude ?? [])],
  },
});

/** Files share a process and what it has imported: a third less processor time. */
const SHARED = { isolate: false, exclude: ['**/*.alone.test.ts'] };
/**
 * Tests that need a process of their own: they replace whole modules (`vi.mock`), measure its memory,
 * count its timers, or use its screen.
 */
const ALONE = { include: ['test/unit/**/*.alone.test.ts'] };
/** The product has processes of its own there, so these files can share one, too: that saves each 0.4 s. */
const BUILT = {
  isolate: false,
  globalSetup: ['test/fixtures/build-once.ts'],
  setupFiles: [...EACH_FILE, 'test/fixtures/check-after-each.ts'],
};

/** These bounds only end a test that hangs. They leave room for a slow machine that runs four files at once. */
const IN_PROCESS_MS_MAX = 240_000;
const BUILT_MS_MAX = 600_000;

export default defineConfig({
  test: {
    reporters: ['default'],
    globalSetup: EACH_RUN,
    sequence: { sequencer: LongestFirst, setupFiles: 'list' },
    projects: [
      suite('unit', IN_PROCESS_MS_MAX, SHARED),
      suite('alone', IN_PROCESS_MS_MAX, ALONE),
      suite('simulation', IN_PROCESS_MS_MAX, SHARED),
      suite('architecture', IN_PROCESS_MS_MAX, SHARED),
      suite('smoke', BUILT_MS_MAX, BUILT),
      suite('contract', BUILT_MS_MAX, BUILT),
      suite('mesh', BUILT_MS_MAX, BUILT),
      suite('netns', BUILT_MS_MAX, BUILT),
      suite('e2e', BUILT_MS_MAX, BUILT),
      // The real clients are large: `scripts/test --agents` installs them, and runs nothing else.
      ...(process.env['MESHWORK_CLAUDE'] === undefined
        ? []
        : [suite('agents', BUILT_MS_MAX, BUILT)]),
    ],
  },
});
