import { spawnSync, type ChildProcess } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { PassThrough, type Readable } from 'node:stream';
import { execa } from 'execa';
import { MeshError, systemCodeOf } from '../../util/index.ts';
import {
  destinationWords,
  keyWords,
  BASE_SSH_OPTIONS,
  REMOTE_LINK,
  shownOutput,
  sshFaultOf,
  sshOptions,
  UNATTENDED_OPTIONS,
  type SshDestination,
  type SshFault,
} from '../../platform/ssh.ts';
import { type ChildEnd, waitForSharedSignal } from '../../platform/shared-signals.ts';

/**
 * How long the shared ssh connection stays open if this process is killed before it can close it.
 */
const IDLE_S_MAX = 600;
const CLOSE_MS_MAX = 5000;
/**
 * How long to wait for a script on the other machine after the local ssh that started it was ended.
 */
const STEP_S_MAX = 60;
const OUTPUT_CHARS_MAX = 1024 * 1024;
/** Once it has logged in, ssh catches signals, and exits as it does after a fault of its own. */
const EXIT_SSH_FAILED = 255;

/**
 * All that the login shell there has to parse, which may be fish or tcsh. The script comes as the
 * first line of stdin, and `read` leaves the rest to it.
 */
const READ_SCRIPT = `sh -c 'read -r colon script; eval "$(printf %b "$script")"'`;

/** A script as the line for READ_SCRIPT. A shell that takes this line for a command does nothing. */
function scriptLine(script: string): string {
  const octal = (byte: string): string => `\\0${byte.charCodeAt(0).toString(8).padStart(3, '0')}`;
  return `: ${Buffer.from(script).toString('latin1').replaceAll(/\W/g, octal)}\n`;
}

export interface ScriptEnd {
  /** Never 0 if the script has not run. */
  readonly code: number;
  /** The script's own output, without that of the shell's start files. */
  readonly stdout: string;
  readonly stderr: string;
  /** The output of ssh, the start files and the script, for a message. */
  readonly printed: string;
  readonly timedOut: boolean;
}

/** The last sentence of a message about the other machine. */
export const printedThere = (printed: string): string =>
  printed === '' ? 'It printed nothing' : `It printed: ${printed}`;

/** Why a script has failed: in its own words, if it has written any to stderr. */
export const whyScriptFailed = ({ code, stderr, printed }: ScriptEnd): string =>
  stderr || `the command through ssh ended with ${code}. ${printedThere(printed)}`;

/**
 * Whether a link through ssh works without an ssh agent, which a daemon that starts with the
 * machine does not have.
 */
export async function linksWithoutAgent(
  to: SshDestination,
  keyFile: string,
  stop: AbortSignal,
): Promise<boolean> {
  const withoutAgent = [...keyWords(keyFile), ...sshOptions('IdentityAgent=none')];
  const words = [...UNATTENDED_OPTIONS, ...withoutAgent, ...destinationWords(to), REMOTE_LINK];
  const ran = await execa('ssh', words, { input: '', reject: false });
  await throwIfInterrupted(ran, stop);
  return ran.exitCode === 0;
}

/** The public half of this node's key for links through ssh, which is made if it does not exist. */
export async function linkKey(path: string, stop: AbortSignal): Promise<string> {
  if (!existsSync(path)) {
    const words = ['-q', '-t', 'ed25519', '-N', '', '-C', 'meshwork', '-f', path];
    const ran = await execa('ssh-keygen', words, { reject: false });
    await throwIfInterrupted(ran, stop);
    if (ran instanceof Error) throw ran;
  }
  return readFileSync(`${path}.pub`, 'utf8').trim();
}

/** Ctrl-C also ends each ssh that runs, which is no fault of the other machine. */
async function throwIfInterrupted(
  end: ChildEnd,
  stop: AbortSignal | undefined,
  ownExitCode?: number,
): Promise<void> {
  if (stop === undefined) return;
  await waitForSharedSignal(end, () => stop.aborted, ownExitCode);
  stop.throwIfAborted();
}

/**
 * One shared ssh connection to a machine, so that the user is asked for a password at most once.
 */
