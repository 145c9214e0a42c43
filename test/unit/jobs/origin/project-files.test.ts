import { execFileSync } from 'node:child_process';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';
import { readPins, readScripts } from '../../../../src/commands/tools/project-files.ts';
import { ProjectLocator } from '../../../../src/jobs/origin/history/project-locator.ts';

const folder = temporaryFolders();

it('the reader of project files reads scripts and pins at or above a folder', async () => {
  const root = folder();
  mkdirSync(join(root, 'in'));
  writeFileSync(join(root, 'package.json'), '{"scripts":{"test":"vitest"}}');
  writeFileSync(join(root, '.nvmrc'), '20');
  expect(await readScripts(join(root, 'in'))).toEqual({ test: 'vitest' });
  expect(await readPins(join(root, 'in'))).toEqual([{ name: '.nvmrc', text: '20' }]);
});

it('the reader of project files is not held up by FIFOs of these names, which nobody writes into', async () => {
  const root = folder();
  execFileSync(
    'mkfifo',
    ['package.json', '.nvmrc', '.git'].map((name) => join(root, name)),
  );
  expect(await readScripts(root)).toEqual({});
  expect(await readPins(root)).toEqual([]);
  expect(await new ProjectLocator().load(root)).toEqual({ id: root, root, prefix: '' });
});

it('the reader of project files finds a file that comes after the folder was remembered without it, also where a link names it', async () => {
  const root = folder();
  symlinkSync('later', join(root, '.python-version'));
  // The folder's times then lie so far back that it is remembered.
  vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 60_000 });
  try {
    expect(await readPins(root)).toEqual([]);
    writeFileSync(join(root, 'later'), '3.12');
    expect(await readPins(root)).toEqual([{ name: '.python-version', text: '3.12' }]);
    writeFileSync(join(root, '.nvmrc'), '20');
    expect(await readPins(root)).toContainEqual({ name: '.nvmrc', text: '20' });
  } finally {
    vi.useRealTimers();
  }
});
