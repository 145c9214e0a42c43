import { execFileSync } from 'node:child_process';
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { CLI, run } from '../fixtures/nodes.ts';
import { temporaryFolders } from '../fixtures/temporary-folder.ts';

const temporary = temporaryFolders();
const MARKS = ['CommanderError', 'ZodError', 'CoreLoop', 'registerTool', 'ExecaError'];

function builtText(start: string): string {
  const name = readdirSync(dirname(CLI)).find((each) => each.startsWith(start) && !each.endsWith('.compiled'));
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
  expect(marksIn('daemon-')).toEqual(['CommanderError', 'ZodError', 'CoreLoop']);
  expect(marksIn('mcp-')).not.toContain('CoreLoop');
});

it('the build for the quick commands lacks only what other commands import late', () => {
  // The build breaks long strings with a backslash.
  const text = builtText('front-').replaceAll('\\\n', '');
  const leftOut = Array.from(text.matchAll(/require\(\s*"(\.[^"]*\.ts)"/g), ([, path = '']) => path);
  const ofMain = readFileSync(new URL('../../src/main.ts', import.meta.url), 'utf8');
  expect(leftOut.filter((path) => !ofMain.includes(`import('${path}')`))).toEqual(['./other-commands.ts']);
});

it.each([
  ['missing', (path: string) => rmSync(path)],
  ['of another V8', (path: string) => writeFileSync(path, readFileSync(path).fill(1, 4, 8))],
])('commands run all the same if the compiled code is %s', (_, spoil) => {
  const copy = temporary();
  cpSync(dirname(CLI), copy, {
    recursive: true,
    filter: (path) => path === dirname(CLI) || /\/(cli|front-)[^/]+$/.test(path),
  });
  for (const name of readdirSync(copy)) if (name.endsWith('.compiled')) spoil(join(copy, name));
  const help = execFileSync(process.execPath, [join(copy, 'cli.js'), 'run', '--help'], { encoding: 'utf8' });
  expect(help).toContain('meshwork run');
});

it('a command says so if MESHWORK_HOME lies below a file', async () => {
  const home = homeBelowFile();
  const { stderr, code } = await run(home, ['status']);
  expect(String(stderr)).toContain(`MESHWORK_HOME ${home} is a file, or lies below one`);
  expect(code).toBe(125);
});
