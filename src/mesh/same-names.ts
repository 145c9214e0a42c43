import { ID_CHARS_SHOWN, type NodeId } from '../util/index.ts';
import type { Mesh } from './mesh.ts';
import { freeName } from './rules/free-name.ts';

/** As `freeName`, among the members of the mesh. One without a record here counts as dead. */
export function freeNameIn(mesh: Mesh, joiner: NodeId, name: string): string {
  const others = [...mesh.trust.members.keys()]
    .filter((id) => id !== joiner)
    .map((id) => ({ name: mesh.nameOf(id), state: mesh.member(id)?.state ?? ('dead' as const) }));
  return freeName(name, others);
}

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
