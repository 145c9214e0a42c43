import type { ApiClient, JobRecord } from '../../client/types.ts';
import { printDimError, printError } from '../output/print.ts';
import { DaemonAwayReporter } from '../run/daemon-away.ts';
import { withLiveNotices } from '../run/live-notices.ts';
import { WaitLine } from '../run/wait-line.ts';

/** Shows the reasons until `ended` has settled. Without a terminal, only a lost node is reported. */
export function withWaitReasons<T>(api: ApiClient, job: string, ended: Promise<T>): Promise<T> {
  if (!process.stderr.isTTY) return withLiveNotices(api, job, ended, { only: 'reach' });

  const line = new WaitLine(process.stderr, printError);
  const onRecord = ({ state, executed_on: node, detail, away }: JobRecord): void => {
    if (state === 'finished' || away !== undefined) line.clear();
    else line.onEvent({ kind: 'state', state, node, detail });
  };

  const isTerminal = true;
  const daemon = new DaemonAwayReporter((text) => {
    line.clear();
    printDimError(text);
  }, isTerminal);
  const onAsked = (answer: Promise<JobRecord | null>): void => {
    // The poll itself throws any error.
    const isBack = answer.then(Boolean, () => false);
    void daemon.report(isBack, 'Ctrl-C leaves the job alone');
  };

  const watch = { only: 'reach', onAsked, onRecord } as const;
  return withLiveNotices(api, job, ended, watch).finally(() => line.clear());
}