export class SshSession {
  /** Temporary folder of this machine. It is removed when the session ends. */
  readonly folder: string;
  readonly #host: string;
  /** The arguments by which a call of ssh uses the shared connection. */
  readonly #connectionWords: readonly string[];
  /** A file that exists on the other machine while a script runs there. */
  readonly #runningFile: string;
  #stop: AbortSignal | undefined;

  private constructor(to: SshDestination, options: readonly string[], stop: AbortSignal) {
    this.#host = to.host;
    this.folder = mkdtempSync(join(tmpdir(), 'mw-ssh-'));
    this.#connectionWords = [
      '-S',
      this.#socket,
      ...options,
      '-o',
      'ControlMaster=no',
      ...destinationWords(to),
    ];
    this.#runningFile = `/tmp/${basename(this.folder)}.step`;
    this.#stop = stop;
    process.once('exit', this.close);
  }

  get #socket(): string {
    return join(this.folder, 's');
  }

  /**
   * Logs in, for which ssh may ask questions at the terminal. `stop` aborts the login or a running
   * script.
   */
  static async open(
    to: SshDestination,
    options: readonly string[],
    stop: AbortSignal,
  ): Promise<SshSession> {
    const session = new SshSession(to, options, stop);
    try {
      await session.#connect([...options, ...destinationWords(to)]);
      return session;
    } catch (error) {
      session.close();
      stop.throwIfAborted();
      throw error;
    }
  }

  /**
   * Runs a script of `sh` there, with `input` on its stdin. `msMax` limits the wait; 0 sets no
   * limit.
   */
  async run(
    script: string,
    { input = '', msMax = 0 }: { readonly input?: string | Readable; readonly msMax?: number } = {},
  ): Promise<ScriptEnd> {
    // Start files may print before the script, and their traps after it.
    const marker = randomUUID();
    const ran = await this.#send(
      [
        `printf ${marker}; printf ${marker} >&2; touch ${this.#runningFile}`,
        `(${script}\n); code=$?`,
        `rm -f ${this.#runningFile}; printf ${marker}; exit $code`,
      ].join('\n'),
      input,
      msMax,
    );
    await throwIfInterrupted(ran, this.#stop, EXIT_SSH_FAILED);

    const [, stdout] = ran.stdout.split(marker);
    const [, stderr = ''] = ran.stderr.split(marker);
    const code = ran.exitCode ?? 1;
    return {
      code: stdout === undefined && code === 0 ? 1 : code,
      stdout: stdout ?? '',
      stderr: plain(stderr),
      printed: shownOutput(`${ran.stdout}\n${ran.stderr}`.replaceAll(marker, '')),
      timedOut: ran.timedOut,
    };
  }

  #send(script: string, input: string | Readable = '', msMax = 0) {
    const stdin = new PassThrough();
    stdin.write(scriptLine(script));
    if (typeof input === 'string') stdin.end(input);
    else input.pipe(stdin);

    return execa('ssh', [...BASE_SSH_OPTIONS, ...this.#connectionWords, READ_SCRIPT], {
      input: stdin,
      reject: false,
      maxBuffer: OUTPUT_CHARS_MAX,
      timeout: msMax,
      ...(this.#stop === undefined ? {} : { cancelSignal: this.#stop }),
    });
  }

  /** Stops obeying the abort signal `stop`, so that cleanup scripts can still run after Ctrl-C. */
  ignoreAbort(): void {
    this.#stop = undefined;
  }

  /**
   * Waits at most STEP_S_MAX for a script that still runs on the other machine after its local ssh
   * was ended.
   */
  async waitForScript(): Promise<void> {
    // Ctrl-C also ends the ssh to a jump host. The shared connection then breaks within 1 s; later
    // scripts reconnect.
    const wait = `n=0; while sleep 1; [ -e ${this.#runningFile} ] && [ $n -lt ${STEP_S_MAX} ]; do n=$((n + 1)); done`;
    await this.#send(wait);
  }

  /** @throws MeshError `io` if the script fails */
  async mustRun(what: string, script: string, input: string | Readable = ''): Promise<string> {
    const end = await this.run(script, { input });
    if (end.code === 0) return end.stdout;
    throw new MeshError('io', `${what} at ${this.#host} failed: ${whyScriptFailed(end)}`);
  }

  /**
   * Forwards a loopback port of the other machine to `address` here.
   * @returns that port; null if ssh refuses
   */
  async forward(address: string): Promise<number | null> {
    const { exitCode, stdout } = await this.#control('forward', address);
    return exitCode === 0 && Number(stdout) > 0 ? Number(stdout) : null;
  }

  /** Cancels the port forwarding of `forward`. Connections that are already open go on. */
  async endForward(address: string): Promise<void> {
    await this.#control('cancel', address);
  }

  readonly close = (): void => {
    process.off('exit', this.close);
    if (existsSync(this.#socket)) {
      spawnSync('ssh', ['-O', 'exit', ...this.#connectionWords], {
        stdio: 'ignore',
        timeout: CLOSE_MS_MAX,
      });
    }
    rmSync(this.folder, { recursive: true, force: true });
  };

  async #control(order: 'forward' | 'cancel', address: string) {
    const words = ['-O', order, '-R', `127.0.0.1:0:${address}`, ...this.#connectionWords];
    const ran = await execa('ssh', words, { reject: false });
    if (ran.isTerminated) await throwIfInterrupted(ran, this.#stop);
    return ran;
  }

  /**
   * Logs in. ssh then stays in the background, where Ctrl-C does not end it, because undoing needs
   * the connection.
   */
  async #connect(words: readonly string[]): Promise<void> {
    const background = [
      '-f',
      '-M',
      '-N',
      '-S',
      this.#socket,
      ...sshOptions(`ControlPersist=${IDLE_S_MAX}`),
    ];
    // ssh prompts for passwords on the terminal directly, so it needs neither stdin nor stdout.
    const master = execa('ssh', [...BASE_SSH_OPTIONS, ...background, ...words], {
      stdio: ['ignore', 'ignore', 'pipe'],
      buffer: false,
      reject: false,
      ...(this.#stop === undefined ? {} : { cancelSignal: this.#stop }),
    });

    const fault = await whyLoginFailed(master.nodeChildProcess, master.stderr, this.#host);
    master.stderr.destroy();
    if (fault === null) return;

    await throwIfInterrupted({ signal: master.nodeChildProcess.signalCode }, this.#stop);
    throw new MeshError('node_unreachable', `${this.#host}: ${fault}. Nothing was changed`);
  }
}

/** Waits until ssh has gone to the background, and then gives null, or until it has failed. */
function whyLoginFailed(ssh: ChildProcess, stderr: Readable, host: string): Promise<string | null> {
  let errorOutput = '';
  stderr.setEncoding('utf8').on('data', (text: string) => {
    errorOutput += text;
    // ssh asks the user to touch a security key, so this message must be shown.
    if (/user presence/i.test(text)) process.stderr.write(text);
  });

  return new Promise((settle) => {
    ssh.once('error', (error) => {
      const isMissing = systemCodeOf(error) === 'ENOENT';
      settle(isMissing ? 'this machine has no ssh: install openssh-client' : error.message);
    });
    // Success is taken from `exit`: the ssh in the background may keep stderr open, so that `close`
    // does not come.
    ssh.once('exit', (code) => code === 0 && settle(null));
    ssh.once('close', (code) => {
      const text = plain(errorOutput) || `ssh ended with ${code}`;
      const remedy = REMEDIES[sshFaultOf(errorOutput)](host);
      settle(`${text.replace(/\.$/, '')}${remedy}`);
    });
  });
}

const plain = (errorOutput: string): string => errorOutput.replaceAll('\r', '').trim();

const REMEDIES: Readonly<Record<SshFault, (host: string) => string>> = {
  host_unknown: (host) => `. Connect once by \`ssh ${host}\`, and compare the key that it shows`,
  refused_login: (host) =>
    `. \`ssh ${host}\` has to let you in first, such as after \`ssh-copy-id ${host}\``,
  unreachable: () => '. See whether the name is right, and whether sshd runs there',
  other: () => '',
};
