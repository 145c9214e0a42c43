import { join } from 'node:path';
import { expect, it } from 'vitest';
import { unprovenScriptsFinding } from '../../../../src/daemon/doctor/unproven-scripts.ts';
import { configSchema } from '../../../../src/settings/config-schema.ts';
import { temporaryFolders, writeScript, writeTree } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();

/** The line that `doctor` advises for a project of these files; undefined if it has no advice. */
async function advisedLine(files: Record<string, string>): Promise<string | undefined> {
  const root = folder();
  writeTree(root, { 'bin/.keep': '', ...files });
  if ('bin/lint' in files) writeScript(join(root, 'bin/lint'), files['bin/lint']);
  const finding = await unprovenScriptsFinding(configSchema.parse({}), root);
  return /heavy = .*/.exec(finding?.remedy ?? '')?.[0];
}

const manifest = (scripts: Record<string, string>): string => JSON.stringify({ scripts });

it.each([
  { line: 'bin/lint', files: { 'bin/lint': './own-linter' } },
  { line: './build.py', files: { 'build.py': '', 'test_models.py': '' } },
  { line: 'npm run test', files: { 'package.json': manifest({ test: 'node run.js' }) } },
  { line: 'composer test', files: { 'composer.json': manifest({ test: 'php run.php' }) } },
  { line: 'make check', files: { Makefile: 'app:\n\tcc a.c\ncheck:\n\t./runner\n' } },
  { line: 'make', files: { Makefile: '.PHONY: app\napp:\n\t./pack\n' } },
  { line: 'tox -e py312', files: { 'tox.toml': 'env_list = ["py312"]\nnew_key = 1\n' } },
])('`doctor` advises to list `$line`', async ({ line, files }) => {
  expect(await advisedLine(files)).toBe(`heavy = ["${line}"]`);
});

it.each([
  { what: 'has known tools', scripts: { test: 'vitest run' } },
  { what: 'is not named as a check or a build', scripts: { gen: 'node gen.js' } },
  { what: 'is bound', scripts: { build: 'node pack.js && git push' } },
  { what: 'has a word that acts', scripts: { test: 'node run.js migrate' } },
  { what: 'uploads a report', scripts: { coverage: 'codecov' } },
])('`doctor` does not advise to list a script that $what', async ({ scripts }) => {
  expect(await advisedLine({ 'package.json': manifest(scripts) })).toBeUndefined();
});

it('the line that `doctor` advises keeps what is listed, and leaves out what the project binds', async () => {
  const files = {
    '.meshwork.toml': '[classes]\nheavy = ["pnpm test"]\nbound = ["npm run e2e"]\n',
    'package.json': manifest({ test: 'node a.js', e2e: 'node b.js', lint: 'node c.js' }),
  };
  expect(await advisedLine(files)).toBe('heavy = ["pnpm test", "npm run lint"]');
});
