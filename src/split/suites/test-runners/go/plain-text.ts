// Turns the events of `go test -json` back into what go prints without that flag. No result depends
// on this text.
import { type GoEvent, type PackageRun, PROGRESS_LINE, RESULT_LINE } from './events.ts';

/** Go indents what `t.Log` and `t.Error` write, and a subtest's lines below those of its parent. */
const INDENT = '    ';

export interface TextOptions {
  readonly isVerbose: boolean;
  /** Without any, go also prints the output of a package that passes, and no last line. */
  readonly namesPackages: boolean;
}

export function plainTextOf(
  all: readonly GoEvent[],
  runs: readonly PackageRun[],
  options: TextOptions,
): string {
  const build = all.filter(({ Action }) => Action === 'build-output').map(({ Output }) => Output);
  const last = options.namesPackages && runs.some(({ hasFailed }) => hasFailed) ? 'FAIL\n' : '';
  return [...build, ...runs.map((run) => textOfPackage(run, options)), last].join('');
}

function textOfPackage(
  { events, hasFailed }: PackageRun,
  { isVerbose, namesPackages }: TextOptions,
): string {
  const outputs = events.filter(({ Action }) => Action === 'output');
  if (!hasFailed && !isVerbose && namesPackages) return outputs.at(-1)?.Output ?? '';
  const printed: string[] = [];
  /** For each running test: the lines that go holds back until it prints the test's result. */
  const held = new Map<string, string[]>();
  for (const { Action, Test, Output } of events) {
    if (Action === 'run') held.set(Test, []);
    if (Action !== 'output' || (!isVerbose && PROGRESS_LINE.test(Output))) continue;
    const own = held.get(Test);
    const [, result] = RESULT_LINE.exec(Output) ?? [];
    if (own === undefined || result === undefined) {
      const isLogged = own !== undefined && !isVerbose && Output.startsWith(INDENT);
      (isLogged ? own : printed).push(Output);
      continue;
    }
    held.delete(Test);
    if (result !== 'FAIL' && !isVerbose) continue;
    const text = [Output.trimStart(), ...own].join('');
    const parent = linesOfParent(held, Test);
    if (parent === undefined) printed.push(text);
    else parent.push(text.replaceAll(/^(?=.)/gm, INDENT));
  }
  return printed.join('');
}

/**
 * The name of a subtest may have slashes of its own, so its parent is the running test with the
 * longest such prefix.
 */
function linesOfParent(held: ReadonlyMap<string, string[]>, name: string): string[] | undefined {
  for (let end = name.lastIndexOf('/'); end > 0; end = name.lastIndexOf('/', end - 1)) {
    const lines = held.get(name.slice(0, end));
    if (lines !== undefined) return lines;
  }
  return undefined;
}
