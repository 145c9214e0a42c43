// Answers `which NAME` in a split run. That names the real program, so all that a build takes from
// its path is as in a plain run. Only a build tool has to stay caught, or it would note the
// catchers of compilers in its tree. For one of these, `which` names a second catcher outside of
// the PATH, in a shadow with links to all that lies beside the real tool.
import { realpathSync } from 'node:fs';
import { dirname, isAbsolute, join } from 'node:path';
import { isPlainPath } from '../../../util/index.ts';
import { writeIfChanged } from '../../../platform/pass-through.ts';
import { digestOf } from '../../catcher-folders.ts';
import { findInPath, type Variables } from '../../variables.ts';
import { isCatcher, withoutCatchers } from '../../catching.ts';
import { starterOf, TOOLS } from './build-catchers.ts';
import { makeShadow, noteProgram, shadowIn } from './shadow-folders.ts';
import { namesIn, UNREADABLE } from '../../../platform/files/if-there.ts';

/**
 * @param root the folder of the build's catchers
 * @returns null if the real `which` shall answer, in a PATH without catchers
 */
export function answerToWhich(name: string, env: Variables, root: string): string | null {
  const isCaughtTool = TOOLS.includes(name) && isCatcher(findInPath(name, env) ?? '');
  const program = isCaughtTool ? findInPath(name, withoutCatchers(env)) : null;
  // A blank may be in the real path, but it is not meshwork's to add one.
  if (program === null || !isAbsolute(program) || !isPlainPath(root)) return null;

  const folder = realpathSync(dirname(program));
  const shadow = shadowIn(root, `found-${digestOf([dirname(program), folder])}`, folder);
  const names = namesIn(folder, UNREADABLE);
  for (const tool of TOOLS.filter((one) => names.includes(one))) {
    const real = join(dirname(program), tool);
    writeIfChanged(join(shadow, tool), starterOf(root, 'tool', tool, real));
    noteProgram(shadow, tool, real);
  }
  makeShadow(shadow, folder, names);
  return join(shadow, name);
}
