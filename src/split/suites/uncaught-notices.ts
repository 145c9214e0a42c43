// What a split run says if its command has started no test runner that a catcher knows.
import type { SplitSettings } from '../project-split.ts';

const NONE_STARTED = 'no runner that meshwork knows was started here';
const WHEN_CUSTOM_LINES_APPLY =
  "the lines of [split] replace only their runner alone, or what `command` there names, typed in the project's root";

/**
 * For a command whose build tool has compiled nothing. That may as well have run the project's own
 * suite, as `make check` does.
 */
export function nothingSpreadNotice({ run }: SplitSettings): string {
  const seen = 'meshwork saw no compilation, and no test runner that it knows';
  if (run === null) return `nothing was spread: ${seen}`;
  return `the suite runs whole: ${seen}; ${WHEN_CUSTOM_LINES_APPLY}`;
}

/** For a command that has called no build tool either. */
export function nothingCaughtNotice({ run }: SplitSettings, junit: string | undefined): string {
  const unwritten = junit === undefined ? '' : `, and ${junit} is not written`;
  const remedy =
    run === null ? '[split] in .meshwork.toml can describe another' : WHEN_CUSTOM_LINES_APPLY;
  return `the suite runs whole${unwritten}: ${NONE_STARTED}; ${remedy}`;
}

export const unwrittenJunitNotice = (junit: string): string =>
  `${junit} is not written: ${NONE_STARTED}`;
