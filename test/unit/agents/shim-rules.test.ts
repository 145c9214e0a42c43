import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { canonicalName } from '../../../src/settings/rules/command-pattern.ts';
import {
  defaultClassPatterns,
  smallSteps,
} from '../../../src/commands/rules/classes/default-class-patterns.ts';
import { builtShims } from '../../../src/agents/shims/rules.ts';

const { rules, script } = builtShims(readFileSync('src/agents/shims/shim.sh', 'utf8'));

/** Those of the calls that their shim would hand to meshwork. */
function handedOn(calls: readonly string[]): string[] {
  const functions = script.match(/^mw_(?:names_one|runs_check)\(\) \{$[^]*?^\}$/gm) ?? [];
  const tries = calls.map((call) => {
    const [name = '', ...args] = call.split(' ');
    return `set -- ${args.join(' ')}; ${rules[canonicalName(name)] ?? 'false'} && echo '${call}'`;
  });
  const input = [...functions, ...tries, 'true'].join('\n');
  return execFileSync('sh', { input, encoding: 'utf8' }).split('\n').slice(0, -1);
}

it('a shim hands on every heavy command of the lists but the small steps', () => {
  // Maven is heavy only with a goal.
  const heavy = defaultClassPatterns.heavy
    .filter((pattern) => !smallSteps.includes(pattern))
    .map((pattern) => (pattern === 'mvn' ? 'mvn verify' : pattern));
  expect(handedOn([...smallSteps, ...heavy])).toEqual(heavy);
});

it('a shim hands on what launchers and options lead to', () => {
  const calls = [
    'npx vitest@3 run',
    'python3.12 -m pytest',
    'cargo +nightly test',
    'node --run=build',
    'make -C x',
    'php vendor/bin/phpunit',
    'bundle exec rubocop',
    'rails test:models',
  ];
  expect(handedOn(calls)).toEqual(calls);
});

it('a shim hands on a file whose name says check or build', () => {
  const calls = [
    'node scripts/build.js',
    'node --import tsx runTests.ts',
    'python3 -u test/run-tests.py',
    'timeout 60 ./test.sh',
    'uv run bash scripts/lint.sh',
    'npx nest build',
  ];
  expect(handedOn(calls)).toEqual(calls);
});

it('a shim keeps light and bound calls from starting meshwork', () => {
  const calls = [
    'npm run',
    'yarn',
    'make install-docs',
    'go env',
    'go generate',
    'scons install',
    'python3 -m pip list',
    'timeout 5 ls',
    'mise which go',
    'node latest.js test.json',
    'python3 -c print test.py',
  ];
  expect(handedOn(calls)).toEqual([]);
});
