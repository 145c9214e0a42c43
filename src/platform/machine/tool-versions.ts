import { basename, dirname, join } from 'node:path';
import { z } from 'zod';
import { type Logger, messageOf, parseJson, RecentMap } from '../../util/index.ts';
import { UNSEEN, whenThere } from '../if-there.ts';
import { runProgram } from '../run-program.ts';
import { throughShell, userFiles } from '../user-files.ts';
import { QUIET_ENVIRONMENT, VERSION_QUESTIONS, type VersionQuestion } from './version-questions.ts';

const VERSION_TIMEOUT_MS = 3000;
const QUESTIONS_AT_ONCE = 2;
const VERSION_CHARS_MAX = 64;

export interface ToolVersions {
  /** `onVersion` gets '' for a tool that tells none. @returns false if one did not answer in time: ask again later */
  ask(tools: ReadonlyMap<string, string>, onVersion: (name: string, version: string) => void): Promise<boolean>;
  /** The tool's version in the caller's directory, with its settings and pins, on which shims depend; '' if unknown. */
  asCalled(name: string, path: string, caller: ToolCaller): Promise<string>;
  /** Forgets all answers. The tool behind a shim (pyenv, rustup) may change without a change of the shim itself. */
  forget(): void;
}

export interface ToolCaller {
  readonly env: Readonly<Record<string, string>>;
  readonly cwd: string;
  readonly pins: Readonly<Record<string, string>>;
}

/** Folders in which version managers put shims, which choose a version when they are run. */
const SHIM = /\/(?:shims|\.cargo\/bin|\.volta\/bin)\/[^/]+$/;
const MANAGER_VARIABLE = /^(?:PYENV|RBENV|NODENV|GOENV|JENV|ASDF|MISE|RUSTUP|VOLTA)_/;
const CALLED_KEPT_MAX = 512;

export const isShim = (path: string): boolean => SHIM.test(path);

export interface ToolVersionsOptions {
  readonly env: Readonly<Record<string, string>>;
  /** The directory to ask in: a home, not a project, since its pins would affect the answer. */
  readonly cwd: string;
  readonly user: { readonly uid: number; readonly gid: number } | null;
  readonly log: Logger;
  readonly timeoutMs?: number;
}

/** Asks tools for their versions, two at a time. Answers are kept until `forget` or a change of the tool's file. */
export function createToolVersions(options: ToolVersionsOptions): ToolVersions {
  const known = new Map<string, { readonly stamp: string; readonly version: string }>();
  const called = new RecentMap<string, string>(CALLED_KEPT_MAX);

  const askOne = async (name: string, path: string, question: VersionQuestion): Promise<string | null> => {
    const stats = await userFiles.stat(path, { bigint: true });
    const stamp = `${path} ${stats.mtimeNs} ${stats.size} ${stats.ino}`;
    const cached = known.get(name);
    if (cached?.stamp === stamp) return cached.version;
    const version = (await versionByFile(name, path)) ?? (await versionByRunning(path, question, options));
    if (version !== null) known.set(name, { stamp, version });
    return version;
  };

  return {
    forget(): void {
      known.clear();
      called.clear();
    },
    async asCalled(name, path, { env, cwd, pins }): Promise<string> {
      const question = VERSION_QUESTIONS.get(name);
      const stats = question === undefined ? null : await whenThere(userFiles.stat(path, { bigint: true }), UNSEEN);
      if (question === undefined || stats === null) return '';
      // Only settings of version managers are taken from the caller's environment, since others may be secrets.
      const settings = Object.entries(env).filter(([variable]) => isShim(path) && MANAGER_VARIABLE.test(variable));
      const place = isShim(path) ? { cwd, pins, settings } : null;
      const key = JSON.stringify([path, String(stats.mtimeNs), String(stats.size), place]);
      const answer = called.get(key);
      if (answer !== undefined) return answer;
      const asked = { ...options.env, ...Object.fromEntries(settings), PATH: env['PATH'] ?? options.env['PATH'] ?? '' };
      const where = { ...options, env: asked, ...(place === null ? {} : { cwd }) };
      const version = (await versionByFile(name, path)) ?? (await versionByRunning(path, question, where));
      if (version !== null) called.set(key, version);
      return version ?? '';
    },
    async ask(tools, onVersion): Promise<boolean> {
      let complete = true;
      const waiting = [...VERSION_QUESTIONS].filter(([name]) => tools.has(name));
      const askNext = async (): Promise<void> => {
        for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
          const [name, question] = next;
          try {
            const version = await askOne(name, tools.get(name) ?? '', question);
            if (version === null) complete = false;
            onVersion(name, version ?? '');
          } catch (error) {
            // The tool was removed just now. The next scan will notice.
            options.log.debug('no version of a tool', { tool: name, error: messageOf(error) });
          }
        }
      };
      await Promise.all(Array.from({ length: QUESTIONS_AT_ONCE }, askNext));
      return complete;
    },
  };
}

