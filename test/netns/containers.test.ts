/** Work with real container engines. All these tests share one start of them, and so one file. */
import { afterAll, beforeAll, describe } from 'vitest';
import { findEngines } from '../fixtures/container-builder.ts';
import { ContainerRig } from '../fixtures/container-rig.ts';
import { declareBuilds } from './containers/builds.ts';
import { declareEngines } from './containers/engines.ts';
import { declareLasting } from './containers/lasting.ts';
import { declareOwners } from './containers/owners.ts';
import { declareRouting } from './containers/routing.ts';
import { declareTwoMacs } from './containers/two-macs.ts';

const engines = findEngines();

describe.skipIf(engines === null)('a Mac with a builder that has docker and podman', () => {
  const rig = new ContainerRig();
  beforeAll(async () => {
    if (engines !== null) await rig.start(engines);
  });
  afterAll(() => rig.stop());

  describe('containers that last', () => declareLasting(rig));
  describe('the context of a build', () => declareBuilds(rig));
  describe('files of other users', () => declareOwners(rig));
  describe('the way to the engine', () => declareRouting(rig));
  describe('an engine that does not answer', () => declareEngines(rig, engines));
  // The laptop stays a member of the mesh, so this comes last.
  describe('two Macs', () => declareTwoMacs(rig));
});
