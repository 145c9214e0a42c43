import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { launcherOf } from '../../../../src/cli/add/launcher.ts';
import type { MachineSurvey } from '../../../../src/cli/add/survey/machine-survey.ts';
import { finderOf, lastingNode } from '../../../../src/platform/service/lasting-node.ts';
import { temporaryFolders, writeScript, writeTree } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();

/** A home in which nvm has a version that is too old, and a new one. Version 22 is gone. */
function homeAfterReplacement() {
  const home = join(folder(), 'a home');
  const nodeOf = (version: string): string => join(home, '.nvm/versions/node', version, 'bin/node');
  writeScript(nodeOf('v18.0.0'), 'echo v18.0.0');
  mkdirSync(dirname(nodeOf('v26.0.0')), { recursive: true });
  symlinkSync(process.execPath, nodeOf('v26.0.0'));

  const cli = join(home, '.local/lib/meshwork/dist/cli.js');
  writeTree(dirname(cli), { 'cli.js': 'console.log(process.argv.slice(2).join())' });
  cpSync('src/platform/service/find-node.sh', finderOf(cli));

  const outputOf = (program: string, ...args: readonly string[]): string =>
    spawnSync(program, args, { env: { HOME: home, PATH: home } }).stdout.toString();
  return { cli, gone: nodeOf('v22.0.0'), bin: join(home, '.local/bin/meshwork'), outputOf };
}

describe('after nvm has replaced Node.js', () => {
  it('the launcher of `add` finds a Node.js that replaces its own', () => {
    const { cli, gone, bin, outputOf } = homeAfterReplacement();
    writeScript(bin, launcherOf(cli, { node: gone, meshworkHome: '' } as MachineSurvey));
    expect(outputOf(bin, 'up')).toBe('up\n');
  });

  it('the command of a service finds a Node.js that replaces its own', () => {
    const { cli, gone, outputOf } = homeAfterReplacement();
    const { execPath } = process;
    onTestFinished(() => void (process.execPath = execPath));
    process.execPath = gone;
    expect(outputOf(...lastingNode(cli), cli, 'up')).toBe('up\n');
  });
});

describe('the search for Node.js', () => {
  const MISE = 'home/.local/share/mise/installs/node/22.1.0/bin/node';
  const NVM = 'home/.nvm/versions/node/v22.1.0/bin/node';

  /** What the search finds on a machine that has only these, with Homebrew's folders moved into it. */
  function foundAmong(...nodes: readonly string[]): string {
    const root = join(folder(), 'a machine');
    for (const node of nodes) writeScript(join(root, node), 'exit 0');
    const script = readFileSync('src/platform/service/find-node.sh', 'utf8').replaceAll(
      / (?=\/usr\/local\/|\/opt\/homebrew\/)/g,
      ' "$$ROOT"',
    );
    const env = { ROOT: root, HOME: join(root, 'home'), PATH: root };
    return relative(root, spawnSync('/bin/sh', ['-c', script], { env }).stdout.toString().trim());
  }

  it.each([
    MISE,
    'home/.volta/tools/image/node/22.1.0/bin/node',
    'home/.asdf/installs/nodejs/22.1.0/bin/node',
    'opt/homebrew/opt/node@22/bin/node',
    'usr/local/opt/node@22/bin/node',
  ])('the search finds %s', (node) => {
    expect(foundAmong(node)).toBe(node);
  });

  it("the search prefers nvm's Node.js to that of mise", () => {
    expect(foundAmong(MISE, NVM)).toBe(NVM);
  });
});