/** '' if the tool does not tell its version, null if it did not answer in time. */
async function versionByRunning(
  path: string,
  question: VersionQuestion,
  options: ToolVersionsOptions,
): Promise<string | null> {
  const end = await runProgram({
    ...throughShell(options.cwd, path, question.args),
    env: { ...options.env, ...QUIET_ENVIRONMENT },
    timeoutMs: options.timeoutMs ?? VERSION_TIMEOUT_MS,
    user: options.user,
  });
  if (end.kind === 'exited' && (end.code === 0 || end.code === question.code)) {
    const answers = [end.stdout, end.stderr].map((output) => parseVersion(output.toString('utf8'), question));
    return answers.find((answer) => answer !== null) ?? '';
  }
  options.log.debug('a tool did not tell its version', { tool: path, end: end.kind });
  return end.kind === 'timeout' ? null : '';
}

/** Null if the output contains no version. Java's old form `1.8.0_392` becomes 8.0.392, as everybody calls it. */
export function parseVersion(output: string, question: VersionQuestion): string | null {
  const version = question.pattern.exec(output)?.[1];
  return version === undefined ? null : modernJava(version).slice(0, VERSION_CHARS_MAX);
}

function modernJava(version: string): string {
  return version.replace(/^1\.(\d+)\.(\d+)_(\d+)$/, '$1.$2.$3');
}

/** Finds out the version without running the tool, mostly from a file near it, which is faster. Null if that fails. */
async function versionByFile(name: string, path: string): Promise<string | null> {
  const real = await userFiles.realpath(path);
  // …/npm/bin/npm-cli.js, …/typescript/bin/tsc, …/java-17-openjdk-amd64/bin/java
  const root = dirname(dirname(real));
  switch (name) {
    case 'node':
      return real === (await userFiles.realpath(process.execPath)) ? process.versions.node : null;
    case 'npm':
    case 'npx':
      return packageVersion(root, 'npm');
    case 'tsc':
      return packageVersion(root, 'typescript');
    case 'java':
    case 'javac':
      return javaVersion(root);
    default:
      return null;
  }
}

const packageSchema = z.object({ name: z.string(), version: z.string().min(1).max(VERSION_CHARS_MAX) });

/** npm and tsc need 0.1 to 0.4 s to print the version that is in their package.json. */
async function packageVersion(root: string, packageName: string): Promise<string | null> {
  if (basename(root) !== packageName) return null;
  const text = await smallFile(join(root, 'package.json'));
  if (text === null) return null;
  const parsed = packageSchema.safeParse(parseJson(text));
  return parsed.success && parsed.data.name === packageName ? parsed.data.version : null;
}

async function javaVersion(root: string): Promise<string | null> {
  const version = /^JAVA_VERSION="([\d._]+)"$/m.exec((await smallFile(join(root, 'release'))) ?? '')?.[1];
  return version === undefined ? null : modernJava(version);
}

const BESIDE_BYTES_MAX = 1024 * 1024;

/** Null if the file is missing or too large. Then the tool itself is asked. */
async function smallFile(path: string): Promise<string | null> {
  const file = await whenThere(userFiles.readStart(path, BESIDE_BYTES_MAX), UNSEEN);
  return file?.isWhole === true ? file.bytes.toString() : null;
}
