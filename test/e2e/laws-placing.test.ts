/** How files are put in place: on any disk, never over an only copy, and as the kind of change that was made. */
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { PlayedProject, ProjectFiles } from '../fixtures/played-project.ts';
import { RoundsMesh } from '../fixtures/rounds-mesh.ts';

const mesh = new RoundsMesh(['n1']);
const OTHER_DISK = '/dev/shm';

function projectOnOtherDisk(files: ProjectFiles): Promise<PlayedProject> {
  const folder = mkdtempSync(join(OTHER_DISK, 'meshwork-test-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return mesh.project(files, join(folder, 'project'));
}

describe.runIf(existsSync(OTHER_DISK))('a project on another file system than MESHWORK_HOME', () => {
  it('gets every kind of change back, and `undo` takes them back', async () => {
    const p = await projectOnOtherDisk({ '.gitignore': 'out/\n', a: 'a\n', b: 'b\n', gone: 'x\n', 'out/o': 'o\n' });
    await p.run('n1', 'echo edited > a');
    expect(p.text('a')).toBe('edited\n');
    const { job_id: job } = await p.run(
      'n1',
      'sed -i s/b/c/ b; rm gone; echo new > new; ln -sf b a; sed -i s/o/p/ out/o',
    );
    await p.expectOneFolder();
    await p.moveSet('undo', job);
    expect(['a', 'b', 'gone', 'new'].map((path) => p.text(path))).toEqual(['edited\n', 'b\n', 'x\n', null]);
    expect(await p.here.only('find . -name ".meshwork-*"')).toBe('');
  });
});
