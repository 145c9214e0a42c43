/** Which commands go to the node that has the engine. */
import { expect, it } from 'vitest';
import { IMAGE } from '../../fixtures/container-builder.ts';
import type { ContainerRig } from '../../fixtures/container-rig.ts';
import { ranOn } from '../../fixtures/unlike-machines.ts';

export function declareRouting(rig: ContainerRig): void {
  it('`docker build` goes to the builder, and makes an image of the project', async () => {
    const project = rig.project({
      Dockerfile: `FROM ${IMAGE}\nCOPY greeting /\n`,
      greeting: 'hello\n',
    });

    ranOn('builder', await rig.bash(project, 'docker build -t greeter .'));

    expect(await rig.onBuilder('docker run --rm greeter cat /greeting')).toBe('hello\n');
  });
}
