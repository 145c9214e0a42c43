import { hash } from 'node:crypto';
import { chmodSync, mkdirSync, rmSync } from 'node:fs';
import { delimiter, dirname } from 'node:path';
import { isShimFolder, KIB, MeshError, messageOf, cliCommand } from '../util/index.ts';
import { acceptedFlags, startWithAccepted } from '../platform/service/accepted-flags.ts';
import { lastingNode, sameNode } from '../platform/service/lasting-node.ts';
import { isVersionedPath, stablePath } from '../platform/service/lasting-path.ts';
import { Launchd } from '../platform/service/launchd.ts';
import type { ServiceHost, ServiceScope, ServiceState } from '../platform/service/service-host.ts';
import { Systemd } from '../platform/service/systemd.ts';
import { fileFault } from '../platform/files/file-fault.ts';
import { NO_ACCESS, textIn } from '../platform/files/if-there.ts';
import { replaceFile, temporaryOf, writeTemporary } from '../platform/files/replace-file.ts';
import { system } from '../platform/system/this-system.ts';
import {
  daemonArguments,
  EARLIER_V8_FLAGS,
  MALLOC_ARENAS,
  V8_FLAGS,
} from '../settings/daemon-flags.ts';
import { type Home, isDefaultHome } from '../settings/home-paths.ts';
import { missingFolders, noteMadeFolders, tidyMadeFolders } from '../settings/made-folders.ts';
import { writeJsonFile } from '../platform/files/json-file.ts';
import { waitUntil } from '../platform/pause.ts';

/**
 * How long to wait until the service manager notices that the daemon has ended. Only then will it
 * start another.
 */
const EXIT_SEEN_MS_MAX = 5000;
const RECHECK_MS = 50;
const HASH_CHARS = 12;
/** More than any unit or property list with a long PATH. */
const UNIT_BYTES_MAX = 16 * KIB;
/**
 * Temporary or relative folders of PATH: they belong to one shell or project, and must not go into
 * a service.
 */
const TRANSIENT_FOLDER = /\/fnm_multishells\/|\/node_modules\/\.bin$|^(?!\/)/;
const CONTROL_CHARACTER = /\p{Cc}/u;

/** `service.json` in MESHWORK_HOME: how the service was installed. */
interface ServiceRecord {
  readonly scope: ServiceScope;
  readonly file: string;
  /** SHA-256 of that file as it was written, which tells whether somebody changed it. */
  readonly sum: string;
  readonly flags: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  /** PATH of the shell in which the service was installed. */
  readonly path: string;
}

/** How to start the daemon. Missing fields stay as they were. */
interface ServiceStart {
  readonly cliPath: string;
  readonly flags?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  readonly path?: string;
}

const serviceNameOf = (home: Home): string =>
  isDefaultHome(home)
    ? 'meshwork'
    : `meshwork-${hash('sha256', home.path, 'hex').slice(0, HASH_CHARS)}`;

/** Turns a shell's PATH into one for a daemon that starts with the machine. */
export function stableSearchPath(path: string): string {
  const node = stablePath(process.execPath);
  const lasting = path
    .split(delimiter)
    .filter((folder) => !TRANSIENT_FOLDER.test(folder) && !isShimFolder(folder));
  // Jobs must find the Node.js that runs the daemon, even if a version manager has moved it since.
  const folders = lasting.includes(dirname(node)) ? lasting : [dirname(node), ...lasting];
  return [...new Set(folders)].join(delimiter);
}

function readRecord(home: Home): ServiceRecord | null {
  const text = textIn(home.service);
  if (text === null) return null;

  try {
    const record = JSON.parse(text) as Partial<ServiceRecord>;
    // Another program's file of this name must be neither rewritten nor removed, nor the file that
    // it names.
    if (typeof record.sum !== 'string' || !Array.isArray(record.flags))
      throw new Error('meshwork has not written it');
    return record as ServiceRecord;
  } catch (error) {
    const remedy = `move it away and run \`${cliCommand('service install --force')}\``;
    throw new MeshError('io', `${home.service} is damaged (${messageOf(error)}): ${remedy}`, error);
  }
}

