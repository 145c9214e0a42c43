/** Images that are built on the builder from programs that were built at the desk. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { IMAGE } from '../../fixtures/container-builder.ts';
import type { ContainerRig } from '../../fixtures/container-rig.ts';
import { writeTree } from '../../fixtures/temporary-folder.ts';

const FILES = {
  '.gitignore': 'bin/\n',
  'web/Dockerfile': `FROM ${IMAGE}\nCOPY bin/app /app\n`,
  'compose.yaml': 'services: { web: { build: web, image: web, network_mode: none } }\n',
  Makefile: 'image:\n\tdocker build -t web web\n',
};
const program = (version: string): string => `\x7fELF ${version}`;

export function declareBuilds(rig: ContainerRig): void {
  // Podman's first call leaves a process behind, which must not be a job's.
  beforeAll(() => rig.removeContainers());

  it.each([
    ['make image', 'docker'],
    ['podman build -t web web', 'podman'],
  ])('`%s` gets the ignored program that was built here last', async (line, engine) => {
    const project = rig.project(FILES);
    writeTree(project, { 'web/bin/app': program('one') });
    await rig.meshwork(project, 'run', '--on', 'builder', '--include', 'web/bin', '--', 'true');
    writeTree(project, { 'web/bin/app': program('two') });

    expect(await rig.bash(project, line)).toMatchObject({ return_code: 0 });

    const inImage = await rig.onBuilder(`${engine} run --rm --network none web cat /app`);
    expect(inImage).toBe(program('two'));
  });

  it('`compose build` has an ignored program only as long as it exists here', async () => {
    const project = rig.project(FILES);
    const build = () => rig.meshwork(project, 'run', '--', 'docker', 'compose', 'build');
    writeTree(project, { 'web/bin/app': program('one') });
    expect(await build()).toMatchObject({ code: 0 });

    rmSync(join(project, 'web/bin'), { recursive: true });

    const { code, stdout, stderr } = await build();
    expect(code).not.toBe(0);
    expect(stdout + stderr).toContain('bin/app');
  });
}
