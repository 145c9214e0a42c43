import { rmSync } from 'node:fs';
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest';
import { writtenPaths } from '../../src/settings/home-contents.ts';
import { resolveHome } from '../../src/settings/home-paths.ts';
import { TestMesh, type TestNode } from '../fixtures/nodes.ts';

const HINT = 'stands idle';

let mesh: TestMesh;
let mac: TestNode;

beforeAll(async () => {
  mesh = await TestMesh.start(['mac', 'builder'], {
    facts: { mac: { os: 'darwin', arch: 'arm64' }, builder: { os: 'linux', arch: 'x64' } },
  });
  mac = mesh.node('mac');
});
beforeEach(async () => {
  rmSync(resolveHome(mac.home, {}).builderHintGiven, { force: true });
  await mesh.linked();
});
afterAll(() => mesh.stop());

it('`status` on a Mac says once that the Linux builder stands idle, and how to use it', async () => {
  expect(await mac.must(['status'])).toMatch(
    /^! builder stands idle.*\[route\] os = "any".*meshwork run --os linux/m,
  );
  expect(await mac.must(['status'])).not.toContain(HINT);
});

it('the note that the hint about a builder was given is among the files that go with the node', async () => {
  await mac.must(['status']);
  const isOfNode = true;
  const removedWithNode = writtenPaths(mac.home, isOfNode);
  expect(removedWithNode).toContain('builder-hint-given');
});

it('`status --json` and `status --short` neither give nor use up the hint about a builder', async () => {
  expect(JSON.stringify(await mac.json(['status']))).not.toContain(HINT);
  expect(await mac.must(['status', '--short'])).not.toContain(HINT);
  expect(await mac.must(['status'])).toContain(HINT);
});

it('`status` on Linux gives no hint about a builder', async () => {
  expect(await mesh.node('builder').must(['status'])).not.toContain(HINT);
});

it('`status` does not advise a builder that is drained', async () => {
  await mesh.node('builder').must(['drain']);
  onTestFinished(async () => {
    await mesh.node('builder').must(['undrain']);
    await mac.sees('the end of the drain', ({ nodes }) =>
      nodes.every((node) => node['draining'] !== true),
    );
  });
  await mac.sees('the drained builder', ({ nodes }) =>
    nodes.some((node) => node['draining'] === true),
  );
  expect(await mac.must(['status'])).not.toContain(HINT);
});
