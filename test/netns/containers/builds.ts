/** Images that are built on the builder from programs that were built at the desk. */
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { IMAGE } from '../../fixtures/container-builder.ts';
import type { ContainerRig } from '../../fixtures/container-rig.ts';
import { OTHER_ARCH } from '../../fixtures/other-platform.ts';
import { writeTree } from '../../fixtures/temporary-folder.ts';

const FILES = {
  '.gitignore': 'bin/\n',
  'web/Dockerfile': `FROM ${IMAGE}\nCOPY bin/app /app\n`,
  'compose.yaml': 'services: { web: { build: web, image: web, network_mode: none } }\n',
  Makefile: 'image:\n\tdocker build -t web web\n',
};
const program = (version: string): string => `\x7fELF ${version}`;

/** The builder's make writes a program that an image of BusyBox can run. */
const COMPILES = {
  '.gitignore': 'bin/\n',
  Dockerfile: `FROM ${IMAGE}\nCOPY bin/app /app\n`,
  Makefile: `image: bin/app
\tdocker build -q -t compiled . >/dev/null
\tdocker run --rm --network none compiled /app
bin/app:
\tmkdir -p bin; printf '#!/bin/sh\\necho built there\\n' > $@; chmod +x $@
`,
};
const MACH_O = '\xcf\xfa\xed\xfe';
const OTHER_LINUX = {
  x64: { platform: 'linux/amd64', head: `${'\x7fELF'.padEnd(18, '\0')}\x3e\0` },
  arm64: { platform: 'linux/arm64', head: `${'\x7fELF'.padEnd(18, '\0')}\xb7\0` },
}[OTHER_ARCH];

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

  function projectWithProgram(head: string): string {
    const project = rig.project(COMPILES);
    writeTree(project, { 'bin/app': '' });
    writeFileSync(join(project, 'bin/app'), head, 'latin1');
    return project;
  }

  it.each([
    { platform: 'macOS', head: MACH_O },
    { platform: 'another processor', head: OTHER_LINUX.head },
  ])('make builds its own program, if the one here is for $platform', async ({ head }) => {
    const project = projectWithProgram(head);

    const ran = await rig.meshwork(project, 'run', '--on', 'builder', '--', 'make', '-s', 'image');

    expect(ran).toMatchObject({ code: 0, stdout: 'built there\n' });
  });

  it('a build that names another processor is lent the program for it', async () => {
    const project = projectWithProgram(OTHER_LINUX.head);
    writeTree(project, { Dockerfile: 'FROM scratch\nCOPY bin/app /app\n' });

    const line = `docker build --platform ${OTHER_LINUX.platform} .`;

    expect(await rig.bash(project, line)).toMatchObject({ return_code: 0 });
  });

  it('a lent program stays while a container that mounts it runs', async () => {
    const project = projectWithProgram(program('one'));
    const other = () => rig.meshwork(project, 'run', '--on', 'builder', '--', 'true');
    const isThere = () => existsSync(join(rig.treeOf(project), 'bin/app'));
    await rig.bash(project, `docker build . && docker run -d -v "$PWD":/src ${IMAGE} sleep 600`);

    await other();
    expect(isThere()).toBe(true);

    await rig.removeContainers();
    await expect.poll(() => other().then(isThere)).toBe(false);
  });
}
