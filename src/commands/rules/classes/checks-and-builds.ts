import { changesFiles } from '../line-needs.ts';
import type { Invocation, OtherWord, Walk } from '../shell/command-walk.ts';
import { scriptCallOf } from '../shell/package-scripts.ts';
import { isListedAmong } from './class-lists.ts';
import type { WorkingCommand } from './invocation-class.ts';
import { classOfUnknownProgram } from './named-work.ts';
import { saysMakes, saysMore } from './names.ts';
import { namesCheckOrBuild, tasksOf } from './tasks.ts';

/** The tasks of make and their like pass here. Whether they are known is a question of its own. */
export function onlyChecksBuildsAndTasks(walk: Walk, working: readonly WorkingCommand[]): boolean {
  if (walk.hasSyntaxError || working.every((one) => one.class === 'light')) return false;
  if (walk.otherWords.some(appendsToFile)) return false;

  return working.every((one) =>
    one.class === 'light'
      ? isHarmless(one.invocation)
      : checksOrBuilds(one) || checkPreparedBy(one.invocation, working) !== null,
  );
}

/** A second run would append its output once more. */
const appendsToFile = ({ place, word, scripts }: OtherWord): boolean =>
  place.endsWith('>>') && !word.text.startsWith('/dev/') && !isInKnownScript(scripts);

/** A package script such as `build` vouches for its commands, but not for other scripts. */
export const isInKnownScript = (scripts: readonly string[]): boolean =>
  namesCheckOrBuild(scripts.at(-1) ?? '');

/**
 * The package script that is named as a check, and comes to this call on its way to a known tool,
 * through whichever other scripts: `test` calls `suite`, which is `node fixtures.js && vitest`. The
 * call then counts as if it stood in `test` itself. Null if there is no such script, or if one on
 * the way has a name such as `db:reset`.
 */
export function checkPreparedBy(call: Invocation, line: readonly WorkingCommand[]): string | null {
  const checks = call.scripts.filter((name) => namesCheckOrBuild(name) && !saysMakes(name));
  if (checks.length === 0 || call.scripts.some(saysMore)) return null;

  const later = line.slice(line.findIndex(({ invocation }) => invocation === call) + 1);
  const scriptsOfTools = later.filter(isListedWork).flatMap(({ invocation }) => invocation.scripts);
  return checks.find((name) => scriptsOfTools.includes(name)) ?? null;
}

function checksOrBuilds(command: WorkingCommand): boolean {
  const { name, args, scripts } = command.invocation;
  if (tasksOf(command.invocation) !== null) return true;

  const unreadScript = scriptCallOf(name, args);
  if (unreadScript !== null) return namesCheckOrBuild(unreadScript.name);

  const isNamed = classOfUnknownProgram(command.invocation)?.class === 'heavy';
  return isListedWork(command) || isNamed || isInKnownScript(scripts);
}

export const isListedWork = ({ pattern }: WorkingCommand): boolean =>
  pattern !== null && (isListedAmong('checks', pattern) || isListedAmong('builds', pattern));

const APPEND_OPTION = /^-\w*a|^--append$/;

/** Whether a light command leaves the same behind if it runs twice. */
export function isHarmless(invocation: Invocation): boolean {
  const { name, args, scripts } = invocation;
  if (isInKnownScript(scripts) || name === 'mkdir' || name === 'touch') return true;
  if (name === 'tee') return !args.some(({ text }) => APPEND_OPTION.test(text));
  return !changesFiles(invocation);
}
