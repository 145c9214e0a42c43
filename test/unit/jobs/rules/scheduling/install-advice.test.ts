import { expect, test } from 'vitest';
import { installAdvice } from '../../../../../src/jobs/rules/scheduling/install-advice.ts';

test.each([
  { has: 'node@26.1.0', tool: 'node', version: '20', line: 'nvm install 20' },
  { has: 'node@26.1.0 fnm', tool: 'node', version: '20', line: 'fnm install 20' },
  { has: 'volta', tool: 'node', version: '20', line: 'volta fetch node@20' },
  { has: 'pyenv mise', tool: 'node', version: '20', line: 'mise install node@20' },
  { has: 'asdf', tool: 'go', version: '1.24', line: 'asdf install golang latest:1.24' },
  { has: 'pyenv', tool: 'python3', version: '3.12', line: 'pyenv install 3.12' },
  { has: 'rustup', tool: 'cargo', version: '1.79.0', line: 'rustup toolchain install 1.79.0' },
])('a node with $has gets $tool $version by $line', ({ has, tool, version, line }) => {
  const tools = Object.fromEntries(has.split(' ').map((name) => [name, name.split('@')[1] ?? '']));
  expect(installAdvice({ name: 'tower', tools }, tool, version)).toContain(`with \`${line}\``);
});

test('a node without a version manager is only told what to install', () => {
  expect(installAdvice({ name: 'tower', tools: { node: '26.1.0' } }, 'node', '20')).toBe(
    'install Node.js 20 on tower',
  );
});

test('a tool that no version manager is known to have gets no line', () => {
  expect(installAdvice({ name: 'tower', tools: { mise: '' } }, 'ffmpeg', '7')).toBe(
    'install ffmpeg 7 on tower',
  );
});
