import { escapeControls } from '../../util/index.ts';
import type { NodeView } from '../rules/scheduling/candidate.ts';

export const clusterNotices = (
  nodes: readonly Pick<NodeView, 'facts' | 'load' | 'reachable'>[],
): string[] =>
  nodes.flatMap(({ facts, load, reachable }) =>
    reachable && load?.cluster !== undefined && load.cluster !== ''
      ? `${facts.name}: ${escapeControls(load.cluster)}`
      : [],
  );
