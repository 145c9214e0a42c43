import { escapeControls } from '../../util/escape.ts';
import type { NodeView } from '../rules/scheduling/candidate.ts';

/** Makes a notice for `status` and `explain` of each reachable node that has something to say about its cluster. */
export const clusterNotices = (nodes: readonly Pick<NodeView, 'facts' | 'load' | 'reachable'>[]): string[] =>
  nodes.flatMap(({ facts, load, reachable }) =>
    reachable && load?.cluster !== undefined && load.cluster !== ''
      ? `${facts.name}: ${escapeControls(load.cluster)}`
      : [],
  );
