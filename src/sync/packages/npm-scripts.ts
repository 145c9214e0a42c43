// Which install scripts npm runs in a folder, by its version and settings. A node must not run a
// script that npm skips here.
import { posix } from 'node:path';
import type { InstalledPackage } from '../../protocol/sync/tree-session.ts';
import { bytesOfText, type Variables } from '../../util/index.ts';
import { lstatOrNull, readByteText, resolveLinks } from '../files/byte-files.ts';
import { readManifest } from './node-modules.ts';

/** From this version on, npm runs only the install scripts that somebody has approved. */
const APPROVING_NPM = 12;

/** A package name that matches needs no quotes in a shell line. */
const PACKAGE_NAME = /^[\w@][\w./-]*$/;

export class NpmScripts {
  readonly #folder: string;
  readonly #env: Variables;
  readonly #manifest: ReturnType<typeof readManifest>;
  readonly #majorVersion: number;

  /** @param folder is absolute, as bytes */
  constructor(folder: string, env: Variables) {
    this.#folder = folder;
    this.#env = env;
    this.#manifest = readManifest(`${folder}/package.json`);
    this.#majorVersion = majorVersionOfNpm(env);
  }

  /** What becomes of this package's install script. */
  scriptOf(installed: InstalledPackage): NonNullable<InstalledPackage['script']> {
    const approvals = this.#approvalsOf(installed);
    if (this.#setting('ignore-scripts') === 'true') return 'is skipped';
    if (this.#setting('dangerously-allow-all-scripts') === 'true') return 'runs';
    if (approvals.includes(false)) return 'is skipped';
    if (approvals.includes(true)) return 'runs';

    if (Number.isNaN(this.#majorVersion)) return 'unknown';
    return this.#majorVersion < APPROVING_NPM ? 'runs' : 'is skipped';
  }

  /** Changes the line `npm ci` so that no version of npm runs a script that is skipped here. */
  installLine(run: string, packages: readonly InstalledPackage[]): string {
    const withoutScripts = `${run} --ignore-scripts`;
    if (this.#setting('ignore-scripts') === 'true') return withoutScripts;
    if (!packages.some(({ script }) => script === 'is skipped')) return run;

    const toRebuild = packages.filter(({ script, kind }) => script === 'runs' || kind === 'link');
    const names = [...new Set(toRebuild.map(({ name }) => name))].filter((name) =>
      PACKAGE_NAME.test(name),
    );
    const rebuild = names.length === 0 ? [] : [`npm rebuild ${names.join(' ')}`];
    const ownScripts = this.#ownInstallScripts().map((name) => `npm run ${name}`);
    return [withoutScripts, ...rebuild, ...ownScripts].join(' && ');
  }

  /**
   * The decisions about a package in `package.json`, or in npm's settings if that has none at all.
   */
  #approvalsOf({ name, version }: InstalledPackage): unknown[] {
    const inSettings = this.#setting('allow-scripts')
      .split(/\s*,\s*/)
      .map((key) => [key, true] as const);
    const inManifest = Object.entries(this.#manifest?.allowScripts ?? {});
    const decisions = inManifest.length > 0 ? inManifest : inSettings;

    const namesPackage = (key: string): boolean =>
      key === name || (key.startsWith(`${name}@`) && key.split(/[@|\s]+/).includes(version));
    return decisions.filter(([key]) => namesPackage(key)).map(([, approval]) => approval);
  }

  #ownInstallScripts(): string[] {
    const scripts = this.#manifest?.scripts ?? {};
    // `npm run install` also runs the scripts before and after it.
    const install = 'install' in scripts ? ['install'] : ['preinstall', 'postinstall'];
    return [...install, 'prepare'].filter((name) => name in scripts);
  }

  /** The environment goes before the folder's `.npmrc`, and that before the user's. */
  #setting(name: string): string {
    const env = this.#env;
    const folders = [this.#folder, bytesOfText(env['HOME'] ?? '')];
    const text = folders.map((folder) => readByteText(`${folder}/.npmrc`)).join('\n');
    const assignment = new RegExp(`^[ \\t]*${name}[ \\t]*=[ \\t]*"?([^"\\r\\n;#]*)`, 'm');
    const inFiles = assignment.exec(text)?.[1];

    const variable = `npm_config_${name.replaceAll('-', '_')}`;
    return (env[variable] ?? env[variable.toUpperCase()] ?? inFiles ?? '').trim();
  }
}

/** It is NaN if `npm` in the PATH is missing, or a wrapper script of a version manager. */
function majorVersionOfNpm(env: Variables): number {
  const candidates = (env['PATH'] ?? '').split(':').map((entry) => bytesOfText(`${entry}/npm`));
  const found = candidates.find((path) => path.startsWith('/') && lstatOrNull(path) !== null);
  const program = resolveLinks(found ?? '') ?? '';
  if (!program.endsWith('/npm-cli.js')) return Number.NaN;

  const manifest = readManifest(posix.join(program, '../../package.json'));
  return Number.parseInt(manifest?.version ?? '', 10);
}