export class SystemService {
  readonly host: ServiceHost;
  readonly scope: ServiceScope;
  readonly #home: Home;
  #record: ServiceRecord | null;

  /**
   * @param scope used if no service is installed yet
   * @throws MeshError `io` if service.json is damaged
   */
  constructor(home: Home, scope: ServiceScope = 'user') {
    const record = readRecord(home);
    const Host = system.serviceManager === 'launchd' ? Launchd : Systemd;
    this.#home = home;
    this.scope = record?.scope ?? scope;
    this.#record = record;
    this.host = new Host(serviceNameOf(home), this.scope, record?.file ?? null);
  }

  get isInstalled(): boolean {
    return this.#record !== null;
  }

  get file(): string {
    return this.host.file;
  }

  get flags(): readonly string[] {
    return this.#record?.flags ?? [];
  }

  get env(): Readonly<Record<string, string>> {
    return this.#record?.env ?? {};
  }

  /**
   * True if the service file was edited after meshwork wrote it, or was not written by meshwork at
   * all.
   */
  get hasForeignFile(): boolean {
    const text = this.#fileText();
    return text !== null && hash('sha256', text, 'hex') !== this.#record?.sum;
  }

  /**
   * @throws MeshError `refused`, with `remedy` as a sentence, if writing the file would lose
   *   somebody's changes
   */
  requireOwnFile(remedy = `\`${cliCommand('service install --force')}\` replaces it`): void {
    if (!this.hasForeignFile) return;
    const { editCommand } = this.host;
    const editAdvice =
      editCommand === null ? '' : `; \`${editCommand}\` keeps changes apart from it`;
    const text = `${this.file} was changed by hand, or made by something else, so it stays as it is, and nothing was changed`;
    throw new MeshError('refused', `${text}. ${remedy}${editAdvice}`);
  }

