// An origin that knows chunks by their CRC-32 relies on each executor to check the whole file.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { MIB } from '../../src/util/units.ts';
import { listedContent, withSameCrc } from '../fixtures/crc-collision.ts';
import { PATIENT, TestMesh } from '../fixtures/nodes.ts';
import { buildAt, ELEVENTH_RELEASE, hasCommit, THIRD_RELEASE } from '../fixtures/other-builds.ts';

it.runIf(hasCommit(THIRD_RELEASE)).each([
  { release: 'the first release with rounds', commit: THIRD_RELEASE },
  { release: 'release 1.7.0', commit: ELEVENTH_RELEASE },
])('edits that keep a checksum travel both ways with a node of $release', async ({ commit }) => {
  const mesh = await TestMesh.start(['desk', 'tower'], {
    builds: { tower: buildAt(commit).cli },
    env: { desk: PATIENT },
  });
  onTestFinished(() => mesh.stop());
  const project = mesh.folder('project');
  const there = (line: string): Promise<string> =>
    mesh.node('desk').must(['run', '--on', 'tower', '--', line], { cwd: project });

  const old = listedContent();
  writeFileSync(join(project, '.meshwork.toml'), '');
  for (const name of ['image', 'old']) writeFileSync(join(project, name), old);
  await there('true');

  const colliding = withSameCrc(old, 4 * MIB);
  for (const name of ['image', 'new']) writeFileSync(join(project, name), colliding);
  await there('cmp image new && cp old image');
  expect(readFileSync(join(project, 'image')).equals(old)).toBe(true);
});
