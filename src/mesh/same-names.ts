import { ID_CHARS_SHOWN } from '../util/index.ts';

/**
 * For each name that several nodes have, a line that tells people how to tell these nodes apart.
 */
export function sameNameNotices(
  nodes: readonly { readonly id: string; readonly name: string }[],
): string[] {
  return [...new Set(nodes.map(({ name }) => name))].flatMap((name) => {
    const ids = nodes
      .filter((node) => node.name === name)
      .map(({ id }) => id.slice(0, ID_CHARS_SHOWN));
    if (ids.length === 1) return [];
    return `${ids.length} nodes are called ${name}: give the id of the one you mean (${ids.join(', ')}), or rename one by \`meshwork rename NAME\` there`;
  });
}
