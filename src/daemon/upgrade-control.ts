import { spawn } from 'node:child_process';
import { dirname, join } from 'node:path';
import {
  isOlderVersion,
  MeshError,
  messageOf,
  type NodeId,
  parseJson,
  sumOf,
  VERSION,
} from '../util/index.ts';
import { nowMs } from '../platform/machine-loop.ts';
import { programHash } from '../platform/program-hash.ts';
import {
  outputOnSuccess,
  type ProgramEnd,
  runProgram,
  whyFailed,
} from '../platform/run-program.ts';
import { lastingNode } from '../platform/service/lasting-node.ts';
import type { JobAnswer } from '../protocol/jobs/job-query.ts';
import {
  type UpgradeEnd,
  type UpgradeResult,
  type UpgradeStep,
  UPGRADE_MESSAGE_CHARS_MAX,
} from '../protocol/mesh/upgrade.ts';
import { holderOf } from '../platform/storage/process-lock.ts';
import { AuditedRefusals, requireAdmin, type ThisNode } from '../mesh/index.ts';
import { errorAnswer, errorOf, type PeerQuestions, type RunnerHost } from '../jobs/index.ts';
import * as program from '../client/program-folder.ts';
import { limitsOn } from './upgrade-limits.ts';

const STEP_MS_MAX = 30_000;
const TRANSFER_STALL_MS_MAX = 2 * STEP_MS_MAX;
const PROOF_CLEANUP_MS_MAX = 30_000;
const PROGRAM_HASH_AT_START = programHash();
const PENDING: UpgradeResult = { outcome: 'pending', message: '' };

interface UpgradeControlOptions extends ThisNode {
  readonly ask: PeerQuestions['ask'];
  readonly runnerPath: string;
  readonly runnerHost: Pick<RunnerHost, 'notice'>;
}

/**
 * A package on its way here. It is kept in memory, so a transfer that is cut off leaves nothing
 * behind.
 */
interface Transfer {
  readonly id: string;
  readonly by: NodeId;
  readonly chunks: Buffer[];
  readonly expiry: NodeJS.Timeout;
}

/**
 * Forwards a client's requests of `upgrade` to another node, and receives a package from an admin.
 * A separate process (src/cli/mesh/install-upgrade.ts) installs the package, since it must outlive
 * this daemon.
 */
export class UpgradeControl {
  readonly #node: UpgradeControlOptions;
  readonly #programFolder: string;
  readonly #refusals: AuditedRefusals;
  #transfer: Transfer | null = null;
  #isInstalling = false;
  #lastEnd: UpgradeEnd | null = null;

  constructor(node: UpgradeControlOptions) {
    this.#node = node;
    this.#programFolder = dirname(dirname(node.runnerPath));
    this.#refusals = new AuditedRefusals(node.audit, nowMs);
  }

  /**
   * Forwards one step of an upgrade to a node.
   * @throws MeshError if it is silent, or this node is no admin there
   */
  async send(to: NodeId, step: UpgradeStep): Promise<UpgradeResult> {
    const { ask, audit, self, mesh } = this.#node;
    if (mesh().links.get(to) === null) throw new MeshError('node_unreachable', 'it is not linked');
    if (step.step === 'install')
      audit.append({
        event: 'upgrade',
        by: self(),
        outcome: `sent to ${mesh().nameOf(to)} (${to})`,
      });

    const answer = await ask(to, { kind: 'upgrade', step }, STEP_MS_MAX);
    if (answer.kind === 'upgrade') return { outcome: answer.outcome, message: answer.message };
    throw answer.kind === 'error'
      ? errorOf(answer)
      : new MeshError('refused', 'it answered something else');
  }

