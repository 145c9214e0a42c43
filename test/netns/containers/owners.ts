/** Files that a container or `sudo` leaves in a tree, and that belong to other users. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { IMAGE } from '../../fixtures/container-builder.ts';
import type { ContainerRig } from '../../fixtures/container-rig.ts';
import { ranOn } from '../../fixtures/unlike-machines.ts';

export function declareOwners(rig: ContainerRig): void {
  it.each(['docker', 'podman'])('a file that root makes in `%s run` comes home', async (engine) => {
    const project = rig.project({ 'source.txt': 'hello\n' });
    const line = `${engine} run --rm -v "$PWD":/src ${IMAGE} cp /src/source.txt /src/made.txt`;

    ranOn('builder', await rig.bash(project, line));

    expect(readFileSync(join(project, 'made.txt'), 'utf8')).toBe('hello\n');
  });
}
