/** Checks the table of routes in `test/routes`. `npm run routes` records it anew. */
import { mkdirSync, readdirSync, symlinkSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { rewriteLine } from '../../../src/agents/shell-call.ts';
import { withToolArgs } from '../../../src/mcp/results/shown-text.ts';
import { findExecutable } from '../../../src/platform/machine/path-scan.ts';
import type { ThreadSettings } from '../../../src/sync/thread/thread-messages.ts';
import { DESK_PLANS, RouteDesk } from '../../fixtures/route-desk.ts';
import { RouteProject } from '../../fixtures/route-projects.ts';
import { routesOfSituations } from '../../fixtures/route-sentences.ts';
import { folderOfRun } from '../../fixtures/run-folder.ts';

// A thread would need a build, so its operations run in this process.
vi.mock('../../../src/sync/thread/sync-thread.ts', async () => {
  const { OriginOperations } = await import('../../../src/sync/thread/origin-operations.ts');
  class SyncThread {
    readonly files;

    constructor(settings: ThreadSettings) {
      this.files = new OriginOperations(settings);
    }

    async stop(): Promise<void> {
      for (const { unload } of this.files.loaded()) unload();
    }
  }
  return { SyncThread };
});

const TABLES = resolve('test/routes');
const NAMES = readdirSync(TABLES)
  .filter((file) => file.endsWith('.txt'))
  .map((file) => basename(file, '.txt'));
const MACHINE = folderOfRun('routes-');
const LOGIN = { HOME: join(MACHINE, 'ada'), PATH: join(MACHINE, 'bin') };
const PLAIN_BASH = { isZsh: false, defines: () => false };

// Of this machine's programs, the desks see only git.
beforeAll(async () => {
  const git = await findExecutable('git', process.env['PATH'] ?? '');
  if (git === null) throw new Error('the table of routes needs git');
  for (const folder of Object.values(LOGIN)) mkdirSync(folder);
  symlinkSync(git, join(LOGIN.PATH, 'git'));
  vi.stubEnv('HOME', LOGIN.HOME);
});

const heavyLines = { all: 0, leaving: 0 };
afterAll(() => {
  const { all, leaving } = heavyLines;
  process.stdout.write(`Between two Linuxes, ${leaving} of ${all} heavy lines are offloaded.\n`);
});

it.each(NAMES)(
  'the lines of %s go where its table says: else run `npm run routes`',
  async (name) => {
    const table = join(TABLES, `${name}.txt`);
    const project = new RouteProject(table, join(LOGIN.HOME, name, 'app'));
    project.make(LOGIN.HOME);
    const desks = DESK_PLANS.map((plan) => new RouteDesk(plan, project, LOGIN));
    for (const desk of desks) {
      onTestFinished(() => desk.stop());
      await desk.playPast();
    }

    const rows: string[][] = [];
    for (const line of project.lines) {
      const classes = new Set(await Promise.all(desks.map((desk) => desk.classOf(line))));
      const places = await Promise.all(desks.map((desk) => desk.placeOf(line)));
      const isHandedOver = rewriteLine(line, project.root, () => PLAIN_BASH) !== null;
      rows.push([[...classes].join(' or '), ...places, isHandedOver ? 'hook' : 'no hook']);

      if (![...classes].every((one) => one.startsWith('heavy'))) continue;
      heavyLines.all += 1;
      if (places[0] === 'tower') heavyLines.leaving += 1;
    }

    await expect(project.tableWith(rows)).toMatchFileSnapshot(table);
  },
);

/** A line for each kind of route, in the project of that name. */
const EXAMPLES = [
  { kind: 'overloaded here', name: 'vite-app', line: 'npm test' },
  { kind: 'light', name: 'vite-app', line: 'git status' },
  { kind: 'bound', name: 'vite-app', line: 'git commit -m x' },
  { kind: 'server', name: 'vite-app', line: 'npm run dev' },
  { kind: 'containers', name: 'vite-app', line: 'docker build .' },
  { kind: 'system path', name: 'vite-app', line: 'node tool.js /etc/app.conf' },
  { kind: 'unsent mode', name: 'vite-app', line: 'chmod 700 . && npm test' },
  { kind: 'acting program', name: 'tauri-app', line: 'cargo tauri dev' },
  { kind: 'bound recipe', name: 'c-make', line: 'make check-board' },
  { kind: 'compiled build', name: 'taskfile-dotenv', line: 'task listed-app', onMacs: true },
  { kind: 'file lock', name: 'c-make', line: 'flock /tmp/route.lock make test' },
  { kind: 'local server', name: 'rails-socket', line: 'bundle exec rspec' },
  { kind: 'needs own path', name: 'python-coverage', line: './check.sh report', onMacs: true },
  { kind: 'only a name', name: 'node-server', line: 'npm run test:own' },
  { kind: 'outside change', name: 'cmake-built', line: 'cmake -B ../build' },
  { kind: 'outside need', name: 'c-make', line: 'make -C ../other' },
  { kind: 'products', name: 'cmake-built', line: 'cd build && ctest', onMacs: true },
  { kind: 'secret file', name: 'next-undecided', line: 'npx tsc --noEmit' },
  { kind: 'secret variable', name: 'variables-unanswered', line: 'npm test' },
  { kind: 'skipped file', name: 'tauri-app', line: 'npx tauri build' },
  { kind: 'unclear line', name: 'own-scripts', line: 'eval "$CHECK" && pytest' },
  { kind: 'unknown path', name: 'c-make', line: 'make test > "$LOG"' },
  { kind: 'unknown program', name: 'c-make', line: 'python3 backfill.py' },
  { kind: 'unknown task', name: 'node-server', line: 'npm run backend' },
];

it('each kind of route has its recorded sentence: else run `npm run routes`', async () => {
  const entries = routesOfSituations();
  for (const [at, { kind, name, line, onMacs }] of EXAMPLES.entries()) {
    const root = join(LOGIN.HOME, `example-${at}`, 'app');
    const project = new RouteProject(join(TABLES, `${name}.txt`), root);
    project.make(LOGIN.HOME);
    const desk = new RouteDesk(DESK_PLANS[onMacs ? 1 : 0], project, LOGIN);
    onTestFinished(() => desk.stop());
    await desk.playPast();

    const forPerson = await desk.routeOf(line);
    const forModel = withToolArgs(await desk.routeOf(line, { from_mcp: true }));
    const routes = [...new Set([forPerson, forModel])].join('\n');
    entries.push(`# ${kind}: ${line}\n${routes.replaceAll(root, '~/app')}\n`);
  }

  await expect(entries.join('\n')).toMatchFileSnapshot(join(TABLES, 'SENTENCES'));
});
