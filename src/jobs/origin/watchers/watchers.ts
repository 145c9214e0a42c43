import type { Watcher } from '../attempt.ts';
import { watchCtest } from './ctest.ts';
import { watchEngines } from './missing-engines.ts';
import { watchSources } from './other-locale.ts';
import { watchLateServers, watchTakenPorts } from './port-advice.ts';
import { watchRedirectedOutput } from './redirected-output.ts';
import { watchTestOutput } from './test-output.ts';
import { watchTreePath } from './tree-path.ts';
import type { Watched } from './watched.ts';

/** Each gives undefined if it has nothing to watch. Their notices come in this order. */
const WATCHERS: readonly ((watched: Watched) => Watcher | undefined)[] = [
  ({ attempt: { sent } }) => ({
    read: (bytes) => sent?.onOutput?.(bytes),
    causesOfFailure: () => sent?.notices({ hasFailed: true }) ?? [],
  }),
  watchTakenPorts,
  watchLateServers,
  watchEngines,
  watchTreePath,
  watchCtest,
  watchTestOutput,
  watchRedirectedOutput,
  watchSources,
];

export function beginWatching(watched: Watched): void {
  const { watchers } = watched.attempt;
  watchers.push(...WATCHERS.flatMap((watch) => watch(watched) ?? []));

  const { streams } = watched.active;
  if (streams === null || watched.isTakenOver) return;
  streams.onOutput = (bytes, name) => {
    for (const watcher of watchers) watcher.read?.(bytes, name);
  };
}
