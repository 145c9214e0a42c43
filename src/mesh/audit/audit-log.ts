import {
  countOf,
  type Logger,
  messageOf,
  type NodeId,
  cliCommand,
  RecentMap,
  TokenBucket,
} from '../../util/index.ts';
import { fileFault } from '../../platform/files/file-fault.ts';
import { chainedLine, checkAudit, type Gap, gapEntry, hashOf } from './audit-chain.ts';
import { requireFile } from './audit-segments.ts';
import { RotatingFile, type Rotation } from '../../platform/storage/rotating-file.ts';

const COMMAND_CHARS_MAX = 4000;
/**
 * The arguments of a long script stand at its end. This is room for a path of the greatest length,
 * and more.
 */
const COMMAND_END_CHARS_MAX = 5000;

/** One line of the audit log: who ran what here, when, and how it ended. */
export interface AuditEntry {
  readonly event: 'start' | 'end' | 'refused' | 'typed' | 'port' | 'trust' | 'upgrade';
  readonly job?: string;
  readonly attempt?: number;
  readonly by?: string;
  /**
   * What runs. Of a long one the log has the beginning, the end in `command_end`, and
   * `command_sha256` of the whole.
   */
  readonly command?: string;
  /**
   * What runs is exactly a script of this release. `command` has its name and arguments in place of
   * its text.
   */
  readonly own_script?: true;
  /**
   * The meshwork command for which the job works, such as `cp a tower:`. That is the origin's word,
   * and not checked.
   */
  readonly asked?: string;
  /**
   * The port of localhost here to which the job's origin wants to connect, whoever listens on it.
   */
  readonly port?: number;
  readonly cwd?: string;
  readonly user?: string;
  /** Where a command that starts gets input from, if it does. The input itself is not logged. */
  readonly input?: 'stdin' | 'terminal';
  readonly outcome?: string;
  readonly duration_ms?: number;
  /** How many earlier refusals of this origin were left out, see AuditedRefusals. */
  readonly unsaid?: number;
}

export type AuditLog = Pick<ChainedLog, 'append' | 'close'>;

/**
 * The audit log: chained JSON lines (audit-chain.ts) in segments, of which full ones are
 * `<path>.1` … `.N`. A full disk must not stop the node, so entries that can't be written are
 * counted, and the next line that is written reports them.
 */
export class ChainedLog {
  /**
   * A notice about what was wrong with the newest segment when it was opened; null if nothing was.
   */
  readonly notice: string | null;
  readonly #path: string;
  readonly #log: Logger;
  readonly #file: RotatingFile;
  #lastHash: string;
  /** The lost entries that no line reports yet. */
  #unreportedGap: Gap | null = null;
  /** All entries that could not be written since the log was opened. */
  #allLost: Gap | null = null;
  /** Why the last write has failed. */
  #cause = '';

  constructor(path: string, rotation: Rotation, log: Logger) {
    requireFile(path);
    this.#path = path;
    this.#log = log;
    this.#file = new RotatingFile(path, rotation);

    const check = checkAudit(path, { newestOnly: true });
    const [fault] = check.faults;
    if (fault !== undefined) log.error('the audit log is not whole', { path, found: fault.found });
    this.notice =
      fault === undefined
        ? null
        : `${fault.found}. \`${cliCommand('audit verify')}\` looks at all of it`;
    this.#lastHash = check.last;
  }

  append(entry: AuditEntry): void {
    const at = new Date().toISOString();
    if (this.#write(at, [{ at, ...entry, ...shortenedCommand(entry) }])) return;

    const oneMore = (gap: Gap | null): Gap => ({
      entries: (gap?.entries ?? 0) + 1,
      since: gap?.since ?? at,
    });
    this.#unreportedGap = oneMore(this.#unreportedGap);
    this.#allLost = oneMore(this.#allLost);
  }

  /**
   * Which entries could not be written, as a phrase to follow the log's name; null if none are
   * missing. Tries first to write the line about the gap.
   */
  lossNotice(): string | null {
    this.#writeGap();
    if (this.#allLost === null) return null;
    const { entries, since } = this.#allLost;
    const missing = `lacks ${countOf(entries, 'entry', 'entries')} since ${since}`;
    if (this.#unreportedGap !== null)
      return `cannot be written, and ${missing}: ${this.#cause}. Commands run on`;
    return `${missing}: it could not be written then, and can be again. \`${cliCommand('restart')}\` ends this notice, and \`${cliCommand('audit verify')}\` names the gap`;
  }

  lastHash(): string {
    return this.#lastHash;
  }

  close(): void {
    this.#writeGap();
    this.#file.close();
  }

  #writeGap(): void {
    if (this.#unreportedGap !== null) this.#write(new Date().toISOString(), []);
  }

  /**
   * Writes entries, after a line about the gap if earlier ones are missing.
   * @returns false if nothing was written
   */
  #write(at: string, entries: readonly { readonly at: string }[]): boolean {
    const bodies =
      this.#unreportedGap === null ? entries : [gapEntry(at, this.#unreportedGap), ...entries];
    const lines: Buffer[] = [];
    let prevHash = this.#lastHash;
    for (const body of bodies) {
      const line = chainedLine(body, prevHash);
      lines.push(line);
      prevHash = hashOf(line);
    }

    try {
      this.#file.append(Buffer.concat(lines));
    } catch (error) {
      this.#cause = fileFault(error, this.#path)?.message ?? messageOf(error);
      // One error in daemon.log is enough for a gap.
      if (this.#unreportedGap === null)
        this.#log.error('the audit log cannot be written', {
          path: this.#path,
          error: this.#cause,
        });
      return false;
    }

    this.#lastHash = prevHash;
    this.#unreportedGap = null;
    return true;
  }
}

/** What replaces a long command: its beginning, its end and its hash. Empty for a short one. */
function shortenedCommand({ command }: AuditEntry): object {
  if (command === undefined || command.length <= COMMAND_CHARS_MAX) return {};
  const end = command.slice(COMMAND_CHARS_MAX).slice(-COMMAND_END_CHARS_MAX);
  return {
    command: command.slice(0, COMMAND_CHARS_MAX),
    command_end: end,
    command_sha256: hashOf(command),
  };
}

/**
 * Rate limit for logging one origin's refused requests: a burst, then lines per second. The rest
 * are only counted.
 */
export const REFUSALS_BURST_MAX = 100;
export const REFUSALS_PER_S = 1;
export const REFUSING_ORIGINS_MAX = 1024;

/**
 * Writes refused requests at a limited rate, so that they can't push the record of what did run out
 * of the log.
 */
export class AuditedRefusals {
  readonly #audit: AuditLog;
  readonly #nowMs: () => number;
  readonly #origins = new RecentMap<NodeId, { readonly rate: TokenBucket; unsaid: number }>(
    REFUSING_ORIGINS_MAX,
  );

  constructor(audit: AuditLog, nowMs: () => number) {
    this.#audit = audit;
    this.#nowMs = nowMs;
  }

  append(from: NodeId, entry: AuditEntry): void {
    const nowMs = this.#nowMs();
    const origin = this.#origins.getOrCreate(from, () => ({
      rate: new TokenBucket(REFUSALS_PER_S, REFUSALS_BURST_MAX, nowMs),
      unsaid: 0,
    }));
    const { unsaid } = origin;
    const isWritten = origin.rate.take(nowMs);
    origin.unsaid = isWritten ? 0 : unsaid + 1;
    if (isWritten) this.#audit.append(unsaid === 0 ? entry : { ...entry, unsaid });
  }
}
