import { posix } from 'node:path';
import { bytesOfText } from '../../util/index.ts';
import type { InstalledPackage } from '../../protocol/sync/tree-session.ts';
import { lstatOrNull, readByteText, resolveLinks } from '../files/byte-files.ts';
import { readManifest } from './node-modules.ts';

/** From this version on, npm runs only the install scripts that somebody has approved. */
const APPROVING_NPM = 12;
/** Such a name needs no quotes in a shell line. */
const PACKAGE_NAME = /^[\w@][\w./-]*$/;

/** Which install scripts npm runs in a folder, by its version and its settings. */
export class NpmScripts {
  readonly #folder: string;
  readonly #env: Readonly<Record<string, string>>;
  readonly #manifest: ReturnType<typeof readManifest>;
  /** NaN behind the shim of a version manager. */
  readonly #major: number;

  /** @param folder is absolute, as bytes */
  constructor(folder: string, env: Readonly<Record<string, string>>) {
    this.#folder = folder;
    this.#env = env;
    this.#manifest = readManifest(`${folder}/package.json`);
    const programs = (env['PATH'] ?? '').split(':').map((entry) => bytesOfText(`${entry}/npm`));
    const program =
      resolveLinks(programs.find((path) => path.startsWith('/') && lstatOrNull(path) !== null) ?? '') ?? '';
    const own = program.endsWith('/npm-cli.js') ? readManifest(posix.join(program, '../../package.json')) : null;
    this.#major = Number.parseInt(own?.version ?? '', 10);
  }

  of({ name, version }: InstalledPackage): NonNullable<InstalledPackage['script']> {
    const approved = this.#setting('allow-scripts').split(/\s*,\s*/);
    const decisions = Object.entries(this.#manifest?.allowScripts ?? {});
    const verdicts = (decisions.length > 0 ? decisions : approved.map((key) => [key, true] as const))
      .filter(([key]) => key === name || (key.startsWith(`${name}@`) && key.split(/[@|\s]+/).includes(version)))
      .map(([, verdict]) => verdict);
    if (this.#setting('ignore-scripts') === 'true') return 'is skipped';
    if (this.#setting('dangerously-allow-all-scripts') === 'true') return 'runs';
    if (verdicts.includes(false)) return 'is skipped';
    if (verdicts.includes(true) || this.#major < APPROVING_NPM) return 'runs';
    return this.#major >= APPROVING_NPM ? 'is skipped' : 'unknown';
  }

  /** Changes the line `npm ci` so that no version of npm runs a script that is skipped here. */
  line(run: string, packages: readonly InstalledPackage[]): string {
    if (this.#setting('ignore-scripts') === 'true') return `${run} --ignore-scripts`;
    if (!packages.some(({ script }) => script === 'is skipped')) return run;
    const built = packages.filter(({ script, kind }) => script === 'runs' || kind === 'link');
    const names = [...new Set(built.map(({ name }) => name))].filter((name) => PACKAGE_NAME.test(name));
    const scripts = this.#manifest?.scripts ?? {};
    // `npm run install` also runs the scripts before and after it.
    const events = [...('install' in scripts ? ['install'] : ['preinstall', 'postinstall']), 'prepare'];
    return [
      `${run} --ignore-scripts`,
      ...(names.length === 0 ? [] : [`npm rebuild ${names.join(' ')}`]),
      ...events.filter((event) => event in scripts).map((event) => `npm run ${event}`),
    ].join(' && ');
  }

  #setting(name: string): string {
    const variable = `npm_config_${name.replaceAll('-', '_')}`;
    const files = [this.#folder, bytesOfText(this.#env['HOME'] ?? '')].map((at) => readByteText(`${at}/.npmrc`));
    const inFiles = new RegExp(`^[ \\t]*${name}[ \\t]*=[ \\t]*"?([^"\\r\\n;#]*)`, 'm').exec(files.join('\n'))?.[1];
    return (this.#env[variable] ?? this.#env[variable.toUpperCase()] ?? inFiles ?? '').trim();
  }
}
