// A package's build script may run the bundler of a front end, and embed what that makes.
import { resolve } from 'node:path';
import { fromPrograms } from '../../toolchains/tables/collect.ts';
import { manifestsOfCall } from '../database-clients.ts';
import type { Caller } from './tool-calls.ts';

const BUILD_SCRIPTS = new Map(Object.entries(fromPrograms(({ buildScript }) => buildScript)));

/** The text of each build script that the command may run. A package that it names may need any other. */
export async function buildScriptsOf({ calls, reader }: Caller): Promise<string> {
  const scripts = calls.map(async (call) => {
    const script = BUILD_SCRIPTS.get(call.program);
    if (script === undefined) return [];
    const ofAll = { ...call, words: [], operands: [] };
    const manifests = await manifestsOfCall(ofAll, script.beside, '/', reader);
    return Promise.all(manifests.map(({ path }) => reader.text(resolve(path, '..', script.name))));
  });
  return (await Promise.all(scripts)).flat().join('\n');
}
