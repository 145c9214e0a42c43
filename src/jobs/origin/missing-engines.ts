// A command that is not sure to need a container tool stays on a machine without that tool. If it
// fails there, a notice names the node that has it.
import { CONTAINER_TOOLS } from '../../commands/rules/classes/containers.ts';
import { hasBareClient } from '../../protocol/mesh/facts.ts';
import { cliCommand, escapeControls } from '../../util/index.ts';
import type { Candidate } from '../rules/scheduling/candidate.ts';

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
  /** Finds output which suggests that the command has missed it. */
  readonly complaints: readonly RegExp[];
}

/** Most failures have other causes, so the output has to complain of the tool. */
export class MissingEngines {
  readonly #missing: readonly MissingTool[];
  #lastOutput = '';
  #missed: MissingTool | undefined;

  constructor(missing: readonly MissingTool[]) {
    this.#missing = missing;
  }

  read(bytes: Uint8Array): void {
    if (this.#missed !== undefined) return;
    const text = this.#lastOutput + Buffer.from(bytes).toString('latin1');
    this.#lastOutput = text.slice(-OVERLAP_CHARS);
    this.#missed = this.#missing.find(({ complaints }) => complaints.some((one) => one.test(text)));
  }

  /** The notices for the attempt if it has failed. */
  notices(): string[] {
    if (this.#missed === undefined) return [];
    const { tool, hasClient, node } = this.#missed;
    const lacking = hasClient ? `running engine for ${tool}` : tool;
    const remedy = `\`${cliCommand(`run --need tool:${tool}`)}\` (in MCP: requires) runs the command there. To say that once, put these words into the project's script or recipe`;
    return [`this machine has no ${lacking}, but ${node} has: ${remedy}`];
  }
}

/**
 * For an attempt on this machine. Undefined if no node has a container tool that this one lacks.
 * @param seenTools those that the command is seen to call
 */
export function missingEnginesOf(
  nodes: readonly Candidate[],
  seenTools: readonly string[] = [],
): MissingEngines | undefined {
  const members = nodes.filter(({ state }) => state !== 'left');
  const missing = [...CONTAINER_TOOLS].flatMap((tool) => {
    const holders = members.filter(({ facts }) => tool in facts.tools);
    const holder = holders.find(({ reachable }) => reachable) ?? holders[0];
    if (holder === undefined || holders.some(({ isSelf }) => isSelf)) return [];

    const complaint = complaintAbout(tool, seenTools.includes(tool));
    const complaints = tool === 'docker' ? [complaint, NO_DOCKER_SOCKET] : [complaint];
    const hasClient = members.some(({ isSelf, facts }) => isSelf && hasBareClient(facts, tool));
    return { tool, hasClient, node: escapeControls(holder.name), complaints };
  });
  return missing.length === 0 ? undefined : new MissingEngines(missing);
}

/** A script that calls the tool may complain in its own words. Otherwise only a shell or make counts. */
const complaintAbout = (tool: string, isSeenInCommand: boolean): RegExp =>
  isSeenInCommand
    ? new RegExp(`\\b${tool}(?![\\w-])`, 'i')
    : new RegExp(`: ${tool}: (?:(?:command )?not found|No such file)|not found: ${tool}\\b`, 'i');
