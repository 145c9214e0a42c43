// A test preset may name files for ctest's JUnit report and its log. ctest tells nobody of them,
// and the report that meshwork asks for would take the place of the user's. So this one setting is
// read from the presets themselves.
import { presetWithParents } from '../../../../commands/tools/cmake-presets.ts';
import { textIfReadable } from '../../../../platform/files/if-there.ts';
import type { CtestArguments } from './arguments.ts';

/**
 * Also true if the preset, or one that it inherits from, is not found, as in a file that is
 * included by a macro.
 */
export function presetMayWriteFiles(args: CtestArguments, cwd: string): boolean {
  const chosen = args.valueOf('--preset');
  if (chosen === undefined) return false;
  const presetsFile = args.valueOf('--presets-file');
  const presets = presetWithParents(
    'testPresets',
    chosen,
    cwd,
    textIfReadable,
    presetsFile === undefined ? undefined : [presetsFile],
  );
  return presets?.some(({ output }) => output?.outputJUnitFile || output?.outputLogFile) ?? true;
}
