import { join } from 'node:path';
import type { PrepareStep } from '../../protocol/sync/tree-session.ts';
import { formatDuration, namesOf, shortened, textOfBytes } from '../../util/index.ts';
import type { CopiesBeside, TreeRefusal } from '../thread/executor-interface.ts';

const NOTICE_FOLDERS_MAX = 3;
const LABEL_CHARS_MAX = 100;
const REFUSAL_CHARS_MAX = 3500;

export function labelOf({ run, folder }: PrepareStep, charsMax = LABEL_CHARS_MAX): string {
  const line = run.replace(/^set -e\n/, '').replaceAll('\n', '; ');
  const shown = shortened(line, charsMax);
  return folder === '' ? `\`${shown}\`` : `\`${shown}\` in ${textOfBytes(folder)}`;
}

export function refusalOfStep(step: PrepareStep, refusal: TreeRefusal): TreeRefusal {
  return { ...refusal, message: `${labelOf(step)} ${refusal.message}`.slice(0, REFUSAL_CHARS_MAX) };
}

export const withoutInstallText = (why: string): string =>
  `the command runs without the project's dependencies: ${why}`;

export const NO_INSTALL_HINT =
  'if your containers bring their own, `[prepare] run = false` in .meshwork.toml saves the install';

export function unmadeNotices(step: PrepareStep, made: readonly string[]): string[] {
  const missing = step.makes.filter((path) => !made.includes(path));
  if (missing.length === 0) return [];
  return [`${labelOf(step)} did not make ${shortList(missing)}, which this side has`];
}

export const shortList = (paths: readonly string[]): string =>
  namesOf(paths.map(textOfBytes), paths.length, NOTICE_FOLDERS_MAX);

export const copiedText = (paths: readonly string[], tookMs: number): string =>
  `copied there from another work tree: ${shortList(paths)} (${formatDuration(tookMs)})`;

export const keptText = ({ folder, paths }: CopiesBeside, tree: string): string =>
  `the install has replaced what commands had written there (${shortList(paths)}); it is kept in ${join(tree, '..', folder)} until you delete it`;
