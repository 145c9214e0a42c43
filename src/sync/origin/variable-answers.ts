// For each other node, the user's standing answer about this machine's secret variables. It holds in
// all projects, and for variables that appear later. A node that is not listed has no answer.
import { z } from 'zod';
import type { NodeId } from '../../util/index.ts';
import type { SecretDecision } from '../../commands/rules/secrets/secret-files.ts';
import { nodeIdSchema } from '../../protocol/mesh/trust.ts';
import { readSecretsFile, writeSecretsFile } from './secrets-files.ts';

const storedSchema = z.record(nodeIdSchema, z.enum(['send', 'skip']));

export class VariableAnswers {
  readonly #path: string;

  constructor(path: string) {
    this.#path = path;
  }

  /** @throws MeshError `bad_config` */
  of(node: NodeId): SecretDecision | undefined {
    return this.#read()[node];
  }

  /**
   * @param answer null forgets it
   * @returns the nodes that had another answer, or none
   * @throws MeshError `bad_config`, `io`
   */
  set(nodes: readonly NodeId[], answer: SecretDecision | null): NodeId[] {
    const stored = this.#read();
    const changed = nodes.filter((node) => (stored[node] ?? null) !== answer);
    for (const node of changed) {
      if (answer === null) delete stored[node];
      else stored[node] = answer;
    }
    if (changed.length > 0) writeSecretsFile(this.#path, stored);
    return changed;
  }

  #read(): Record<NodeId, SecretDecision> {
    return readSecretsFile(this.#path, storedSchema) ?? {};
  }
}
