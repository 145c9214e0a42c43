import { describe, expect, it } from 'vitest';
import {
  compatible,
  pinSatisfied,
  projectPins,
} from '../../../../../src/commands/rules/tools/compatible-versions.ts';

const pins = (files: Record<string, string>) =>
  projectPins(Object.entries(files).map(([name, text]) => ({ name, text })));

describe('compatible', () => {
  it.each<[string, string, string, boolean]>([
    ['cargo', '1.79.0', '1.79.1', true],
    ['cargo', '1.79.0', '1.80.0', false],
    ['python3', '3.11.2', '3.12.0', false],
    ['node', '20.11.1', '20.20.2', true],
    ['node', 'v20.11.1', '20.20.2', true],
    ['node', '20.11.1', '22.1.0', false],
    ['npm', '10.2.4', '10.8.2', true],
    ['java', '17.0.9', '17.1.0', true],
    ['java', '1.8.0_392', '8.0.402', true],
    ['java', '1.8.0_392', '11.0.1', false],
    ['gcc', '12.2.0', '13.2.0', false],
    ['make', '4.3', '4.4.1', false],
    ['ty', '0.0.28', '0.0.18', false],
    ['ty', '0.0.28', '0.0.28', true],
    ['ruff', '0.14.1', '0.14.9', true],
    ['golangci-lint', '(devel)', '2.5.0', false],
    ['tool', '4', '4.4.1', true],
    ['tool', '', '4.4.1', true],
    ['tool', '4.4', '', true],
    ['tool', '', '', true],
    ['tool', 'git-abcdefg', 'git-abcdefg', true],
    ['tool', 'stable', 'nightly', false],
    ['constructor', '1.2', '1.2', true],
  ])('whether the versions of %s %j and %j are compatible is %s', (tool, here, there, expected) => {
    expect(compatible(tool, here, there)).toBe(expected);
    expect(compatible(tool, there, here)).toBe(expected);
  });
});

