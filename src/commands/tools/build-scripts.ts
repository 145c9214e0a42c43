// A crate's `build.rs` may run the bundler of a front end, and embed what that makes.
import { resolve } from 'node:path';
import { CARGO_MANIFESTS } from '../../toolchains/cargo.ts';
import { TOML_MEMBERS, TOML_PATH } from '../../toolchains/forms/tool-reads.ts';
import { manifestsOfCall } from '../database-clients.ts';
import type { Caller } from './tool-calls.ts';

const WITH_PATH_DEPENDENCIES = { ...CARGO_MANIFESTS, members: [TOML_MEMBERS, TOML_PATH] };

/** The text of each `build.rs` that the command may run. The member of `-p` may need any other. */
export async function buildScriptsOf({ calls, reader }: Caller): Promise<string> {
  const manifests = await Promise.all(
    calls
      .filter(({ program }) => program === 'cargo')
      .map((call) => ({ ...call, words: [], operands: [] }))
      .map((call) => manifestsOfCall(call, WITH_PATH_DEPENDENCIES, '/', reader)),
  );
  const scripts = manifests.flat().map(({ path }) => reader.text(resolve(path, '../build.rs')));
  return (await Promise.all(scripts)).join('\n');
}
