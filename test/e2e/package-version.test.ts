import { execFileSync } from 'node:child_process';
import { cpSync, readFileSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, it } from 'vitest';
import { temporaryFolders } from '../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const SOURCES = [
  'src',
  'scripts',
  'integrations',
  'docs',
  'README.md',
  'package.json',
  'package-lock.json',
  'tsconfig.json',
];
const NEXT = '71.0.1';

it('after `npm version` and `npm pack`, the program, its plugin and its manual say that version', () => {
  const checkout = folder();
  for (const name of SOURCES) cpSync(name, join(checkout, name), { recursive: true });
  symlinkSync(resolve('node_modules'), join(checkout, 'node_modules'));
  const sh = (line: string): string =>
    execFileSync('sh', ['-ec', line], { cwd: checkout, encoding: 'utf8', stdio: 'pipe' });
  sh(
    `git init -q; git config user.name n; git config user.email e@e; git add ${SOURCES.join(' ')}; git commit -qm first`,
  );

  sh(`npm version ${NEXT}; npm pack; tar -xzf meshwork-${NEXT}.tgz`);

  const packed = (path: string): string => readFileSync(join(checkout, 'package', path), 'utf8');
  expect(sh(`'${process.execPath}' package/dist/cli.js --version`).split('\n')[0]).toBe(NEXT);
  expect(packed('dist/meshwork.1')).toContain(NEXT);
  expect(JSON.parse(packed('integrations/claude/.claude-plugin/plugin.json'))).toMatchObject({
    version: NEXT,
  });
  expect(packed('README.md')).toContain(`meshwork-${NEXT}.tgz`);
  expect(sh('git status --porcelain --untracked-files=no')).toBe('');
});
