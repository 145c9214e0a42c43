import { machine } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { z } from 'zod';
import { type Logger, messageOf, parseJson, RecentMap } from '../../util/index.ts';
import type { VersionProbe } from '../../toolchains/forms/version-probe.ts';
import { SOURCE_TOOLS } from '../../toolchains/tables/source-tools.ts';
import { NO_ACCESS, whenThere } from '../files/if-there.ts';
import { type AccountIds, runProgram } from '../run-program.ts';
import { throughShell, userFiles } from '../files/user-files.ts';
import { QUIET_ENVIRONMENT, VERSION_PROBES } from './version-questions.ts';

const VERSION_TIMEOUT_MS = 3000;
const CONCURRENCY = 2;
const VERSION_CHARS_MAX = 64;

export interface ToolCaller {
  readonly env: Readonly<Record<string, string>>;
  readonly cwd: string;
  /** The versions that the project asks for, as in `.nvmrc`. */
  readonly pins: Readonly<Record<string, string>>;
}

/** Folders in which version managers put shims, which choose a version when they are run. */
const SHIM = /\/(?:shims|\.cargo\/bin|opt\/rustup\/bin|\.volta\/bin)\/[^/]+$/;
const MANAGER_VARIABLE = /^(?:PYENV|RBENV|NODENV|GOENV|JENV|ASDF|MISE|RUSTUP|VOLTA)_/;
const RUST_TOOLS = new Set(['cargo', 'rustc']);
const ANSWERS_KEPT_MAX = 512;

export const isShim = (path: string): boolean => SHIM.test(path);

export interface ToolVersionsOptions {
  readonly env: Readonly<Record<string, string>>;
  /**
   * The directory to run tools in: a home, since a project's version files (`.nvmrc`) would affect
   * the answer.
   */
  readonly cwd: string;
  readonly user: AccountIds | null;
  readonly log: Logger;
  readonly timeoutMs?: number;
}

/**
 * Asks tools for their versions, two at a time. Answers are kept until `forget` or a change of the
 * tool's file.
 */
export class ToolVersions {
  readonly #options: ToolVersionsOptions;
  readonly #answers = new RecentMap<string, string>(ANSWERS_KEPT_MAX);

  constructor(options: ToolVersionsOptions) {
    this.#options = options;
  }

  /**
   * Forgets all answers. The tool behind a shim (pyenv, rustup) may change without a change of the
   * shim itself.
   */
  forget(): void {
    this.#answers.clear();
  }