describe('the pins of a project', () => {
  it.each<[Record<string, string>, Record<string, string>]>([
    [{ '.nvmrc': 'v20.11.1\n' }, { node: '20.11.1' }],
    [{ '.nvmrc': '# ours\n20\n' }, { node: '20' }],
    [{ '.nvmrc': 'lts/iron' }, { node: '20' }],
    // nvm, fnm, volta, mise and asdf: names of releases, and versions that leave something open.
    [{ '.nvmrc': 'lts/lithium' }, { node: '26' }],
    [{ '.nvmrc': 'lts/Krypton' }, { node: '24' }],
    [{ '.node-version': 'lts-jod' }, { node: '22' }],
    [{ '.tool-versions': 'nodejs lts-krypton' }, { node: '24' }],
    [{ '.nvmrc': 'v22' }, { node: '22' }],
    [{ '.nvmrc': '22.x' }, { node: '22' }],
    [{ '.nvmrc': '22.11.*' }, { node: '22.11' }],
    [{ '.nvmrc': '^22.11.0' }, { node: '22' }],
    [{ '.nvmrc': '~22.11.0' }, { node: '22.11' }],
    [{ '.nvmrc': '=22.11.0' }, { node: '22.11.0' }],
    [{ '.nvmrc': 'node/22.1' }, { node: '22.1' }],
    [{ '.node-version': 'node@22' }, { node: '22' }],
    [{ '.node-version': 'node-v22.1.0' }, { node: '22.1.0' }],
    [{ '.tool-versions': 'node prefix:22.1' }, { node: '22.1' }],
    [{ '.tool-versions': 'nodejs latest:22' }, { node: '22' }],
    [{ '.nvmrc': 'lts/*' }, {}],
    [{ '.nvmrc': 'lts/-1' }, {}],
    [{ '.nvmrc': '>=20' }, {}],
    [{ '.nvmrc': '20 || 22' }, {}],
    [{ '.nvmrc': '20.1 - 22' }, {}],
    [{ '.nvmrc': 'stable' }, {}],
    [{ '.nvmrc': 'iojs-v3.3.1' }, {}],
    [{ '.tool-versions': 'nodejs ref:22' }, {}],
    [{ '.tool-versions': 'node sub-1:lts' }, {}],
    ...['lts', 'lts-latest', 'latest', 'current', 'system', 'default', 'unstable'].map(
      (name): [Record<string, string>, Record<string, string>] => [{ '.node-version': name }, {}],
    ),
    [{ '.nvmrc': 'lts/constructor' }, {}],
    [{ '.nvmrc': 'node' }, {}],
    [{ '.node-version': '22.1' }, { node: '22.1' }],
    [{ '.nvmrc': '20', '.node-version': '22' }, { node: '20' }],
    [{ '.nvmrc': 'node', '.node-version': '22' }, { node: '22' }],
    [
      { 'rust-toolchain.toml': '[toolchain]\nchannel = "1.79.0"\n' },
      { rustc: '1.79.0', cargo: '1.79.0' },
    ],
    [{ 'rust-toolchain': '1.79\n' }, { rustc: '1.79', cargo: '1.79' }],
    [{ 'rust-toolchain': 'nightly-2024-05-01' }, {}],
    [{ 'rust-toolchain.toml': "channel = 'stable'" }, {}],
    [{ '.python-version': '3.11.4\n3.10.1\n' }, { python: '3.11.4', python3: '3.11.4' }],
    [{ '.python-version': 'pypy3.10' }, {}],
    [{ '.java-version': '1.8' }, { java: '8' }],
    [{ '.java-version': 'temurin-17.0.9' }, { java: '17.0.9' }],
    [{ '.ruby-version': 'ruby-3.2.2' }, { ruby: '3.2.2' }],
    [
      {
        '.tool-versions':
          'nodejs 20.11.1 18.0.0 # both\n\n# x\ngolang 1.22.1\nrust 1.79\njava temurin-17.0.9+9\nx system\n',
      },
      { node: '20.11.1', go: '1.22.1', rustc: '1.79', cargo: '1.79', java: '17.0.9' },
    ],
    [{ '.tool-versions': 'terraform 1.8.2' }, { terraform: '1.8.2' }],
    [{ 'package.json': '{"engines":{"node":"18"}}' }, {}],
    [{ '.nvmrc': '' }, {}],
  ])('the pins of a project are read from %j', (files, expected) => {
    expect(pins(files)).toEqual(expected);
  });

  it.each<[string, string, string, boolean]>([
    ['20', '20.11.1', 'node', true],
    ['20.11', '20.11.1', 'node', true],
    ['20.11.1', '20.12.0', 'node', false],
    ['20', '22.1.0', 'node', false],
    ['2', '20.1.0', 'node', false],
    ['8', '1.8.0_392', 'java', true],
    ['1.79.0', '1.79.0', 'cargo', true],
    ['1.79', '1.80.1', 'cargo', false],
    ['1.79.0', '', 'cargo', true],
    ['1.79.0', '1.79', 'cargo', true],
  ])('whether the pin %s allows the version %j of %s is %s', (pin, version, tool, expected) => {
    expect(pinSatisfied(pin, version, tool)).toBe(expected);
  });
});

const MISE_TOML =
  '[env]\ngo = "1"\n[tools]\nnode = ["22", "20"]\n"core:python" = { version = "3.12" }\n[tasks]\njava = "8"';
const PINS_OF_MISE = { node: '22', python: '3.12', python3: '3.12' };

it('the reader of pins reads only the tools of a mise.toml', () => {
  expect(pins({ 'mise.toml': MISE_TOML })).toEqual(PINS_OF_MISE);
});

it('of two files that pin a tool, the one that the reader is given first counts', () => {
  expect(pins({ 'mise.toml': MISE_TOML, '.nvmrc': '18' })).toEqual(PINS_OF_MISE);
});
