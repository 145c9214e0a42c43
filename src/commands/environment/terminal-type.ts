import type { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { type JobSpec, TERMINAL_TYPE } from '../../protocol/jobs/job-spec.ts';
import type { Variables } from '../../util/index.ts';

const TERMINFO_FOLDERS = [
  '/usr/share/terminfo',
  '/lib/terminfo',
  '/etc/terminfo',
  '/usr/lib/terminfo',
];
const USUAL_TERMINALS = ['xterm-256color', 'xterm', 'vt100'];

/** Undefined if there is no terminal, or if the user has set TERM by `--env`, so that it must stay. */
export function replaceableTerminalType({
  env,
  named_env: named = [],
}: JobSpec): string | undefined {
  const type = env['TERM'] ?? '';
  const isReplaceable = TERMINAL_TYPE.test(type) && type !== 'dumb' && !named.includes('TERM');
  return isReplaceable ? type : undefined;
}

/** Sets TERM to the submitter's type if this machine knows it, and else to a usual one. */
export async function variablesOfTerminal(
  type: string,
  env: Variables,
  reader: SmallFileReader,
): Promise<Variables> {
  const hasSubmittersType = env['TERM'] === type;
  if (!hasSubmittersType) return {};

  const folders = terminfoFoldersOf(env);
  for (const candidate of [type, ...USUAL_TERMINALS]) {
    if (await isDescribed(candidate, folders, reader)) return { TERM: candidate };
  }
  return {};
}

function terminfoFoldersOf(env: Variables): string[] {
  const listed = env['TERMINFO_DIRS']?.split(':') ?? [];
  const ofAccount = [env['TERMINFO'] ?? '', `${env['HOME']}/.terminfo`, ...listed];
  return [...TERMINFO_FOLDERS, ...ofAccount.filter((folder) => folder.startsWith('/'))];
}

async function isDescribed(
  type: string,
  folders: readonly string[],
  reader: SmallFileReader,
): Promise<boolean> {
  // A terminfo entry is filed under its first letter, which macOS writes as a hexadecimal number
  // (term(5)).
  const letters = [type.charAt(0), type.charCodeAt(0).toString(16)];
  const entries = letters.flatMap((letter) =>
    folders.map((folder) => `${folder}/${letter}/${type}`),
  );
  for (const entry of entries) if (await reader.exists(entry)) return true;
  return false;
}
