/** Rounds of an ordinary account whose tree has files of root, on a node where no engine answers. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { COMMAND_ENV, RoundTrips, sh } from '../../fixtures/round-trips.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const NOBODY = 65_534;
const USUAL_PATH = COMMAND_ENV.PATH;
const temporary = temporaryFolders();

function asRoot(cwd: string, line: string): void {
  process.seteuid?.(0);
  sh(cwd, line);
  process.seteuid?.(NOBODY);
}

describe.runIf(process.geteuid?.() === 0)('files of root in a tree', () => {
  let project = '';
  let engineCalls = '';
  let mesh: RoundTrips;

  beforeEach(() => {
    const top = temporary();
    project = join(top, 'project');
    engineCalls = join(top, 'calls');
    mkdirSync(project);
    writeFileSync(join(project, '.meshworkignore'), '');
    for (const engine of ['docker', 'podman'])
      writeFileSync(join(top, engine), `#!/bin/sh\necho >> ${engineCalls}; exit 1`, {
        mode: 0o755,
      });
    COMMAND_ENV.PATH = `${top}:${USUAL_PATH}`;
    execFileSync('chown', ['-R', String(NOBODY), top]);
    process.seteuid?.(NOBODY);
    mesh = new RoundTrips(join(top, 'mesh'));
  });
  afterEach(() => {
    process.seteuid?.(0);
    COMMAND_ENV.PATH = USUAL_PATH;
  });

  async function runAsRoot(line: string) {
    const begun = await mesh.begin(project);
    asRoot(begun.tree, line);
    return begun.end();
  }

  it('a deletion that can not be made there refuses no command, and brings nothing back', async () => {
    await runAsRoot('mkdir -p made/sub; echo 1 > made/sub/a');
    rmSync(join(project, 'made'), { recursive: true });

    const { filled, end } = await mesh.begin(project);

    expect(filled.startNotices).toEqual([expect.stringContaining('another user owns it there')]);
    expect(await end()).toMatchObject({ missing: null, changes: { returned: [], held_back: [] } });
  });

  it('a closed file is named once, and leaves no job incomplete', async () => {
    const first = await runAsRoot('umask 077; echo 1 > key');
    const second = await runAsRoot('echo 2 > key');

    expect(first).toMatchObject({ missing: null, notices: [expect.stringContaining('key stays')] });
    expect(second).toMatchObject({ missing: null, notices: [] });
    expect(await mesh.unexplained(project)).toEqual([]);
  });

  it('the rounds of a live job do not ask the engines again and again', async () => {
    const { tree, tick } = await mesh.begin(project, { isLive: true });
    asRoot(tree, 'mkdir made; echo 1 > made/a; umask 077; echo 1 > key');
    await tick();
    writeFileSync(join(project, 'made/a'), 'edited\n');
    await tick();
    const callsOfFirstTry = readFileSync(engineCalls, 'utf8');

    await tick();
    await tick();

    expect(readFileSync(engineCalls, 'utf8')).toBe(callsOfFirstTry);
  });
});
