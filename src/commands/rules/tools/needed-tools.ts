import { byNames, wordSet, wordsIn } from '../../../util/index.ts';
import { fromPrograms, programsWith } from '../../../toolchains/tables/collect.ts';
import type { Invocation } from '../shell/command-walk.ts';

/** If a line needs more tools, only the first ones are required of a node. */
export const REQUIRED_TOOLS_MAX = 32;
const TOOL_CHARS_MAX = 64;

/** Shell builtins, which need no executable: POSIX 2.14 and bash(1) SHELL BUILTIN COMMANDS. */
const BUILTINS =
  wordSet(`. : [ alias bg bind break builtin caller cd command compgen complete compopt continue declare dirs disown echo enable
  eval exec exit export false fc fg getopts hash help history jobs kill let local logout mapfile popd printf pushd pwd
  read readarray readonly return set shift shopt source suspend test time times trap true type typeset ulimit umask
  unalias unset wait [[ ((`);

export const isBuiltin = (name: string): boolean => BUILTINS.has(name);

const IMPLIED: ReadonlyMap<string, readonly string[]> = byNames({
  'sbt ant lein': ['java'],
  ...fromPrograms(({ needs }) => (needs === undefined ? undefined : [needs])),
});

const NEVER_PRIVATE = new Set([
  ...programsWith('isAlwaysInPath'),
  ...wordsIn('docker podman git bash ffmpeg'),
]);

/** The executables that PATH must have, in order. */
export function toolsOf(invocations: readonly Invocation[]): string[] {
  const tools = new Set(invocations.flatMap(toolsOfCall).filter(isNameOfTool));
  return [...tools].slice(0, REQUIRED_TOOLS_MAX);
}

function toolsOfCall({ name, program, onPath, hasOwnSearchPath }: Invocation): readonly string[] {
  const implied = IMPLIED.get(program) ?? [];
  const isNeeded = (onPath && !BUILTINS.has(name)) || (hasOwnSearchPath && NEVER_PRIVATE.has(name));
  return isNeeded ? [name, ...implied] : implied;
}

const isNameOfTool = (word: string): boolean =>
  word.length <= TOOL_CHARS_MAX && /^[\w.+@[-]+$/.test(word);
