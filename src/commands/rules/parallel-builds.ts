// Tells from a command's words whether it starts a build that `run --split` may spread. A script
// may hide one, so this decides only what is offered to the user.
import type { Invocation } from './shell/command-walk.ts';

/** Matches `-j4`, `-kj`, `--jobs=4`, CMake's `--parallel`, and the job server in MAKEFLAGS. */
export const setsJobCount = (word: string): boolean =>
  /^(?:-[Bikrsvw]*j|--jobs|--parallel)/.test(word);

export function isParallelBuild({ program, args }: Invocation): boolean {
  const words = args.map(({ text }) => text);
  switch (program) {
    case 'make':
      return words.some(setsJobCount);
    case 'cmake':
      return words[0] === '--build';
    case 'meson':
      return words[0] === 'compile';
    case 'ninja':
      return !words.includes('-t');
    default:
      return false;
  }
}