  /**
   * Checks that the service file can be written, before a running daemon is stopped.
   * @throws MeshError `io`
   */
  requireDiskSpace(): void {
    try {
      const missing = missingFolders(dirname(this.file));
      mkdirSync(dirname(this.file), { recursive: true });
      noteMadeFolders(this.#home, missing);
      writeTemporary(this.file, ' '.repeat(UNIT_BYTES_MAX));
      rmSync(temporaryOf(this.file));
    } catch (error) {
      const why =
        fileFault(error, this.file)?.message ??
        `${this.file} cannot be written: ${messageOf(error)}`;
      throw new MeshError(
        'io',
        `${why.replace(/\.$/, '')}. Nothing was changed, and a running daemon goes on`,
        error,
      );
    }
  }

  async startsAt(): Promise<'boot' | 'login'> {
    return (await this.host.startsAtBoot()) ? 'boot' : 'login';
  }

  async isCurrent(start: ServiceStart): Promise<boolean> {
    return this.#fileText() === this.#textOf(start, await this.#nodeWords(start.cliPath));
  }

  /** Whether the file starts this program, whatever else it says. */
  async startsProgram(cliPath: string): Promise<boolean> {
    const node = this.#looksForNode ? lastingNode(stablePath(cliPath)) : sameNode();
    const of170 = [...node, ...EARLIER_V8_FLAGS];
    const of180 = sameNode(startWithAccepted(EARLIER_V8_FLAGS));
    const of200 = await this.#nodeWords(cliPath, EARLIER_V8_FLAGS);
    const known = [await this.#nodeWords(cliPath), of170, of180, of200];
    return known.some((words) => this.#fileText() === this.#textOf({ cliPath }, words));
  }

  /**
   * Writes the file and has the manager read it.
   * @throws MeshError `refused`, `io`
   */
  async write(start: ServiceStart): Promise<void> {
    const record = this.#recordOf(start);
    const text = this.#textOf(start, await this.#nodeWords(start.cliPath));
    await this.#writeAndLoad(text, { ...record, sum: hash('sha256', text, 'hex') });
  }

  /**
   * @returns a function that restores an installed service as it is now, after changes by `write`
   */
  snapshot(): () => Promise<void> {
    const text = this.#fileText();
    const record = this.#record;
    return async () => {
      if (text !== null && record !== null) await this.#writeAndLoad(text, record);
    };
  }

  /**
   * Starts the daemon, once the manager has noticed the end of the last one. A file changed by hand
   * stays as it is.
   */
  async start(start: ServiceStart): Promise<void> {
    // Until then, the manager names a process that has ended.
    const hasNoticedExit = ({ pid }: ServiceState): boolean =>
      pid === null || system.process(pid) !== null;
    await waitUntil(() => this.host.state().then(hasNoticedExit), RECHECK_MS, EXIT_SEEN_MS_MAX);

    await this.renew(start);
    await this.host.start();
  }

  /** Writes the file if it would change, unless somebody changed it by hand. */
  async renew(start: ServiceStart): Promise<void> {
    if (!this.hasForeignFile && !(await this.isCurrent(start))) await this.write(start);
  }

  /** Call this only while the daemon does not run. */
  async remove(): Promise<void> {
    await this.host.remove();
    rmSync(this.#home.service, { force: true });
    this.#record = null;
    tidyMadeFolders(this.#home);
  }

  /** Warns if the service will break when a version of Node.js is removed; else null. */
  get upgradeWarning(): string | null {
    const node = stablePath(process.execPath);
    if (this.#looksForNode || !isVersionedPath(node)) return null;
    return `the service runs ${node}: after you remove that version of Node.js, \`${cliCommand('up')}\` gives it the one in use`;
  }

  /** A service of launchd keeps its Node.js, since macOS gives its permissions to that program. */
  get #looksForNode(): boolean {
    return this.host.manager === 'systemd';
  }

  /** Under launchd no shell may come first, since macOS would take `sh` for the service. */
  async #nodeWords(cliPath: string, v8Flags = V8_FLAGS): Promise<string[]> {
    if (this.#looksForNode) return lastingNode(stablePath(cliPath), startWithAccepted(v8Flags));
    const [node] = sameNode();
    return [node, ...(await acceptedFlags(node, v8Flags))];
  }

  async #writeAndLoad(text: string, record: ServiceRecord): Promise<void> {
    replaceFile(this.file, text);
    // systemd warns of units that not everybody may read.
    chmodSync(this.file, 0o644);
    this.#record = record;
    writeJsonFile(this.#home.service, record, { indent: 2 });
    const missing = missingFolders(this.host.deepestFolder);
    await this.host.enable().finally(() => noteMadeFolders(this.#home, missing));
  }

  #fileText(): string | null {
    return textIn(this.file, NO_ACCESS);
  }

  /**
   * The new record. Values that are not given stay as they were; the caller fills in `sum`, the
   * hash of the file.
   */
  #recordOf({ flags, env, path }: ServiceStart): ServiceRecord {
    const { MESHWORK_HOME: _home, MESHWORK_JOB_ID: _job, ...settings } = env ?? this.env;
    return {
      scope: this.scope,
      file: this.file,
      sum: '',
      flags: flags ?? this.flags,
      env: settings,
      path: path ?? this.#record?.path ?? '',
    };
  }

  /** @throws MeshError `bad_argument` if a word or variable has a control character */
  #textOf(start: ServiceStart, node: readonly string[]): string {
    const { flags, env, path } = this.#recordOf(start);
    const words = [...node, ...daemonArguments(stablePath(start.cliPath), this.#home, flags)];
    const variables = {
      PATH: stableSearchPath(path),
      [MALLOC_ARENAS.name]: MALLOC_ARENAS.value,
      ...env,
    };

    const badText = [...words, ...Object.values(variables)].find((text) =>
      CONTROL_CHARACTER.test(text),
    );
    if (badText !== undefined) {
      const text = `${JSON.stringify(badText)} has a control character, which no file of ${this.host.manager} can hold`;
      throw new MeshError('bad_argument', `${text}; nothing was installed`);
    }
    return this.host.textOf({ words, env: variables, home: this.#home.path });
  }
}
