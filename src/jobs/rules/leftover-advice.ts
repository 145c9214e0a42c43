import { defaultClassLists } from '../../commands/rules/classes/class-lists.ts';
import { classify } from '../../commands/rules/classify.ts';
import { walkCommand } from '../../commands/rules/shell/command-walk.ts';
import { seeThroughWrappers } from '../../commands/rules/shell/inner-commands.ts';
import {
  type LineNode,
  nodesOf,
  parseWholeLine,
  readWord,
} from '../../commands/rules/shell/shell-line.ts';
import { type JobSpec, runsInBackground } from '../../protocol/jobs/job-spec.ts';
import { cliCommand } from '../../util/index.ts';

const PURPOSE = 'To keep a command running';

/** Null if nothing shows that the caller wanted a process to go on, as with a test's stray child. */
export function howToKeepRunning(spec: JobSpec): string | null {
  // Shims and hooks have no options. Their command stays here from now on, where its processes go on.
  if (spec.keeps_leftovers === true) return null;
  // What was typed into a shell is not known here.
  if (spec.shell === true)
    return `${PURPOSE}, start it from this machine with \`${cliCommand('run --background')}\``;
  if (!linesOf(spec.command).some(endsInBackground)) return null;

  const dropping = `${PURPOSE}, drop its \`&\``;
  if (runsInBackground(spec)) return dropping;
  if (spec.from_mcp === true) return `${dropping} and pass \`background: true\``;
  // `map` has no such flag.
  return spec.batch === undefined ? `${dropping} and use --background` : dropping;
}

/** The command's own line, and those that it has a shell read, as by `sh -c`. */
function linesOf(command: JobSpec['command']): string[] {
  const { invocations } = walkCommand(command, { scripts: () => null });
  const innerLines = invocations.flatMap(
    ({ name, args, hereDoc }) => seeThroughWrappers(name, args, { isPiped: false, hereDoc }).lines,
  );
  return command.kind === 'line' ? [command.line, ...innerLines] : innerLines;
}

/** Whether only light commands follow the last `&`. Without that `&`, later work would never start. */
function endsInBackground(line: string): boolean {
  const script = parseWholeLine(line);
  if (script === null) return false;
  try {
    const nodes = nodesOf(script);
    const last = nodes.findLast(
      ({ node }) => node.type === 'Statement' && node.background === true,
    );
    if (last === undefined) return false;
    return !nodes.slice(nodes.indexOf(last) + nodesOf(last.node).length).some(doesWork);
  } catch (error) {
    // A line that nests too deeply gets no advice.
    if (error instanceof RangeError) return false;
    throw error;
  }
}

function doesWork({ node }: LineNode): boolean {
  if (node.type !== 'Command' || node.name === undefined) return false;
  const argv = [node.name, ...node.args].map((word) => readWord(word).text);
  const context = { lists: defaultClassLists, scripts: () => null };
  return classify({ kind: 'argv', argv }, context).class !== 'light';
}
