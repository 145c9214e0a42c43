// A node's record lists only the tools that meshwork knows. For others, this asks the node.
import { outputOf } from '../../platform/run-program.ts';
import { KIB, MS_PER_SECOND } from '../../util/index.ts';
import type { ApiClient, JobSpec } from '../types.ts';
import type { ComparisonOptions } from './comparison.ts';
import { runOnce, type SingleRun, specOn } from './single-run.ts';

const NAMES_MAX = 128;
const LOOKUP_MS_MAX = 30 * MS_PER_SECOND;
const LOOKUP_BYTES_MAX = 64 * KIB;

const NAME = String.raw`(?<![\w+.-])(\w[\w+-]{0,63})`;
const PLAIN_NAME = new RegExp(`^${NAME}$`);
/** These may be loose, since each name is looked up on both machines. */
const SIGNS = [
  String.raw`${NAME}['"]?:? (?:is |was |command |executable (?:file )?)?(?:not (?:found|installed|available)|missing|required|no such file|ENOENT)`,
  String.raw`\b(?:not found:|directory:|needs?|requires?|missing|no) ['"]?${NAME}`,
].map((sign) => new RegExp(sign, 'gi'));

/** The words of which an output says that they are missing or needed. */
export const namesMissedIn = (output: string): string[] =>
  SIGNS.flatMap((sign) => Array.from(output.matchAll(sign), ([, name = '']) => name));

const lookupOf = (names: readonly string[]): string =>
  `for name in ${names.join(' ')}; do command -v "$name" >/dev/null && echo "$name"; done; true`;

interface Suspects {
  readonly there: SingleRun;
  /** The programs that the command calls. */
  readonly programs: readonly string[];
}

/** Of the programs that the run has missed or the command calls, those that only this machine has. */
export async function toolsLackedBy(
  api: ApiClient,
  spec: JobSpec,
  { there: { node, output }, programs }: Suspects,
  { signal, consent }: ComparisonOptions,
): Promise<string[]> {
  const named = new Set([...programs, ...namesMissedIn(output)]);
  const names = [...named].filter((name) => PLAIN_NAME.test(name)).slice(0, NAMES_MAX);
  const listed = await outputOf({
    file: '/bin/sh',
    args: ['-c', lookupOf(names)],
    cwd: spec.cwd,
    env: process.env,
    timeoutMs: LOOKUP_MS_MAX,
    outputBytesMax: LOOKUP_BYTES_MAX,
    isUrgent: true,
  });
  const foundHere = listed?.split('\n').filter(Boolean) ?? [];
  if (foundHere.length === 0) return [];

  const command = { kind: 'line', line: lookupOf(foundHere) } as const;
  const quietly = { consent, ...(signal && { signal }) };
  const lookup = await runOnce(api, { ...specOn(spec, node), command }, node, quietly);
  if (lookup.fault !== null || lookup.exitCode !== 0) return [];
  const foundThere = lookup.output.split('\n');
  return foundHere.filter((name) => !foundThere.includes(name));
}
