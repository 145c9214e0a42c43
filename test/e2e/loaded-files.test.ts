import { isUtf8 } from 'node:buffer';
import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  chownSync,
  cpSync,
  readdirSync,
  readFileSync,
  renameSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { lacks } from '../fixtures/needs.ts';
import { CLI, run } from '../fixtures/nodes.ts';
import { temporaryFolders } from '../fixtures/temporary-folder.ts';

const temporary = temporaryFolders();
/** A name from each large part: commander, zod, the daemon's loop, the MCP library and execa. */
const MARKS = ['CommanderError', 'ZodError', 'MachineLoop', 'registerTool', 'ExecaError'];

function builtText(start: string): string {
  const name = readdirSync(dirname(CLI)).find((each) => each.startsWith(start));
  return readFileSync(join(dirname(CLI), name ?? start), 'utf8');
}

function marksIn(start: string): string[] {
  const text = builtText(start);
  return MARKS.filter((mark) => text.includes(mark));
}

function homeBelowFile(): string {
  const file = join(temporary(), 'file');
  writeFileSync(file, '');
  return join(file, 'home');
}

it('each kind of process has only its own parts', () => {
  expect(marksIn('cli.js')).toEqual([]);
  expect(marksIn('front-')).toEqual(['CommanderError']);
  expect(marksIn('daemon-')).toEqual(['CommanderError', 'ZodError', 'MachineLoop']);
  expect(marksIn('mcp-')).not.toContain('MachineLoop');
});

it('the build for the quick commands lacks only what other commands import late', () => {
  // The build breaks long strings with a backslash.
  const text = builtText('front-').replaceAll('\\\n', '');
  const leftOut = Array.from(
    text.matchAll(/require\(\s*"(\.[^"]*\.ts)"/g),
    ([, path = '']) => path,
  );
  const ofMain = readFileSync(new URL('../../src/main.ts', import.meta.url), 'utf8');
  const notOfMain = leftOut.filter((path) => !ofMain.includes(`import('${path}')`));
  expect(notOfMain.toSorted()).toEqual([
    '../../commands/rules/input-readers.ts',
    './map/map-command.ts',
    './other-commands.ts',
    './split-host.ts',
  ]);
});

it('the build has only text files, and so no compiled code', () => {
  const files = readdirSync(dirname(CLI), { withFileTypes: true }).filter((each) => each.isFile());
  expect(files.filter(({ name }) => !isUtf8(readFileSync(join(dirname(CLI), name))))).toEqual([]);
});

describe('the cache of compiled code', () => {
  /** Moves the cache into the test's folder, and prints what V8 was given. */
  const preload = (
    folder: string,
  ): string => `const fs = require('node:fs'), vm = require('node:vm');
for (const [name, call] of Object.entries(fs)) if (name.endsWith('Sync'))
  fs[name] = (...args) => call(...args.map((arg) => arg?.replace?.(/^\\/tmp\\/meshwork-code-\\d+/, '${folder}') ?? arg));
vm.Script = class extends vm.Script {
  constructor(...args) { super(...args); console.log({ false: 'taken', true: 'refused' }[this.cachedDataRejected] ?? 'none'); }
};`;

  /** Makes a cache by a first start. `start` tells what became of the cache at a further one. */
  function filled(): { folder: string; file: string; start: () => string | undefined } {
    const folder = join(temporary(), 'cache');
    const script = join(temporary(), 'preload.cjs');
    writeFileSync(script, preload(folder));
    const start = (): string | undefined =>
      /^(\w+)\n.*\d\.\d/.exec(
        String(execFileSync(process.execPath, ['-r', script, CLI, '--version'])),
      )?.[1];
    expect(start()).toBe('none');
    return { folder, file: join(folder, readdirSync(folder).join()), start };
  }

  it('the cache of compiled code is made at the first start, for this version of Node.js, system and processor', () => {
    const { file, start } = filled();
    expect(file).toContain(`${process.version}-${process.platform}-${process.arch}`);
    expect(start()).toBe('taken');
  });

  it('a bundle that was patched under its old name does not run the cached code of the original', () => {
    const copy = temporary();
    cpSync(dirname(CLI), copy, { recursive: true });
    const script = join(copy, 'preload.cjs');
    writeFileSync(script, preload(join(copy, 'cache')));
    const help = (): string =>
      String(execFileSync(process.execPath, ['-r', script, join(copy, 'cli.js'), '--help']));
    // Any word of the help would do.
    expect(help()).toContain('whichever');

    for (const name of readdirSync(copy).filter((each) => /^(front|rest)-/.test(each))) {
      const text = readFileSync(join(copy, name), 'utf8');
      // The bundler may break a line anywhere in a string. The length has to stay the same.
      const word = new RegExp([...'whichever'].join('(?:\\\\\\n)?'), 'g');
      writeFileSync(
        join(copy, name),
        text.replace(word, (found) => found.toUpperCase()),
      );
    }
    expect(help()).toContain('WHICHEVER');
  });

  it.each([
    ['damaged', (bytes: Buffer) => bytes.fill(1, 5000, 6000)],
    ['empty', () => ''],
  ])('the cache of compiled code is made anew if it is %s', (_, spoil) => {
    const { file, start } = filled();
    writeFileSync(file, spoil(readFileSync(file)));
    expect(start()).toBe('none');
    expect(start()).toBe('taken');
  });

  it('the cache of compiled code is not used if other accounts may write to its folder', () => {
    const { folder, start } = filled();
    chmodSync(folder, 0o770);
    expect(start()).toBe('none');
  });

  it('the cache of compiled code is not used if its folder is a link', () => {
    const { folder, start } = filled();
    renameSync(folder, `${folder}-real`);
    symlinkSync(`${folder}-real`, folder);
    expect(start()).toBe('none');
  });

  it.skipIf(lacks('root'))(
    'the cache of compiled code is not used if its folder belongs to another account',
    () => {
      const { folder, start } = filled();
      chownSync(folder, 1, 1);
      expect(start()).toBe('none');
    },
  );
});

it('a command says so if MESHWORK_HOME lies below a file', async () => {
  const home = homeBelowFile();
  const { stderr, code } = await run(home, ['status']);
  expect(String(stderr)).toContain(`MESHWORK_HOME ${home} is a file, or lies below one`);
  expect(code).toBe(125);
});
