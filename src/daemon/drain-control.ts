import { existsSync, rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { MeshError, type NodeId, cliCommand, quoteWord } from '../util/index.ts';
import { nodeNamed } from '../mesh/rules/node-lookup.ts';
import { flushPath, replaceFile } from '../platform/files/replace-file.ts';
import type { DrainReport } from '../protocol/control-reports.ts';
import type { ApiParams } from '../protocol/control-requests.ts';
import type { DrainQuestion, JobAnswer } from '../protocol/jobs/job-query.ts';
import { errorAnswer, errorOf, type PeerQuestions } from '../jobs/index.ts';
import { requireAdmin, type ThisNode } from '../mesh/index.ts';
import type { Origin } from '../jobs/rules/scheduling/origin.ts';
import { nodesWithNames } from './node-views.ts';
import type { OwnLoad } from './own-load.ts';

const REQUEST_MS_MAX = 10_000;
const STRANDED_MS_MAX = 2000;
const drainedFileContent = (): string =>
  `This node takes no new jobs of others. \`${cliCommand('undrain')}\` removes this file.\n`;

export interface DrainControlOptions extends ThisNode {
  readonly ask: PeerQuestions['ask'];
  readonly origin: Pick<Origin, 'countStrandedBy'>;
  readonly loadReporter: Pick<OwnLoad, 'reportLoad'>;
}

/**
 * Carries out `drain` and `undrain`. A drained node refuses new jobs of other nodes, even after a
 * restart.
 */
export class DrainControl {
  readonly #options: DrainControlOptions;
  #isDrained: boolean;

  constructor(options: DrainControlOptions) {
    this.#options = options;
    this.#isDrained = existsSync(options.home.drained);
  }

  get isDrained(): boolean {
    return this.#isDrained;
  }

  /**
   * Drains or undrains the node that a person named, or this one.
   * @throws MeshError if it is unknown or refuses
   */
  async change({ node: typed, drain }: ApiParams<'drain'>): Promise<DrainReport> {
    const self = this.#options.self();
    const members = nodesWithNames(this.#options);
    const { id, name } = nodeNamed(typed ?? self, members, 'nothing was changed');

    const changed =
      id === self ? this.#setDrained(drain, self) : await this.#changeOther(id, name, drain);

    const stranded = drain ? await this.#countStranded(id) : 0;
    // The advice names the node as the user typed it, since other nodes may have the same name.
    const undrain = cliCommand(typed === undefined ? 'undrain' : `undrain ${quoteWord(typed)}`);
    const notices = stranded === 0 ? [] : [strandedText(stranded, name, undrain)];
    return { node: id, name, draining: drain, changed, notices };
  }

  /**
   * Drains or undrains this node for an admin, or says how many jobs that wait here could run only
   * on a given node.
   */
  answer(from: NodeId, question: DrainQuestion): JobAnswer {
    const { origin, mesh } = this.#options;
    if (question.kind === 'stranded')
      return { kind: 'stranded', jobs: origin.countStrandedBy(question.node) };

    const isAdmin = mesh().trust.members.get(from)?.roles.includes('admin') === true;
    if (!isAdmin) return errorAnswer('not_permitted', 'it does not know this node as an admin');
    return { kind: 'drain', changed: this.#setDrained(question.drain, from) };
  }

  /** @returns false if nothing had to be changed */
  #setDrained(drain: boolean, by: NodeId): boolean {
    if (drain === this.#isDrained) return false;
    const { home, audit, loadReporter } = this.#options;
    if (drain) replaceFile(home.drained, drainedFileContent(), { flush: true });
    else {
      rmSync(home.drained, { force: true });
      flushPath(dirname(home.drained));
    }

    this.#isDrained = drain;
    audit.append({
      event: 'trust',
      by,
      outcome: drain ? 'drained this node' : 'undrained this node',
    });
    loadReporter.reportLoad();
    return true;
  }

  async #changeOther(id: NodeId, name: string, drain: boolean): Promise<boolean> {
    const { mesh, self, ask } = this.#options;
    const command = drain ? 'drain' : 'undrain';
    requireAdmin(mesh(), self(), `${command} another node`);
    const advice = mesh().protocols.adviceOn(id);
    if (advice !== null) throw new MeshError('protocol_mismatch', `${name} ${advice.text}`);
    if (mesh().links.get(id) === null) {
      const text = `${name} is not linked to this node; nothing was changed. Try again once \`${cliCommand('status')}\` shows it alive, or run \`meshwork ${command}\` there`;
      throw new MeshError('node_unreachable', text);
    }

    const answer = await ask(id, { kind: 'drain', drain }, REQUEST_MS_MAX);
    if (answer.kind === 'drain') return answer.changed;

    const isRefusal = answer.kind === 'error' && answer.code !== 'job_unreachable';
    if (isRefusal) {
      throw new MeshError(
        errorOf(answer).code,
        `${name} refused: ${answer.message}; nothing was changed`,
      );
    }
    const why = answer.kind === 'error' ? answer.message : `${name} answered something else`;
    const text = `${why}, so it may be ${command}ed or not: \`${cliCommand('status')}\` shows that. Run the same command again`;
    throw new MeshError('node_unreachable', text);
  }

  /**
   * Counts the queued jobs in the mesh that only node `id` could run. Origins that don't answer are
   * left out.
   */
  async #countStranded(id: NodeId): Promise<number> {
    const { mesh, ask, origin } = this.#options;
    const others = mesh().links.peers.filter((peer) => peer.id !== id);
    const answers = await Promise.all(
      others.map((peer) => ask(peer.id, { kind: 'stranded', node: id }, STRANDED_MS_MAX)),
    );
    const own = origin.countStrandedBy(id);
    return answers.reduce(
      (sum, answer) => sum + (answer.kind === 'stranded' ? answer.jobs : 0),
      own,
    );
  }
}

function strandedText(jobs: number, name: string, undrain: string): string {
  const wait = jobs === 1 ? '1 queued job waits' : `${jobs} queued jobs wait`;
  const them = jobs === 1 ? 'it' : 'them';
  return `${wait}, since no other node than ${name} can take ${them}: \`${undrain}\` lets ${them} run, \`${cliCommand('cancel JOB')}\` gives one up (\`${cliCommand('jobs')}\` shows their ids)`;
}
