// macOS removes the DYLD_* variables whenever it starts /bin/sh, so a catcher that is a shell
// script never sees them. It gets a copy instead: from the run's first process, or from the catcher
// within Node.js or pytest that has called it.
import type { Command } from '../client/types.ts';
import { system } from '../platform/system/this-system.ts';
import { isDyldVariable } from '../util/index.ts';
import { lineOf, shellWords } from './shell-lines.ts';
import type { Variables } from './variables.ts';

/** This holds the arguments for `export`. The catchers know it by this name, too. */
export const LOADER_COPY = 'MW_LOADER_VARIABLES';

export const LOADER_NOTICE =
  'the command runs whole, since it sets DYLD_* variables, which macOS would remove on their way through meshwork. To spread it, give them with --env instead';

export function copyOfLoaderVariables(env: Variables): Record<string, string> {
  const names = Object.keys(env).filter(isDyldVariable);
  const assignments = names.map((name) => `${name}=${env[name]}`);
  return names.length === 0 ? {} : { [LOADER_COPY]: shellWords(assignments) };
}

/** The copy would miss what the command's own line sets, so its PATH must have no catcher. */
export const wouldLoseLoaderVariables = (command: Command): boolean =>
  system.protectsOwnPrograms && /\bDYLD_\w/.test(lineOf(command));
