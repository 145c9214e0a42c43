// The command line of scripts/test.

export const USAGE = `scripts/test                     the tests that work in one process, and a smoke run of real daemons
scripts/test --ci                the run for each change: all that is cheap, and what fits of the rest into 45 minutes
scripts/test --all               the static checks, and all tests but those of --agents and --arm64
scripts/test --soak              the tests of --all that have a longer form, at full length
scripts/test --changed[=COMMIT]  what a change touches: since COMMIT, else what is not committed, else the last commit
scripts/test --agents            only the real Claude Code, Codex, Gemini CLI and opencode (over a gigabyte to fetch)
scripts/test --arm64             only the packed product, under Node.js for arm64 in qemu

--part I/N, with --all or --soak, runs the I-th of N shares of the test files.
--list, with --ci or --changed, only prints the files of the built product's tests that it would run.
--record, with --ci or --all, writes the times of those files to test/times.json.
TEST_SEED=N repeats the random choices of an earlier run, which has printed its N.

Without an option, nothing is installed but node_modules. The other runs say what they will fetch and install before
they do. Tests whose needs the machine lacks are skipped and listed. The last line is "N passed, N failed".`;

const KINDS = ['ci', 'all', 'soak', 'changed', 'agents', 'arm64'];
/** The further options, and the kinds of run that take them. */
const KINDS_OF_OPTION = { part: ['all', 'soak'], list: ['ci', 'changed'], record: ['ci', 'all'] };

export class UsageError extends Error {}

function parsePart(text) {
  const [, index, count] = /^(\d+)\/(\d+)$/.exec(text ?? '')?.map(Number) ?? [];
  if (!(index >= 1 && index <= count))
    throw new UsageError('--part takes I/N with I from 1 to N, as in --part 2/4');
  return { index, count };
}

/**
 * @returns `kind` is `short`, `help` or one of KINDS. `part` is `{ index, count }`, and 1 of 1 for a
 *   whole run. `since` is the commit of `--changed`, if one is named. `onlyLists` and `records`
 *   stand for `--list` and `--record`
 * @throws UsageError
 */
export function parseOptions(words) {
  const kinds = new Set();
  const further = new Set();
  let part = { index: 1, count: 1 };
  let since = null;

  const left = [...words];
  while (left.length > 0) {
    const word = left.shift();
    const [, name, value] = /^--([^=]+)(?:=(.+))?$/.exec(word) ?? [];
    if (name === 'help' || word === '-h') return { kind: 'help' };
    const isKnown = KINDS.includes(name) || Object.hasOwn(KINDS_OF_OPTION, name);
    const takesValue = name === 'part' || name === 'changed';
    if (!isKnown || (value !== undefined && !takesValue))
      throw new UsageError(`${word} is no option of this script`);

    (KINDS.includes(name) ? kinds : further).add(name);
    if (name === 'part') part = parsePart(value ?? left.shift());
    if (name === 'changed') since = value ?? null;
  }

  const [kind = 'short', other] = kinds;
  if (other !== undefined) throw new UsageError(`--${kind} and --${other} do not go together`);
  for (const name of further)
    if (!KINDS_OF_OPTION[name].includes(kind))
      throw new UsageError(`--${name} needs --${KINDS_OF_OPTION[name].join(' or --')}`);
  return { kind, part, since, onlyLists: further.has('list'), records: further.has('record') };
}
