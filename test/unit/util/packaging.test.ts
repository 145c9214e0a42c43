import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, test } from 'vitest';
import { NODE_VERSION_MIN, VERSION } from '../../../src/util/version.ts';
import { thorough } from '../../fixtures/soak.ts';

const ROOT = resolve(import.meta.dirname, '../../..');
const manifest = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as {
  readonly version: string;
  readonly engines: { readonly node: string };
  readonly bin: Readonly<Record<string, string>>;
};

test('the product says the version of its package', () => {
  expect(VERSION).toBe(manifest.version);
});

test('the package asks for the oldest Node.js that the product accepts', () => {
  expect(manifest.engines.node).toBe(`>=${NODE_VERSION_MIN}`);
});

test.runIf(thorough)(
  'the package holds what a user reads, but nothing of src, test or scripts',
  () => {
    const listed = execFileSync('npm', ['pack', '--dry-run', '--json', '--ignore-scripts'], {
      cwd: ROOT,
      encoding: 'utf8',
      stdio: ['ignore', 'pipe', 'ignore'],
    });
    const [packed] = JSON.parse(listed) as [
      { readonly files: readonly { readonly path: string }[] },
    ];
    const paths = packed.files.map(({ path }) => path);
    const linked = [
      ...readFileSync(join(ROOT, 'README.md'), 'utf8').matchAll(/\]\(([\w./-]+)\)/g),
    ].map(([, path]) => path);
    expect(linked.length).toBeGreaterThan(0);
    const examples = ['config/meshwork.example.toml', 'config/meshwork-project.example.toml'];
    expect(paths).toEqual(
      expect.arrayContaining([...linked, ...examples, 'README.md', 'CHANGELOG.md', 'package.json']),
    );
    expect(paths.filter((path) => /^(src|test|scripts)\//.test(path))).toEqual([]);
  },
);

test('the package installs the commands meshwork and mw', () => {
  expect(manifest.bin).toEqual({ meshwork: 'dist/cli.js', mw: 'dist/cli.js' });
});
