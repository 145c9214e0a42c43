import { MeshError } from '../../util/index.ts';
import { outputOnSuccess, type ProgramEnd, runProgram, whyFailed } from '../run-program.ts';

/**
 * Whose service manager starts the daemon: the account's own, or that of the whole machine, as
 * root.
 */
export type ServiceScope = 'user' | 'system';

export interface ServiceCommand {
  /** The program and its arguments; the first is an absolute path. */
  readonly words: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  /** The MESHWORK_HOME, for people who read the file. */
  readonly home: string;
}

export interface ServiceState {
  /** True if the manager starts the service by itself, at boot or at login. */
  readonly enabled: boolean;
  readonly pid: number | null;
}

export interface ServiceHost {
  readonly manager: 'systemd' | 'launchd';
  readonly file: string;
  /** The deepest folder that writing and enabling the service makes if it is missing. */
  readonly deepestFolder: string;
  /**
   * The command by which people change the service without changing the file; null if there is
   * none.
   */
  readonly editCommand: string | null;
  /**
   * The content of `file`, a systemd unit or a launchd plist, for a service that runs this command.
   */
  textOf(command: ServiceCommand): string;
  /** The reason why this service manager can't be used on this machine; null if it can. */
  whyUnusable(): Promise<string | null>;
  /**
   * Has the manager read the file, and start the service at each boot or login. The service must
   * not be running.
   */
  enable(): Promise<void>;
  /**
   * Does nothing if the service runs.
   * @throws MeshError `daemon_start_failed`
   */
  start(): Promise<void>;
  /** Ends the service if it runs, and any further attempts to start it. */
  stop(): Promise<void>;
  /** Has the manager forget the service, and removes the file. The service must not be running. */
  remove(): Promise<void>;
  state(): Promise<ServiceState>;
  /** False if the service starts only when its user logs in. */
  startsAtBoot(): Promise<boolean>;
  /**
   * Asks for a start at boot.
   * @returns why that was refused; null if it was not
   */
  requestStartAtBoot(): Promise<string | null>;
}

const MANAGER_MS_MAX = 60_000;
const MANAGER_OUTPUT_BYTES_MAX = 4 * 1024 * 1024;

/** Runs a program of the service manager, found through PATH, with this process's environment. */
export function runManager(
  file: string,
  args: readonly string[],
  env: NodeJS.ProcessEnv = {},
): Promise<ProgramEnd> {
  const limits = {
    timeoutMs: MANAGER_MS_MAX,
    outputBytesMax: MANAGER_OUTPUT_BYTES_MAX,
    isUrgent: true,
  };
  return runProgram({ file, args, env: { ...process.env, LC_ALL: 'C', ...env }, ...limits });
}

export function mustSucceed(
  file: string,
  end: ProgramEnd,
  code: 'refused' | 'daemon_start_failed',
): void {
  if (outputOnSuccess(end) === null) throw new MeshError(code, whyFailed(file, end));
}
