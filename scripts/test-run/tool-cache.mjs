// Keeps fetched tools in the user's cache folder, so that each version is fetched once.
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempSync, chmodSync, rmSync, symlinkSync } from 'node:fs';
import { basename, isAbsolute, join } from 'node:path';
import { callersHome, pathWithoutShims } from '../plain-surroundings.mjs';

const NPM_FLAGS = ['--no-save', '--no-audit', '--no-fund', '--loglevel=error'];

/** For each source: the command that installs packages into a folder. */
const INSTALLERS = {
  // Without --force, npm refuses a package for another processor.
  npm: (folder, packages) => [
    'npm',
    'install',
    '--force',
    ...NPM_FLAGS,
    `--prefix=${folder}`,
    ...packages,
  ],
  'conda-forge': (folder, packages) => [
    'micromamba',
    'create',
    '--yes',
    '--quiet',
    '--channel=conda-forge',
    `--prefix=${folder}`,
    ...packages,
  ],
  Debian: (folder, packages) => ['sh', 'scripts/test-run/unpack-packages.sh', folder, ...packages],
  'Debian 13': (folder, packages) => [
    'sh',
    'scripts/test-run/bootstrap-debian.sh',
    folder,
    ...packages,
  ],
};

function usersCacheFolder() {
  if (process.platform === 'darwin') return join(callersHome(), 'Library/Caches');
  const named = process.env.XDG_CACHE_HOME ?? '';
  return isAbsolute(named) ? named : join(callersHome(), '.cache');
}

/** A table of tools.mjs as a list of `{ name, source, packages }`. */
export const toolsFrom = (source, table) =>
  Object.entries(table).map(([name, packages]) => ({ name, source, packages }));

export class ToolCache {
  /** @param fallback serves for this run if the account has no cache folder, as `nobody` has none */
  constructor(fallback) {
    this.folder = join(usersCacheFolder(), 'meshwork-tests');
    try {
      mkdirSync(this.folder, { recursive: true });
    } catch (error) {
      console.log(
        `Tools can't be kept in ${this.folder} (${error.code}), so they go with this run.`,
      );
      this.folder = fallback;
    }
  }

  has(tool) {
    return existsSync(this.#linkOf(tool));
  }

  /**
   * Fetches the tools that the cache lacks, and makes a link to each tool in `folder`. A tool that
   * can't be fetched counts as a failed test.
   */
  async provide(steps, tools, folder) {
    mkdirSync(folder, { recursive: true });
    const provideOne = async (tool) => {
      if (this.has(tool) || (await this.#fetch(steps, tool)))
        symlinkSync(this.#linkOf(tool), join(folder, tool.name));
    };
    // Each source gets one request after the other, and the sources work at once.
    const provideAllOf = async (source) => {
      for (const tool of tools) if (tool.source === source) await provideOne(tool);
    };
    await Promise.all(Object.keys(INSTALLERS).map(provideAllOf));
  }

  /** Its name has any version of the first package, and a hash of all packages and the machine. */
  #linkOf({ name, packages }) {
    const version = /.[@=]([^@=]+)$/.exec(packages[0])?.[1] ?? 'any';
    const hash = createHash('sha256').update(`${process.arch} ${packages.join(' ')}`);
    return join(this.folder, `${name}-${version}-${hash.digest('hex').slice(0, 8)}`);
  }

  /**
   * An environment of conda can't be moved. So a tool is installed into a folder of its own, and the
   * link to it is made last: no run finds half of a tool, even beside another run.
   */
  async #fetch(steps, tool) {
    const link = this.#linkOf(tool);
    const own = mkdtempSync(`${link}.`);
    chmodSync(own, 0o755);
    const words = INSTALLERS[tool.source](join(own, 'tool'), tool.packages);
    const env = { ...process.env, PATH: pathWithoutShims() };
    const isFetched = await steps.check(`fetch ${tool.packages.join(' ')}`, words, { env });

    if (isFetched && !this.has(tool)) {
      // The link may be left of a folder that somebody has removed.
      rmSync(link, { force: true });
      symlinkSync(join(basename(own), 'tool'), link);
    } else rmSync(own, { recursive: true, force: true });
    return isFetched;
  }
}
