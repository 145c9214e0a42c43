// Tells whether a line is known to do nothing but check and build, so that it can be run again.
import type { CommandClass } from '../../settings/rules/command-pattern.ts';
import type { Invocation, Walk } from './command-walk.ts';
import { defaultClassTexts } from './default-class-patterns.ts';
import { isChange, needsOf } from './line-needs.ts';
import { scriptCallOf } from './package-runner.ts';
import { namesCheckOrBuild, tasksOf } from './tasks.ts';

/** A command of the line that does more than start other commands. */
export interface Part {
  readonly invocation: Invocation;
  readonly class: CommandClass;
  /** The built-in pattern that fits it, if any. */
  readonly listed: { readonly pattern: string } | null;
}

/** The tasks of make and their like pass here. Whether they are known is a question of its own. */
export function onlyChecksBuildsAndTasks(walk: Walk, parts: readonly Part[]): boolean {
  if (walk.hasSyntaxError || parts.every((part) => part.class === 'light')) return false;

  const appends = walk.otherWords.some(
    ({ place, word, scripts }) =>
      place.endsWith('>>') && !word.text.startsWith('/dev/') && !isInKnownScript(scripts),
  );
  const isKnown = (part: Part): boolean =>
    part.class === 'light' ? isHarmless(part.invocation, walk) : checksOrBuilds(part);
  return !appends && parts.every(isKnown);
}

/** A package script such as `build` vouches for its commands, but not for other scripts. */
const isInKnownScript = (scripts: readonly string[]): boolean =>
  namesCheckOrBuild(scripts.at(-1) ?? '');

function checksOrBuilds({ invocation, listed }: Part): boolean {
  const { name, args, scripts } = invocation;
  if (tasksOf(invocation) !== null) return true;

  const unreadScript = scriptCallOf(name, args);
  if (unreadScript !== null) return namesCheckOrBuild(unreadScript.name);

  const line = `\n${listed?.pattern}\n`;
  const { checks, builds } = defaultClassTexts;
  return checks.includes(line) || builds.includes(line) || isInKnownScript(scripts);
}

/** Whether a light command leaves the same behind if it runs twice. */
function isHarmless(invocation: Invocation, walk: Walk): boolean {
  const { name, args, scripts } = invocation;
  if (isInKnownScript(scripts) || name === 'mkdir' || name === 'touch') return true;
  if (name === 'tee') return !args.some(({ text }) => /^-\w*a|^--append$/.test(text));

  const { files } = needsOf({ ...walk, invocations: [invocation], otherWords: [] });
  return !files.some(isChange);
}
