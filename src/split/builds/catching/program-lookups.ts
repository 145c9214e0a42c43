// Answers `which NAME` in a split run. A folder in the PATH can't have links to all that lies beside
// a program, since each of them would be found there, and noted by configure. So `which` names a
// second catcher outside of the PATH, in a whole shadow of the real folder.
import { readFileSync, realpathSync, statSync, symlinkSync } from 'node:fs';
import { basename, dirname, isAbsolute, join } from 'node:path';
import { isPlainPath, quoted } from '../../../util/index.ts';
import { ifThere, namesIn, UNREADABLE } from '../../../platform/files/if-there.ts';
import { writeIfChanged } from '../../../platform/pass-through.ts';
import { digestOf } from '../../catcher-folders.ts';
import { findInPath, type Variables } from '../../variables.ts';
import { isCatcher, withoutCatchers } from '../../catching.ts';
import { COMPILER_NAME, TOOLS } from './build-catchers.ts';
import { addLinks, makeShadow, noteProgram } from './shadow-folders.ts';

/** Node.js and Python are caught from within, so `which` can name the real ones. */
const RUNNERS_CAUGHT_BY_PATH: readonly string[] = ['cargo', 'ctest', 'go'];
/** The end of a catcher's first line, with the binding behind it if it has one already. */
const PLACE_OF_BINDING = /\n(?:mw_stands_for=.*\n)?/;

const needsCatcher = (name: string): boolean =>
  COMPILER_NAME.test(name) || TOOLS.includes(name) || RUNNERS_CAUGHT_BY_PATH.includes(name);

export class ProgramLookups {
  readonly #folder: string;
  /** A Makefile may ask again for each of its files. */
  readonly #answers = new Map<string, string>();

  constructor(folder: string) {
    this.#folder = folder;
  }

  /** @returns null if the real `which` shall answer, in a PATH without catchers */
  answer(name: string, env: Variables): string | null {
    if (!needsCatcher(name) || catcherOf(name, env) === null) return null;
    const program = findInPath(name, withoutCatchers(env));
    if (program === null || !isAbsolute(program)) return null;

    const answer = this.#answers.get(program) ?? this.#shadowProgram(program, env);
    this.#answers.set(program, answer);
    return answer;
  }

  /** If the program's path has a link, its catcher is one, and leads to a shadow of the real file. */
  #shadowProgram(program: string, env: Variables): string {
    const name = basename(program);
    const folder = realpathSync(dirname(program));
    const target = realpathSync(program);
    const root = join(this.#folder, digestOf([program, folder, target]));
    // A blank may be in the real path, but it is not meshwork's to add one.
    if (!isPlainPath(root)) return program;

    const shadow = makeEmptyShadow(`${root}-found`, folder);
    const leadsThroughLink = target !== program;
    if (leadsThroughLink) {
      const targetShadow = makeEmptyShadow(`${root}-resolved`, dirname(target));
      const linked = join(targetShadow, basename(target));
      writeIfChanged(linked, catcherFor(program, env, bindingOfLink(program, target)));
      fillShadow(targetShadow, target, env);
      ifThere(() => symlinkSync(linked, join(shadow, name)), ['EEXIST']);
    } else writeIfChanged(join(shadow, name), catcherFor(program, env));

    fillShadow(shadow, program, env);
    noteProgram(`${root}-found`, join(shadow, name), program);
    return join(shadow, name);
  }
}

function fillShadow(shadow: string, program: string, env: Variables): void {
  const folder = dirname(program);
  const others = namesIn(folder, UNREADABLE).filter((name) => name !== basename(program));
  for (const caught of others.filter((name) => needsCatcher(name) && catcherOf(name, env) !== null))
    writeIfChanged(join(shadow, caught), catcherFor(join(folder, caught), env));
  addLinks(shadow, realpathSync(folder), others);
}

function makeEmptyShadow(root: string, real: string): string {
  const shadow = join(root, real);
  const parentCount = real.split('/').length - 1;
  makeShadow(shadow, real, parentCount);
  return shadow;
}

function catcherOf(name: string, env: Variables): string | null {
  const path = findInPath(name, env);
  return path !== null && isCatcher(path) ? path : null;
}

/**
 * The catcher of the program's name, bound to this very program. Its text changes with the program,
 * since `ccache $(which gcc)` tells compilers apart by this file.
 */
function catcherFor(program: string, env: Variables, binding = bindingOf(program)): string {
  const catcher = readFileSync(catcherOf(basename(program), env) ?? '', 'utf8');
  const stats = statSync(program, { throwIfNoEntry: false });
  const stamp = `${stats?.size} bytes, ${stats?.mtimeMs}`;
  return catcher.replace(PLACE_OF_BINDING, () => `\n${binding} # ${stamp}\n`);
}

const bindingOf = (program: string): string => `mw_stands_for=${quoted(program)}`;

/** clang acts by the name that it is called by, so only a call through the link starts the link. */
const bindingOfLink = (link: string, target: string): string =>
  COMPILER_NAME.test(basename(target))
    ? `${bindingOf(link)}; [ -L "$0" ] || ${bindingOf(target)}`
    : bindingOf(link);
