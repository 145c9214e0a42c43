// Leaves out the lines that add no check to earlier ones, so that `init` offers each check once.
import { isDeepStrictEqual } from 'node:util';
import { isMainTask } from './candidate-lines.ts';
import type { ProjectLine } from './project-lines.ts';

const WHOLE_FOLDER = / \.(?:\/\.\.\.)?$/;

/**
 * Of lines that reach the same check, the first counts.
 * @param given these are compared in any case, and are not returned
 */
export function distinctLines(
  lines: readonly ProjectLine[],
  given: readonly ProjectLine[] = [],
): ProjectLine[] {
  const kept = [...given];
  for (const one of lines) if (addsCheck(one, kept) && !isCalledByTask(one, kept)) kept.push(one);

  return kept.slice(given.length).map((one) => {
    const alike = lines.filter(
      (other) => other !== one && isDeepStrictEqual(other.calls, one.calls),
    );
    return { ...one, synonyms: alike.filter((it) => !kept.includes(it)).map(({ line }) => line) };
  });
}

const addsCheck = ({ checks }: ProjectLine, earlier: readonly ProjectLine[]): boolean =>
  checks.some((check) => !earlier.some((one) => one.checks.includes(check)));

/** If `make lint` runs `mypy src`, then nobody runs `mypy .` in that project. */
function isCalledByTask(
  { line, runs, runsTests, calls: [call] }: ProjectLine,
  earlier: readonly ProjectLine[],
): boolean {
  if (call === undefined || !line.endsWith(runs.join('; '))) return false;
  const start = `${call.replace(WHOLE_FOLDER, '')} `;
  // A pass of `go test $(ARGS)` holds for no other line, so the node would never be trusted with the suite.
  const standsForIt = (other: string): boolean =>
    `${other} `.startsWith(start) && !(runsTests && other.includes('$'));
  return earlier.filter((one) => isMainTask(one.line)).some(({ calls }) => calls.some(standsForIt));
}
