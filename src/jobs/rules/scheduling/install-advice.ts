// Words how to install a tool, or a version of it, on a node: by that node's own version manager if
// it has one. It names only managers whose versions meshwork finds without a change of the PATH.
import type { Facts } from '../../../protocol/mesh/facts.ts';
import { FAMILIES, familyOf, managedVersions } from '../../../toolchains/tables/managed-tools.ts';

const familyWith = (tool: string) => FAMILIES.find(({ name }) => name === familyOf(tool));

/** Such as `Node.js 20` or `ffmpeg`. */
export function toolTitle(tool: string, version?: string): string {
  const title = familyWith(tool)?.title ?? tool;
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

  const start = installerStartOf(tools, tool);
  const advice = `install ${toolTitle(tool, version)} on ${name}`;
  return start === undefined ? advice : `${advice} with \`${start}${version}\``;
}

function installerStartOf(tools: Facts['tools'], tool: string): string | undefined {
  const start = familyWith(tool)?.installs.find((line) =>
    Object.hasOwn(tools, line.slice(0, line.indexOf(' '))),
  );
  // nvm is a function of the shell, so only the versions that it has installed show it.
  const hasNvm = tool === 'node' && managedVersions(tools, tool).length > 0;
  return start ?? (hasNvm ? 'nvm install ' : undefined);
}
