// Copies the running meshwork package, so that it can be sent to another machine.
import { cpSync, mkdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { manifestOf, sha256Of } from '../../client/program-folder.ts';

/** Identifies a build, even if its version is not new. `hash` is of dist/cli.js, which names all other files by content. */
export interface Build {
  readonly version: string;
  readonly hash: string;
}

/** The version of a package, and the hash of its program. @param program its dist/cli.js */
export const buildOf = (program: string): Build => ({
  version: manifestOf(dirname(dirname(program))).version,
  hash: sha256Of(readFileSync(program)),
});

/** Copies the package at `root`, which has all that it needs on every platform. @param to a folder, made if missing */
export function copyPackage(root: string, to: string): void {
  for (const name of ['package.json', ...(manifestOf(root).files ?? [])]) {
    mkdirSync(dirname(join(to, name)), { recursive: true });
    cpSync(join(root, name), join(to, name), { recursive: true });
  }
}
