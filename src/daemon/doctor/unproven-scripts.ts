// `doctor`'s advice on the project's scripts that count as checks or builds only by their names.
// Each runs locally until a run has shown that it does real work, unless `[classes]` lists it.
import { join } from 'node:path';
import { namedLinesOf } from '../../client/project/candidate-lines.ts';
import { EXAMINED_MAX, readLine } from '../../client/project/project-lines.ts';
import { classListsWith } from '../../commands/rules/classes/class-lists.ts';
import { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { LONG_WORK_S, PROJECT_CLASSES_MAX } from '../../protocol/limits.ts';
import type { Config } from '../../settings/config-schema.ts';
import { checkProjectSettings, PROJECT_SETTINGS_NAME } from '../../sync/origin/project-settings.ts';
import { cliCommand, countOf } from '../../util/index.ts';
import { advice, type Finding } from './check.ts';
import { currentProjectRoot } from './stored-files.ts';

/** Null outside of a project, if it has no such script, or if settings have a fault. */
export async function unprovenScriptsFinding(
  config: Pick<Config, 'classes'>,
  root = currentProjectRoot(),
): Promise<Finding | null> {
  if (root === null) return null;
  const settings = await checkProjectSettings(root);
  const ofMachine = classListsWith(config.classes);
  if (!settings.ok || !ofMachine.ok) return null;

  const reader = new SmallFileReader();
  const unproven: string[] = [];
  for (const line of (await namedLinesOf(root, reader)).slice(0, EXAMINED_MAX)) {
    const { standing } = await readLine(line, root, ofMachine.value, reader);
    if (standing === 'only a name') unproven.push(line);
  }
  if (unproven.length === 0) return null;

  const lines = [...settings.value.classes.heavy, ...unproven].slice(0, PROJECT_CLASSES_MAX);
  const list = lines.map((line) => JSON.stringify(line)).join(', ');
  return advice(
    'own scripts',
    `${root} has ${countOf(unproven.length, 'script')} named like a check or a build, but with unknown programs. Each runs locally until it passes after ${LONG_WORK_S} s of work. To offload those that change only the project, list them, or let \`${cliCommand('init')}\` do it. \`${cliCommand('stats')}\` shows how long they ran here`,
    `under [classes] in ${join(root, PROJECT_SETTINGS_NAME)}: heavy = [${list}]`,
  );
}
