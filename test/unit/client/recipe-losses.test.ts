import { copyFileSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { jobTemplateOf } from '../../../src/client/job-spec.ts';
import { lossesBy, type RecipeLosses } from '../../../src/client/recipe-losses.ts';
import { defaultClassLists } from '../../../src/commands/rules/classes/class-lists.ts';
import { gitEnvironment, gitRunner } from '../../fixtures/git-repositories.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();

const IGNORED = [
  '.env',
  'data/orders.csv',
  'dist/app.js',
  'coverage/lcov.info',
  '.coverage',
  'build/log',
  'main.o',
  'node_modules/a/index.js',
  'lib/local.json',
  'target/debug/a',
  'web/.env',
  'web/dist/a.js',
];
const NO_LOSS: RecipeLosses = { paths: [], hasUnknownPath: false };

function lossesIn(line: string, files: Record<string, string>): Promise<RecipeLosses> {
  const cwd = realpathSync(folder());
  writeTree(cwd, {
    ...Object.fromEntries(IGNORED.map((path) => [path, 'x'])),
    '.gitignore': [...IGNORED, 'app'].join('\n'),
    'lib/index.js': '',
    'main.c': '',
    ...files,
  });
  copyFileSync('/bin/sh', join(cwd, 'app'));
  gitRunner(gitEnvironment(cwd))(cwd, 'init', '-q');

  const template = jobTemplateOf({ cwd, env: {}, submitter: 'test', requires: {}, sync: {} });
  const spec = { ...template, command: { kind: 'line', line }, target: { kind: 'bash' } } as const;
  return lossesBy(spec, defaultClassLists);
}

const lossesOfRecipe = (recipe: string): Promise<RecipeLosses> =>
  lossesIn('make test', { Makefile: `.PHONY: test\ntest:\n\t${recipe}\n\tpytest\n` });

it.each([
  'rm -rf dist coverage .coverage target',
  'rm -rf dist/* web/dist',
  'rm -f *.o',
  'pytest > build/log 2>&1',
  'pytest > build/$$NAME.log',
  'cc -o app main.c',
  'mkdir -p data lib',
  'chmod +x main.c',
  'rm -rf missing; cp main.c other.c',
  'dir=$$(mktemp -d); rm -rf $$dir',
])('a recipe with `%s` loses nothing', async (recipe) => {
  expect(await lossesOfRecipe(recipe)).toEqual(NO_LOSS);
});

it.each([
  { recipe: 'cp .env.testing .env', path: '.env' },
  { recipe: 'echo A=b > .env', path: '.env' },
  { recipe: 'mkdir -p build/.env; echo A=b > .env', path: '.env' },
  { recipe: 'mv .env .env.saved', path: '.env' },
  { recipe: 'cd web && rm .env', path: 'web/.env' },
  { recipe: 'rm -rf data', path: 'data' },
  { recipe: 'rm -f data/*.csv', path: 'data/orders.csv' },
  { recipe: 'rm -f data/$$NAME', path: 'data/orders.csv' },
  { recipe: 'mkdir -p data && cp -R samples/* data', path: 'data' },
  { recipe: '$(RM) -r data', path: 'data' },
  { recipe: 'rm -rf lib', path: 'lib' },
  { recipe: 'rm lib/local.json', path: 'lib/local.json' },
  { recipe: 'rm -rf node_modules', path: 'node_modules' },
  { recipe: 'perl -i -pe s/a/b/ main.c', path: 'main.c' },
])('a recipe with `$recipe` loses $path', async ({ recipe, path }) => {
  expect((await lossesOfRecipe(recipe)).paths).toEqual([path]);
});

it('a task that removes a computed path may lose anything', async () => {
  expect(await lossesOfRecipe('rm -rf $$(cat list)')).toMatchObject({ hasUnknownPath: true });
});

it('the computed targets of pattern rules are no loss', async () => {
  const Makefile = 'app: main.o\n\trm -f $@\n\tcc -o $@ $^\n%.o: %.c\n\tcc -c $< -o $@\n';
  expect(await lossesIn('make', { Makefile })).toEqual(NO_LOSS);
});

it('the target of a rule is a loss if it is no product', async () => {
  const Makefile = 'test: .env\n\tpytest\n.env: .env.example\n\tcp $< $@\n';
  expect((await lossesIn('make test', { Makefile })).paths).toEqual(['.env']);
});

it('a package script loses what its `pre` script removes in its own folder', async () => {
  const scripts = { pretest: 'rimraf dist .env', test: 'jest' };
  const files = { 'web/package.json': JSON.stringify({ scripts }) };
  expect((await lossesIn('cd web && npm run test', files)).paths).toEqual(['web/.env']);
});

it.each([
  { script: 'rm -f .env && jest', paths: ['web/.env'] },
  { script: 'echo A=b > .env && jest', paths: ['web/.env'] },
  { script: 'rm -rf dist && jest', paths: [] },
])('packages that share the script `$script` lose $paths', async ({ script, paths }) => {
  const ofPackage = (name: string): string => JSON.stringify({ name, scripts: { test: script } });
  const files = {
    'package.json': JSON.stringify({ workspaces: ['api', 'web'] }),
    'api/package.json': ofPackage('api'),
    'web/package.json': ofPackage('web'),
  };
  expect((await lossesIn('npm test --workspaces', files)).paths).toEqual(paths);
});
