// Finds the compilers and compiler wrappers that a command runs because a variable or a setting of its
// project names them, such as `CC=clang`. A node must have them, although no word names them.
import { isAbsolute } from 'node:path';
import { holdsPath, type Variables, wordsIn } from '../../util/index.ts';
import { COMPILER_VARIABLES } from '../../toolchains/c.ts';
import { fitsOnePlatform, loginFitsOnePlatform } from '../rules/environment/variable-tables.ts';
import { walkCommand } from '../rules/shell/command-walk.ts';
import { toolsOf } from '../rules/tools/needed-tools.ts';
import { readsOf } from '../rules/tools/tool-reads.ts';
import type { Caller, ToolCall } from './tool-calls.ts';
import { chosenFor } from './tool-choices.ts';

const PROGRAMS_MAX = 16;

interface Programs {
  readonly tools: readonly string[];
  /**
   * Those of `tools` that are named only by variables which a node of another platform does not
   * get.
   */
  readonly ofPlatform: readonly string[];
}

interface SubmittedVariables {
  /** Those of `--env`, which are sent to nodes of any platform. */
  readonly named: Variables;
  /** What a login shell sets at the submitter's node. */
  readonly login: Variables;
}

interface ChosenProgram {
  readonly tool: string;
  /** Only a node of the submitter's platform gets the variable that names it. */
  readonly isOfPlatform: boolean;
}

export async function programsChosen(
  caller: Omit<Caller, 'machine'>,
  root: string,
  submitted: SubmittedVariables,
): Promise<Programs> {
  const chosen: ChosenProgram[] = [];
  for (const call of caller.calls)
    chosen.push(...(await programsOfCall(call, caller, root, submitted)));

  const everywhere = chosen.filter((one) => !one.isOfPlatform).map(({ tool }) => tool);
  const all = new Set([...everywhere, ...chosen.map(({ tool }) => tool)]);
  const tools = [...all].slice(0, PROGRAMS_MAX);
  return { tools, ofPlatform: tools.filter((tool) => !everywhere.includes(tool)) };
}

async function programsOfCall(
  call: ToolCall,
  caller: Pick<Caller, 'reader' | 'env'>,
  root: string,
  { named, login }: SubmittedVariables,
): Promise<ChosenProgram[]> {
  const choices = [
    ...readsOf(call.program, call.operands[0]).flatMap(({ programs = [] }) => programs),
    ...COMPILER_VARIABLES.filter(({ variables = '' }) => call.usedVariables.has(variables)),
  ];
  if (choices.length === 0) return [];

  const knownInLine = Object.entries(call.variables).filter(([, value]) => !value.includes('$'));
  const onEveryNode = { ...named, ...Object.fromEntries(knownInLine) };
  const env = { ...caller.env, ...onEveryNode };
  const context = { reader: caller.reader, env, roots: [root] };

  const staysOnPlatform = (name: string, value: string): boolean => {
    const isForOnePlatform = value === login[name] ? loginFitsOnePlatform : fitsOnePlatform;
    return !Object.hasOwn(onEveryNode, name) && isForOnePlatform(name, value);
  };

  const chosen: ChosenProgram[] = [];
  for (const choice of choices) {
    // An empty variable turns off what the settings name, as in `RUSTC_WRAPPER= cargo test`.
    if (wordsIn(choice.variables ?? '').some((name) => env[name] === '')) continue;

    for (const { value, setBy } of await chosenFor(choice, call, context)) {
      // A file outside the project is not sent, so what it names is not run there.
      if (isAbsolute(setBy) && !holdsPath(root, setBy)) continue;

      const isOfPlatform = !isAbsolute(setBy) && staysOnPlatform(setBy, value);
      chosen.push(...programsIn(value).map((tool) => ({ tool, isOfPlatform })));
    }
  }
  return chosen;
}

/**
 * `ccache gcc -m32` runs two programs. CMake puts `;` between words. A relative path is a file of
 * the project.
 */
function programsIn(value: string): string[] {
  const argv = value.match(/[^\s;]+/g) ?? [];
  const { invocations } = walkCommand({ kind: 'argv', argv });
  const absolutePaths = invocations
    .map((one) => one.argv[0]?.text ?? '')
    .filter((path) => /^\/[^\0]*$/.test(path));
  return [...toolsOf(invocations), ...absolutePaths];
}
