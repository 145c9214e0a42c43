// Tells what a command has to do with a rebase or bisect that git has left open.
import type { Command } from '../../protocol/jobs/job-spec.ts';
import { partsOf } from './machine-questions.ts';
import type { Invocation } from './shell/command-walk.ts';
import { parseWholeLine } from './shell/shell-line.ts';

/** People write these around git. None of them builds or checks anything. */
const BESIDE_GIT: ReadonlySet<string> = new Set(['cd', 'echo', 'head', 'set', 'tail']);
const OPTIONS_WITH_VALUE: ReadonlySet<string> = new Set(['-c', '-C', '--git-dir', '--work-tree']);

/** What git itself starts, as under `git bisect run`, counts as git's. */
export function isGitCommand(command: Command): boolean {
  const programs = command.kind === 'argv' ? [command.argv[0]] : programsOf(command.line);
  const others = programs.filter((program) => !BESIDE_GIT.has(program ?? ''));
  return others.length > 0 && others.every((program) => program?.split('/').at(-1) === 'git');
}

/** Undefined stands for other syntax than a plain call, such as a loop. */
function programsOf(line: string): (string | undefined)[] {
  const parts = parseWholeLine(line)?.commands.flatMap(partsOf) ?? [];
  return parts.map((part) => (part.type === 'Command' ? part.name?.text : undefined));
}

export function callsBisect({ name, args }: Invocation): boolean {
  const subcommand = args.find(
    ({ text }, at) => !text.startsWith('-') && !OPTIONS_WITH_VALUE.has(args[at - 1]?.text ?? ''),
  );
  return name === 'git' && subcommand?.text === 'bisect';
}
