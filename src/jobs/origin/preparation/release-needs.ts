// Keeps a job from the nodes of earlier releases, which would run it without one of its options.
import type { ReleaseNeed } from '../../../commands/rules/placement-request.ts';
import { type Feature, FEATURES, isTooOldFor } from '../../../protocol/features.ts';
import type { ByOption } from '../../../protocol/jobs/job-options.ts';
import type { JobSpec } from '../../../protocol/jobs/job-spec.ts';
import type { ThisNode } from '../../../mesh/index.ts';

type Need = ReleaseNeed | undefined;
type Links = Pick<ThisNode, 'link'>;

/** Every release obeys these, or can do without them. */
type OfProcess = 'env' | 'named_env' | 'timeout_ms' | 'merge' | 'stdin' | 'durable' | 'shell';
type OfPlace = 'target' | 'requires' | 'sync' | 'ports' | 'in_home';
type OfOrigin = 'retries' | 'idempotent' | 'priority';

/** @param lack follows "has an earlier release, which" */
export const needOf = (feature: Feature, lack: string, { link }: Links): ReleaseNeed => ({
  since: FEATURES[feature].since,
  isOlder: (node) => isTooOldFor(link(node), feature),
  lack,
});

/** One need is enough: a node that has the newest feature has the others. */
export const newestNeed = (needs: readonly (Need | false)[]): Need =>
  needs.flatMap((need) => need || []).toSorted((a, b) => b.since - a.since)[0];

export function newerReleaseNeed(spec: JobSpec, links: Links): Need {
  const { locks = [], unrecorded, group, durable, terminal } = spec;
  const needs: ByOption<Need | false, OfProcess | OfPlace | OfOrigin> = {
    locks: locks.length > 0 && needOf('locks', 'knows no locks', links),
    unrecorded: unrecorded === true && needOf('unrecordedOutput', 'records every shell', links),
    group: group !== undefined && needOf('groups', 'takes no groups of commands', links),
    terminal:
      durable && terminal !== null && needOf('steering', 'keeps no terminal for `attach`', links),
  };
  return newestNeed(Object.values(needs));
}
