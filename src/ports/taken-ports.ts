// A port that meshwork holds for one job is taken for all other programs of that machine. A command
// that fails on it says "Address already in use", and its user finds no server to end. This file
// names the port and the job.
import { cliCommand, escapeControls, JOB_ID_CHARS, type JobId, shortened } from '../util/index.ts';
import { EPHEMERAL_PORT_MIN } from './loopback.ts';

const NOTICES_MAX = 3;
const COMMAND_CHARS_MAX = 60;
/**
 * So much of a chunk of output is searched again with the next one, since a message may lie across
 * both.
 */
const OVERLAP_BYTES = 256;
const COMPLAINT = /\b(?:address|port)\b.{0,60}\bin use\b|addrinuse/i;
const PORT_IN_COMPLAINT = /(?<=:|port )\d{4,5}\b/gi;

/** A port of localhost on which a daemon listens for a job. */
export interface HeldPort {
  readonly port: number;
  readonly job: JobId;
  /** The name of the node to which the port leads. */
  readonly leadsTo: string;
  /** Whether the job was submitted at this node, so that `ports close` frees the port. */
  readonly isOwn: boolean;
}

interface Attempt {
  /** The ports of this machine that are held now for other jobs. */
  readonly held: () => readonly HeldPort[];
  /** The command of a job of this node; null for any other. */
  readonly commandOf: (job: JobId) => string | null;
  readonly isOutputRead: boolean;
}

/**
 * Finds the held ports on which an attempt on this machine may have failed. No system tells which
 * port a process has tried to open, and most failures have other causes. So the output is the one
 * witness. Where nobody reads that, every held port is named.
 */
export class TakenPorts {
  readonly #attempt: Attempt;
  #lastOutput = '';
  /** The ports that were held when the output complained of one in use. */
  readonly #heldAtComplaint = new Map<number, HeldPort>();
  /** Those of them that a complaint has named. */
  readonly #complainedOf = new Set<number>();
  #hasComplaintNamedPort = false;

  constructor(attempt: Attempt) {
    this.#attempt = attempt;
  }

  /** Takes the command's output. It is searched only while a port is held. */
  read(bytes: Uint8Array): void {
    const held = this.#attempt.held();
    if (held.length === 0) return;

    const text = this.#lastOutput + Buffer.from(bytes).toString('latin1');
    this.#lastOutput = text.slice(-OVERLAP_BYTES);
    if (!COMPLAINT.test(text)) return;

    const complaints = text.split('\n').filter((line) => COMPLAINT.test(line));
    const named = complaints.flatMap((line) => line.match(PORT_IN_COMPLAINT) ?? []).map(Number);
    this.#hasComplaintNamedPort ||= named.length > 0;
    for (const one of held) {
      this.#heldAtComplaint.set(one.port, one);
      if (named.includes(one.port)) this.#complainedOf.add(one.port);
    }
  }

  /** The notices for the attempt if it has failed. */
  notices(): string[] {
    return this.#suspects.slice(0, NOTICES_MAX).map((one) => this.#noticeOf(one));
  }

  /** The held ports that a complaint has named, or else all that may have been meant. */
  get #suspects(): HeldPort[] {
    const { isOutputRead, held } = this.#attempt;
    const atComplaint = [...this.#heldAtComplaint.values()];
    if (this.#hasComplaintNamedPort)
      return atComplaint.filter(({ port }) => this.#complainedOf.has(port));

    // Nobody asks for an ephemeral port by default, and a test suite may hold dozens.
    return (isOutputRead ? atComplaint : held()).filter(({ port }) => port < EPHEMERAL_PORT_MIN);
  }

  #noticeOf({ port, job, leadsTo, isOwn }: HeldPort): string {
    const command = this.#attempt.commandOf(job);
    const what =
      command === null ? '' : ` (\`${escapeControls(shortened(command, COMMAND_CHARS_MAX))}\`)`;
    const remedy = isOwn
      ? `\`${cliCommand(`ports close ${port}`)}\` frees it`
      : 'it is free when that job has ended';
    const holder = `job ${job.slice(0, JOB_ID_CHARS)}${what}`;
    return `port ${port} is taken here: it leads to ${escapeControls(leadsTo)} for ${holder}; ${remedy}`;
  }
}
