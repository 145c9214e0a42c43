import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { classListsWith, type MachineLists } from '../../commands/rules/classes/class-lists.ts';
import { SYNC_GLOBS_MAX } from '../../protocol/jobs/job-spec.ts';
import { PROJECT_CLASSES_MAX } from '../../protocol/limits.ts';
import { loadConfig } from '../../settings/load-config.ts';
import { saveSettings } from '../../settings/save-settings.ts';
import { tomlValue } from '../../settings/toml-edits.ts';
import {
  checkProjectSettings,
  PROJECT_SETTINGS_NAME,
  type ProjectSettings,
  SETTINGS_REMEDY,
} from '../../sync/origin/project-settings.ts';
import { findProject, homeFolders } from '../../sync/scan/project-root.ts';
import { PROGRAMS_OF_TESTS } from '../../toolchains/tables/builds.ts';
import { MeshError, nothingChanged } from '../../util/index.ts';
import type { Home } from '../daemon-control.ts';

// The CLI may not import src/settings, so it gets these from here.
export { recordInit, untickedIn } from '../../settings/init-record.ts';
export { removeEmptyFolders } from '../../settings/made-folders.ts';

export interface ThisProject {
  readonly home: Home;
  readonly root: string;
  readonly machineLists: MachineLists;
}

export interface SettingChange {
  readonly path: readonly [section: string, key: string];
  readonly value: unknown;
}

/** @throws MeshError outside of a project, or if settings have a fault */
export async function openProject(cwd: string, home: Home): Promise<ThisProject> {
  const found = findProject(cwd, null, homeFolders([]));
  const root = found.ok ? found.value?.root : undefined;
  if (root === undefined) {
    const text = `${cwd} lies in no project: go to one, or make one with \`git init\` or an empty ${PROJECT_SETTINGS_NAME}`;
    throw nothingChanged('refused', text);
  }
  await settingsOf(root);

  const lists = classListsWith(loadConfig(home.config, {}).config.classes);
  if (!lists.ok) throw new MeshError('bad_config', `${home.config}: ${lists.error}`);
  return { home, root, machineLists: lists.value };
}

export async function settingsOf(root: string): Promise<ProjectSettings> {
  const settings = await checkProjectSettings(root);
  if (settings.ok) return settings.value;
  throw new MeshError('bad_config', `${settings.error} ${SETTINGS_REMEDY}`);
}

/** The change that adds lines to `[classes] heavy`; null if that list is full. */
export async function listingOf(
  root: string,
  ...lines: readonly string[]
): Promise<SettingChange | null> {
  const heavy = [...new Set([...(await settingsOf(root)).classes.heavy, ...lines])];
  return heavy.length > PROJECT_CLASSES_MAX ? null : { path: ['classes', 'heavy'], value: heavy };
}

/** The change that adds paths to `[ship] exclude`; null if that list is full. */
export async function exclusionOf(
  root: string,
  paths: readonly string[],
): Promise<SettingChange | null> {
  const exclude = [...new Set([...(await settingsOf(root)).ship.exclude, ...paths])];
  return exclude.length > SYNC_GLOBS_MAX ? null : { path: ['ship', 'exclude'], value: exclude };
}

/** The lines that build the programs which tests also build, as a sentence quotes them. */
export const BUILD_LINES = [...PROGRAMS_OF_TESTS.values()]
  .map(({ builtBy }) => `\`${builtBy}\``)
  .join(' or ');

export const describeChange = ({ path: [section, key], value }: SettingChange): string =>
  `[${section}] ${key} = ${tomlValue(value)} in ${PROJECT_SETTINGS_NAME}`;

/** Keeps the file's other lines and its comments. */
export function saveChange(root: string, change: SettingChange): void {
  const file = join(root, PROJECT_SETTINGS_NAME);
  // `saveSettings` would make a new file private, but this one is a source like any other.
  appendFileSync(file, '');
  saveSettings(file, [change]);
}
