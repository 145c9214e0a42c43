// How version managers, such as asdf and mise, group programs into "families" that are installed
// together. A node reports each version that these managers have installed as one of its tools,
// with a name such as `node@22.1.0`.
import { wordsIn } from '../../util/index.ts';
import { fromToolchains } from './collect.ts';

export const FAMILIES = fromToolchains(({ family }) => (family === undefined ? [] : [family]));

/**
 * The programs that share a version number, by the name of their family. Any other program is a
 * family by itself.
 */
export const MANAGED_TOOLS: ReadonlyMap<string, readonly string[]> = new Map(
  FAMILIES.map(({ name, programs }) => [name, wordsIn(programs)]),
);
const FAMILY_OF_TOOL = new Map(
  [...MANAGED_TOOLS].flatMap(([family, tools]) => tools.map((tool) => [tool, family])),
);

export const familyOf = (tool: string): string => FAMILY_OF_TOOL.get(tool) ?? tool;
export const companionsOf = (family: string): readonly string[] =>
  FAMILIES.find(({ name }) => name === family)?.companions?.split(' ') ?? [];
export const installedName = (family: string, version: string): string => `${family}@${version}`;

export function managedVersions(tools: Readonly<Record<string, string>>, family: string): string[] {
  const prefix = installedName(family, '');
  return Object.keys(tools)
    .filter((name) => name.startsWith(prefix))
    .map((name) => name.slice(prefix.length))
    .filter((version) => tools[installedName(family, version)] === version);
}

/** Turns the name of an asdf or mise plugin, such as `nodejs`, into the name of its family. */
export const familyOfPlugin = (plugin: string): string =>
  FAMILIES.find((family) => family.plugin === plugin)?.name ?? plugin;

/** Whether one of these installed versions, such as `node@22.1.0`, provides the tool. */
export const isProvidedBy = (installed: readonly string[], tool: string): boolean =>
  installed.some((name) => {
    const family = name.slice(0, name.indexOf('@'));
    return family === familyOf(tool) || companionsOf(family).includes(tool);
  });
