// `--sync` may join several folders into a project. These functions adapt a folder's settings to
// the common root.
import { join, relative } from 'node:path';
import { bytesOfText, literalGlob, type NodeId, quoteWord } from '../../util/index.ts';
import type { SecretDecision } from '../../commands/rules/secrets/secret-files.ts';
import type { Project } from '../thread/executor-interface.ts';
import { type ProjectSettings, readProjectSettings } from './project-settings.ts';
import type { SecretDecisions } from './secret-decisions.ts';

/**
 * The project's folders as absolute paths, the command's own first. Without `--sync` that is just
 * the root.
 */
export const rootsOf = ({ root, parts }: Project): readonly string[] =>
  parts === undefined ? [root] : parts.map(({ folder }) => join(root, folder));

const ownFolder = ({ parts }: Project): string => parts?.[0]?.folder ?? '';

/** Makes a path that is relative to the root relative to the command's own folder. */
export const fromOwnFolder = (project: Project, path: string): string =>
  relative(ownFolder(project), path) + (path.endsWith('/') ? '/' : '');

/**
 * The settings of the command's own folder, made relative to the root.
 * @throws MeshError `bad_config`
 */
export async function settingsOf(project: Project): Promise<ProjectSettings> {
  const [ownRoot = project.root] = rootsOf(project);
  const settings = await readProjectSettings(ownRoot);
  const folder = ownFolder(project);
  if (folder === '') return settings;

  const { outputs, prepare, ship } = settings;
  const fromRoot = (glob: string): string => patternOf(project, glob);
  return {
    ...settings,
    outputs: outputs.map((glob) => outputBelow(folder, glob)),
    prepare: prepareBelow(folder, prepare),
    ship: {
      ...ship,
      ignored: ship.ignored.map(fromRoot),
      include: ship.include.map(fromRoot),
      exclude: ship.exclude.map(fromRoot),
    },
  };
}

const outputBelow = (folder: string, glob: string): string =>
  glob.replace(/^!?/, (negation) => `${negation}${literalGlob(folder)}/`);

function prepareBelow(
  folder: string,
  { run, inputs, makes }: ProjectSettings['prepare'],
): ProjectSettings['prepare'] {
  const below = (path: string): string => join(folder, path);
  const hasOwnCommand = run !== null && run !== false;
  return {
    run: hasOwnCommand ? [`cd ${quoteWord(folder)}`, ...run] : run,
    inputs: inputs.map(below),
    makes: makes.map(below),
  };
}

/** Makes a pattern (.gitignore(5)) of the command's own folder relative to the root. */
export function patternOf(project: Project, pattern: string): string {
  const folder = ownFolder(project);
  if (folder === '') return pattern;

  const isNegated = pattern.startsWith('!');
  const withoutNegation = isNegated ? pattern.slice(1) : pattern;
  // A pattern without a slash, or with one at the end only, matches at any depth.
  const isAnchored = withoutNegation.slice(0, -1).includes('/');
  const belowFolder = isAnchored ? withoutNegation.replace(/^\//, '') : `**/${withoutNegation}`;
  return `${isNegated ? '!' : ''}/${literalGlob(folder)}/${belowFolder}`;
}

/**
 * The decisions about secrets of all the project's folders.
 * @param node leaves out each `send` that does not hold for it
 * @throws MeshError `bad_config`
 */
export function decisionsOf(
  project: Project,
  secrets: SecretDecisions,
  node?: NodeId,
): Readonly<Record<string, SecretDecision>> {
  const { root, parts } = project;
  if (parts === undefined) return secrets.of(root, node);
  const decidedIn = (folder: string) =>
    Object.entries(secrets.of(join(root, folder), node)).map(([path, decision]) => [
      `${bytesOfText(folder)}/${path}`,
      decision,
    ]);
  return Object.fromEntries(parts.flatMap(({ folder }) => decidedIn(folder)));
}