  answer(by: NodeId, step: UpgradeStep): JobAnswer {
    const auditRefusal = (outcome: string): void =>
      this.#refusals.append(by, { event: 'upgrade', by, outcome });
    try {
      requireAdmin(this.#node.mesh(), by, 'upgrade other nodes');
    } catch (error) {
      auditRefusal('refused: it is no admin');
      return errorAnswer('not_permitted', messageOf(error));
    }
    const { outcome, message } = this.#handleStep(by, step);
    if (outcome === 'refused') auditRefusal(`refused: ${message}`);
    return { kind: 'upgrade', outcome, message: message.slice(0, UPGRADE_MESSAGE_CHARS_MAX) };
  }

  /**
   * Hears how an installation ended, mostly in the new daemon. That confirms a success only once
   * its build has proved itself. The installer of every release waits for this answer, and goes
   * back to the old build if it is an error.
   * @throws MeshError `daemon_start_failed` if the node has to go back
   */
  async ended(end: UpgradeEnd): Promise<Record<string, never>> {
    if (end.outcome === 'upgraded') await this.#requireProof();
    const { notice } = this.#node.runnerHost;
    this.#record(notice === null ? end : { ...end, message: `${end.message}; ${notice}` });
    return {};
  }

  /**
   * The proof has a process of its own, which cleans up after it even if this daemon is ended
   * meanwhile.
   */
  async #requireProof(): Promise<void> {
    const args = [this.#cliPath, '--home', this.#node.home.path, '--json', 'upgrade', '--prove'];
    const timeoutMs = program.PROOF_MS_MAX + PROOF_CLEANUP_MS_MAX;
    const end = await runProgram({
      file: process.execPath,
      args,
      env: process.env,
      timeoutMs,
      isUrgent: true,
    });
    if (outputOnSuccess(end) !== null) return;
    throw new MeshError(
      'daemon_start_failed',
      `it could not run a small job with files: ${whyProofFailed(end)}`,
    );
  }

  #record(end: UpgradeEnd): void {
    this.#lastEnd = end;
    this.#node.audit.append({
      event: 'upgrade',
      by: end.by,
      outcome: `${end.outcome}: ${end.message}`,
    });
  }

  /**
   * The lock also shows an installation that the last daemon began, or another node that runs from
   * the same folder.
   */
  get isBusy(): boolean {
    return this.#isInstalling || holderOf(program.upgradePaths(this.#programFolder).lock) !== null;
  }

  #handleStep(by: NodeId, step: UpgradeStep): UpgradeResult {
    if (step.step === 'offer') return this.#handleOffer(by, step);
    if (step.step === 'result') return this.#resultOf(step.id);

    const transfer = this.#transfer;
    if (transfer?.id !== step.id || transfer.by !== by)
      return refused('dropped this transfer, since it stalled or another upgrade began. Try again');
    if (step.step === 'install') return this.#install(transfer, step.sha256);
    return this.#addChunk(transfer, Buffer.from(step.bytes, 'base64'));
  }

  #resultOf(id: string): UpgradeResult {
    if (this.isBusy) return PENDING;
    const message =
      'does not know how the upgrade ended: `meshwork status` shows its version. Try again';
    return this.#lastEnd?.id === id ? this.#lastEnd : { outcome: 'failed', message };
  }

  #addChunk({ chunks, expiry }: Transfer, chunk: Buffer): UpgradeResult {
    expiry.refresh();
    chunks.push(chunk);
    const bytes = sumOf(chunks, ({ length }) => length);
    if (bytes <= program.PACKAGE_BYTES_MAX) return PENDING;

    this.#dropTransfer();
    return refused(`takes no package of more than ${program.PACKAGE_BYTES_MAX} bytes`);
  }

  /**
   * Accepts or refuses an offered version. Accepting drops any earlier transfer, so a broken one
   * blocks nothing.
   */
  #handleOffer(
    by: NodeId,
    { id, version, build }: Extract<UpgradeStep, { step: 'offer' }>,
  ): UpgradeResult {
    if (this.isBusy) return refused('is being upgraded already. Try again in a minute');

    // The folder may have been installed anew since this daemon started.
    const newer = [VERSION, program.manifestOf(this.#programFolder).version].find((own) =>
      isOlderVersion(version, own),
    );
    if (newer !== undefined)
      return { outcome: 'newer', message: `has the newer version ${newer}, and is left alone` };

    const runsThisBuild =
      program.buildHashOf(this.#programFolder) === build &&
      programHash(this.#cliPath) === PROGRAM_HASH_AT_START;
    if (runsThisBuild) return { outcome: 'same', message: 'has this build already' };

    const obstacle = this.#whyRefused(by) ?? program.whyIrreplaceable(this.#programFolder, version);
    if (obstacle !== null) return refused(obstacle);

    this.#dropTransfer();
    this.#transfer = {
      id,
      by,
      chunks: [],
      expiry: setTimeout(() => this.#dropTransfer(), TRANSFER_STALL_MS_MAX).unref(),
    };
    return PENDING;
  }

  /** Why this node takes no upgrade from `by`; null if it does. */
  #whyRefused(by: NodeId): string | null {
    const { accept } = this.#node.config.upgrade;
    const limits = limitsOn(by, this.#node);
    if (accept === 'admins' || (accept === 'auto' && limits.length === 0)) return null;
    const why =
      accept === 'none'
        ? 'its setting upgrade.accept is "none"'
        : `it limits what others run there (${limits.join(', ')})`;
    return `takes no upgrades, since ${why}. Its owner can install the new version, or set upgrade.accept = "admins" and run \`meshwork restart\``;
  }

  get #cliPath(): string {
    return join(this.#programFolder, 'dist/cli.js');
  }

  #install({ id, by, chunks }: Transfer, sha256: string): UpgradeResult {
    this.#dropTransfer();
    const packed = Buffer.concat(chunks);
    if (program.sha256Of(packed) !== sha256) return refused('got a damaged package. Try again');

    this.#node.audit.append({
      event: 'upgrade',
      by,
      outcome: `began: version ${VERSION} gets the package ${sha256}`,
    });
    this.#startInstaller(id, by, packed);
    return PENDING;
  }

  #startInstaller(id: string, by: NodeId, packed: Buffer): void {
    const { home, log } = this.#node;
    const words = [this.#cliPath, '--home', home.path, 'upgrade', '--install', `${id}:${by}`];
    const [file, ...nodeWords] = lastingNode(this.#cliPath);
    const installer = spawn(file, [...nodeWords, ...words], {
      cwd: '/',
      detached: true,
      stdio: ['pipe', 'ignore', 'ignore'],
    });
    this.#isInstalling = true;

    const onGone = (how: unknown): void => {
      this.#isInstalling = false;
      const message = `could not install it: the process for that ended (${messageOf(how)})`;
      if (this.#lastEnd?.id !== id) this.#record({ id, by, outcome: 'failed', message });
    };
    installer
      .once('error', onGone)
      .once('exit', (code, signal) => onGone(signal ?? `exit ${code}`));

    installer.stdin.on('error', (error) =>
      log.warn('the package was not read', { error: messageOf(error) }),
    );
    installer.stdin.end(packed);
    installer.unref();
  }

  #dropTransfer(): void {
    clearTimeout(this.#transfer?.expiry);
    this.#transfer = null;
  }
}

function whyProofFailed(end: ProgramEnd): string {
  const stdout = end.kind === 'exited' ? end.stdout.toString() : '';
  const answer = parseJson(stdout) as { error?: { message?: string } } | undefined;
  return answer?.error?.message ?? whyFailed('the process for that', end);
}

const refused = (message: string): UpgradeResult => ({ outcome: 'refused', message });
