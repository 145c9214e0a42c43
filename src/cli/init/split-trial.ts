// Finds out by one split run whether `[split] auto` would gain time for a suite.
import type { ComparedRun } from '../../client/compare/comparison.ts';
import type { RunObject } from '../../client/types.ts';
import { readSplitFacts } from '../../split/split-facts.ts';
import { splitJobOf } from '../../split/split-job.ts';
import { formatDuration, MeshError } from '../../util/index.ts';
import { say, type Session, specOf } from './session.ts';

/** A split run counts as clearly quicker if it takes at most this share of the quickest whole run. */
const TIME_SHARE_MAX = 0.75;

/** @param whole the quickest run of the whole suite that has passed */
export async function paysToSplit(
  session: Session,
  line: string,
  whole: ComparedRun,
): Promise<boolean> {
  const { api, program, signal } = session;
  const spec = await splitJobOf(api, specOf(session, line), program);
  if (typeof spec === 'string') {
    say(session, `  ${spec}`);
    return false;
  }

  const drop = (): void => undefined;
  const job = api.submit(spec, { stdin: null, onStdout: drop, onStderr: drop });
  const cancel = (): void => job.cancel('SIGINT');
  signal.addEventListener('abort', cancel);
  const run: RunObject = await job.result.finally(() =>
    signal.removeEventListener('abort', cancel),
  );
  if (signal.aborted) throw new MeshError('cancelled', 'the split run was stopped');

  const { tests } = (await readSplitFacts(program.home, spec.batch)) ?? {};
  const isSame =
    run.success === true &&
    tests !== undefined &&
    tests.passed === whole.tests?.passed &&
    tests.skipped === (whole.tests.skipped ?? 0);
  if (!isSame) {
    say(session, '  It did not give the same counts, so the suite stays whole.');
    return false;
  }

  const isQuicker = run.duration_ms <= whole.duration_ms * TIME_SHARE_MAX;
  const times = `${formatDuration(run.duration_ms)} instead of ${formatDuration(whole.duration_ms)}`;
  say(
    session,
    `  It gave the same counts, in ${times}.${isQuicker ? '' : ' That gains too little.'}`,
  );
  return isQuicker;
}
