// A command that is not sure to need a container tool stays on a machine without that tool. If it
// fails there, a notice names the node that has it.
import { CONTAINER_TOOLS, type Containers } from '../../../commands/rules/classes/containers.ts';
import { hasProgram } from '../../../protocol/mesh/facts.ts';
import { cliCommand, escapeControls } from '../../../util/index.ts';
import type { Candidate } from '../../rules/scheduling/candidate.ts';
import type { Watcher } from '../attempt.ts';
import type { Watched } from './watched.ts';

/** So much of a chunk of output is searched again with the next one, since a message may lie across both. */
const OVERLAP_CHARS = 64;
/** What Testcontainers and other libraries say if they find no socket of docker. */
const NO_DOCKER_SOCKET =
  /working container runtime|valid Docker environment|DockerException|rootless Docker|docker\.sock/;

interface MissingTool {
  readonly tool: string;
  /** This machine has its client, but no engine answers. */
  readonly hasClient: boolean;
  /** The name of a node that has it. */
  readonly node: string;
  /** The command is seen to call it, and no other container tool that works here. */
  readonly isCalled: boolean;
  /** Finds output which suggests that the command has missed it. */
  readonly complaints: readonly RegExp[];
}

/**
 * A command that calls the tool gets the notice for any failure, since `2>/dev/null` may have hidden
 * the cause. Most failures of other commands have other causes, so their output has to complain.
 */
class MissingEngines implements Watcher {
  readonly #missing: readonly MissingTool[];
  readonly #sweeps: boolean;
  #lastOutput = '';
  #missed: MissingTool | undefined;

  constructor(missing: readonly MissingTool[], { sweeps }: { readonly sweeps: boolean }) {
    this.#missing = missing;
    this.#sweeps = sweeps;
    this.#missed = missing.find(({ isCalled }) => isCalled);
  }

  read(bytes: Uint8Array): void {
    if (this.#missed !== undefined) return;
    const text = this.#lastOutput + Buffer.from(bytes).toString('latin1');
    this.#lastOutput = text.slice(-OVERLAP_CHARS);
    this.#missed = this.#missing.find(({ complaints }) => complaints.some((one) => one.test(text)));
  }

  causesOfFailure(): string[] {
    if (this.#missed === undefined) return [];
    const { tool, hasClient, node } = this.#missed;
    const lacking = hasClient || this.#sweeps ? `running engine for ${tool}` : tool;
    const remedy = this.#sweeps
      ? `a clean-up there would remove ${node}'s own containers, images or volumes, so only \`${cliCommand(`run --on ${node}`)}\` sends it`
      : `if the command needs it, \`${cliCommand(`run --need tool:${tool}`)}\` (in MCP: requires) runs it there. To say that once, put these words into the project's script or recipe`;
    return [`this machine has no ${lacking}, but ${node} has: ${remedy}`];
  }
}

export function watchEngines({ shared, active, place, isTakenOver }: Watched): Watcher | undefined {
  if (place.node !== shared.self() || isTakenOver) return undefined;
  const { containers, placement } = active.prepared ?? {};
  return missingEnginesOf(shared.origin.candidates(), containers, placement?.bareClientsHere);
}

/**
 * Undefined if no node has a container tool that this one lacks.
 * @param seen what the command is seen to do with such tools
 * @param bareClients those whose engine does not answer the command's shell
 */
export function missingEnginesOf(
  nodes: readonly Candidate[],
  seen: Pick<Containers, 'tools' | 'engineUse'> = { tools: [], engineUse: 'any' },
  bareClients: readonly string[] = [],
): MissingEngines | undefined {
  const here = nodes.find(({ isSelf }) => isSelf)?.facts;
  const others = nodes.filter(({ state, isSelf }) => state !== 'left' && !isSelf);
  const worksHere = (tool: string): boolean =>
    here !== undefined && tool in here.tools && !bareClients.includes(tool);

  const missing = [...CONTAINER_TOOLS].flatMap((tool) => {
    const holders = others.filter(({ facts }) => tool in facts.tools);
    const holder = holders.find(({ reachable }) => reachable) ?? holders[0];
    if (holder === undefined || worksHere(tool)) return [];

    const hasClient = here !== undefined && hasProgram(here, tool);
    const isClientEnough = hasClient && (seen.engineUse === 'none' || seen.engineUse === 'own');
    const isCalled = seen.tools.includes(tool) && !seen.tools.some(worksHere) && !isClientEnough;
    const complaints = [notFoundByShell(tool), ...(tool === 'docker' ? [NO_DOCKER_SOCKET] : [])];
    return { tool, hasClient, node: escapeControls(holder.name), isCalled, complaints };
  });
  const sweeps = seen.engineUse === 'sweeps';
  return missing.length === 0 ? undefined : new MissingEngines(missing, { sweeps });
}

/** What a shell or make says of a program that it can't find. */
const notFoundByShell = (tool: string): RegExp =>
  new RegExp(`: ${tool}: (?:(?:command )?not found|No such file)|not found: ${tool}\\b`, 'i');
