/** Checks the table of routes in `test/routes`. `npm run routes` records it anew. */
import { mkdirSync, readdirSync, symlinkSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { rewriteLine } from '../../../src/agents/shell-call.ts';
import { findExecutable } from '../../../src/platform/machine/path-scan.ts';
import type { ThreadSettings } from '../../../src/sync/thread/thread-messages.ts';
import { DESK_PLANS, RouteDesk } from '../../fixtures/route-desk.ts';
import { RouteProject } from '../../fixtures/route-projects.ts';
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
    }

    await expect(project.tableWith(rows)).toMatchFileSnapshot(table);
  },
);