  /**
   * The version that the caller would get; '' if unknown. A version manager's shim picks it by cwd,
   * env and pins.
   */
  async versionFor(name: string, path: string, { env, cwd, pins }: ToolCaller): Promise<string> {
    const own = this.#options;
    const PATH = env['PATH'] ?? own.env['PATH'] ?? '';
    const ask = async (options: ToolVersionsOptions, dependsOn: unknown): Promise<string> =>
      (await whenThere(this.#versionOf(name, path, options, dependsOn), NO_ACCESS)) ?? '';
    if (!isShim(path)) return ask({ ...own, env: { ...own.env, PATH } }, []);

    // Only settings of version managers are taken from the caller's environment, since others may
    // be secrets.
    const settings = Object.entries(env).filter(([variable]) => MANAGER_VARIABLE.test(variable));
    const withSettings = { ...own.env, ...Object.fromEntries(settings), PATH };
    const ofRustup = RUST_TOOLS.has(name) ? await rustupSettings(withSettings) : '';
    return ask({ ...own, env: withSettings, cwd }, [cwd, pins, settings, ofRustup]);
  }

  /**
   * Gives `onVersion` each tool's version, '' if it prints none.
   * @returns false if a tool timed out: retry later
   */
  async detectAll(
    tools: ReadonlyMap<string, string>,
    onVersion: (name: string, version: string) => void,
  ): Promise<boolean> {
    let complete = true;
    const waiting = [...VERSION_PROBES.keys()].filter((name) => tools.has(name));
    const askAllWaiting = async (): Promise<void> => {
      for (let name = waiting.shift(); name !== undefined; name = waiting.shift()) {
        try {
          const version = await this.#versionOf(name, tools.get(name) ?? '', this.#options, null);
          if (version === null) complete = false;
          onVersion(name, version ?? '');
        } catch (error) {
          // The tool was removed just now. The next scan will notice.
          this.#options.log.debug('no version of a tool', { tool: name, error: messageOf(error) });
        }
      }
    };
    await Promise.all(Array.from({ length: CONCURRENCY }, askAllWaiting));
    return complete;
  }

  /**
   * Like `versionByRunning`, but cached.
   * @param dependsOn what the version depends on besides the tool's file
   */
  async #versionOf(
    name: string,
    path: string,
    options: ToolVersionsOptions,
    dependsOn: unknown,
  ): Promise<string | null> {
    const question = VERSION_PROBES.get(name);
    if (question === undefined) return '';
    const { mtimeNs, size, ino } = await userFiles.stat(path, { bigint: true });
    const key = JSON.stringify([path, `${mtimeNs} ${size} ${ino}`, dependsOn]);
    const version =
      this.#answers.get(key) ??
      (await versionByFile(name, path)) ??
      (await versionByRunning(path, question, options));
    if (version !== null) this.#answers.set(key, version);
    return version;
  }
}

/** The text of the file that `rustup override` and `rustup default` change. */
function rustupSettings(env: ToolCaller['env']): Promise<string> {
  const folder = env['RUSTUP_HOME'] || join(env['HOME'] ?? '/', '.rustup');
  return smallFileText(join(folder, 'settings.toml'));
}

/** Runs the tool to get its version. Returns '' if it prints none, and null if it timed out. */
async function versionByRunning(
  path: string,
  question: VersionProbe,
  options: ToolVersionsOptions,
) {
  const end = await runProgram({
    ...throughShell(options.cwd, path, question.args),
    env: { ...options.env, ...QUIET_ENVIRONMENT },
    timeoutMs: options.timeoutMs ?? VERSION_TIMEOUT_MS,
    user: options.user,
  });
  if (end.kind === 'exited' && (end.code === 0 || end.code === question.code)) {
    const answers = [end.stdout, end.stderr].map((output) =>
      parseVersion(output.toString('utf8'), question),
    );
    return answers.find((answer) => answer !== null) ?? '';
  }
  options.log.debug('a tool did not tell its version', { tool: path, end: end.kind });
  return end.kind === 'timeout' ? null : '';
}

/**
 * Null if the output contains no version. Java's old form `1.8.0_392` becomes 8.0.392, as everybody
 * calls it.
 */
export function parseVersion(output: string, question: VersionProbe): string | null {
  const version = question.pattern.exec(output)?.[1];
  return version === undefined ? null : modernJava(version).slice(0, VERSION_CHARS_MAX);
}

const modernJava = (version: string): string =>
  version.replace(/^1\.(\d+)\.(\d+)_(\d+)$/, '$1.$2.$3');

/**
 * Finds out the version without running the tool, mostly from a file near it, which is faster. Null
 * if that fails.
 */
async function versionByFile(name: string, path: string): Promise<string | null> {
  if (SOURCE_TOOLS.has(name)) return (await isAmongPackages(path)) ? '' : null;

  const real = await userFiles.realpath(path);
  // …/npm/bin/npm-cli.js, …/typescript/bin/tsc, …/java-17-openjdk-amd64/bin/java
  const root = dirname(dirname(real));
  if (name === 'node') {
    // An upgrade may have removed the Node.js that runs this process.
    const own = await whenThere(userFiles.realpath(process.execPath), NO_ACCESS);
    return real === own ? process.versions.node : null;
  }
  if (name === 'npm' || name === 'npx') return packageVersion(root, 'npm');
  if (name === 'tsc') return packageVersion(root, 'typescript');
  return name === 'java' || name === 'javac' ? javaVersion(root) : null;
}

/** Such packages are sent or compared as a whole, so a command need not wait for one's version. */
const isAmongPackages = async (path: string): Promise<boolean> =>
  dirname(path).endsWith('/node_modules/.bin') ||
  (await whenThere(userFiles.stat(join(path, '../../pyvenv.cfg')), NO_ACCESS)) !== null;

/** Where Debian, Fedora and the distributions with one folder of libraries have them. */
const LIBRARY_FOLDERS = [`/usr/lib/${machine()}-linux-gnu`, '/usr/lib64', '/usr/lib'];

/** The system's libstdc++ as an entry for a node's tools, by the name of its real file. */
export async function detectCxxLibrary(): Promise<Record<string, string>> {
  for (const folder of LIBRARY_FOLDERS) {
    const real = await whenThere(userFiles.realpath(`${folder}/libstdc++.so.6`), NO_ACCESS);
    const version = /\.so\.([\d.]{1,32})$/.exec(real ?? '')?.[1];
    if (version !== undefined) return { 'libstdc++': version };
  }
  return {};
}

const packageSchema = z.object({
  name: z.string(),
  version: z.string().min(1).max(VERSION_CHARS_MAX),
});

/** npm and tsc need 0.1 to 0.4 s to print the version that is in their package.json. */
async function packageVersion(root: string, packageName: string): Promise<string | null> {
  if (basename(root) !== packageName) return null;
  const parsed = packageSchema.safeParse(
    parseJson(await smallFileText(join(root, 'package.json'))),
  );
  return parsed.success && parsed.data.name === packageName ? parsed.data.version : null;
}

async function javaVersion(root: string): Promise<string | null> {
  const version = /^JAVA_VERSION="([\d._]+)"$/m.exec(
    await smallFileText(join(root, 'release')),
  )?.[1];
  return version === undefined ? null : modernJava(version);
}

const FILE_BYTES_MAX = 1024 * 1024;

/** '' if the file is missing or too large. Then the tool itself is asked. */
async function smallFileText(path: string): Promise<string> {
  const file = await whenThere(userFiles.readStart(path, FILE_BYTES_MAX), NO_ACCESS);
  return file?.isWhole === true ? file.bytes.toString() : '';
}
