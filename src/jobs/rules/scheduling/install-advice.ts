// Words how to install a tool, or a version of it, on a node: by that node's own version manager if
// it has one. It names only managers whose versions meshwork finds without a change of the PATH.
import type { Facts } from '../../../protocol/mesh/facts.ts';
import { FAMILIES, familyOf, managedVersions } from '../../../toolchains/tables/managed-tools.ts';

const TITLES: ReadonlyMap<string, string> = new Map([
  ['node', 'Node.js'],
  ['python', 'Python'],
  ['rustc', 'Rust'],
  ['go', 'Go'],
  ['java', 'Java'],
  ['ruby', 'Ruby'],
]);

interface Installer {
  readonly manager: string;
  readonly family: string;
  /** The words before the version. */
  readonly start: string;
}

/** The first one that a node has is named. */
const INSTALLERS: readonly Installer[] = [
  { manager: 'fnm', family: 'node', start: 'fnm install ' },
  // `volta install` would also change the node's default version.
  { manager: 'volta', family: 'node', start: 'volta fetch node@' },
  { manager: 'pyenv', family: 'python', start: 'pyenv install ' },
  { manager: 'rustup', family: 'rustc', start: 'rustup toolchain install ' },
  ...FAMILIES.map(({ name }) => ({
    manager: 'mise',
    family: name,
    start: `mise install ${name === 'rustc' ? 'rust' : name}@`,
  })),
  // asdf's versions of Java begin with a vendor, which only the user can choose.
  ...FAMILIES.filter(({ name }) => name !== 'java').map(({ name, plugin = name }) => ({
    manager: 'asdf',
    family: name,
    start: `asdf install ${plugin} latest:`,
  })),
];

/** Such as `Node.js 20` or `ffmpeg`. */
export function toolTitle(tool: string, version?: string): string {
  const title = TITLES.get(familyOf(tool)) ?? tool;
  return version === undefined ? title : `${title} ${version}`;
}

/**
 * A remedy such as "install Node.js 20 on tower with `nvm install 20`", or "install ffmpeg on tower".
 * @param version the project's pin, or the version here
 */
export function installAdvice(
  { name, tools }: Pick<Facts, 'name' | 'tools'>,
  tool: string,
  version?: string,
): string {
  if (version === undefined) return `install ${tool} on ${name}`;

  const start = installerStartOf(tools, familyOf(tool));
  const advice = `install ${toolTitle(tool, version)} on ${name}`;
  return start === undefined ? advice : `${advice} with \`${start}${version}\``;
}

function installerStartOf(tools: Facts['tools'], family: string): string | undefined {
  const installer = INSTALLERS.find(
    (one) => one.family === family && Object.hasOwn(tools, one.manager),
  );
  // nvm is a function of the shell, so only the versions that it has installed show it.
  const hasNvm = family === 'node' && managedVersions(tools, family).length > 0;
  return installer?.start ?? (hasNvm ? 'nvm install ' : undefined);
}
