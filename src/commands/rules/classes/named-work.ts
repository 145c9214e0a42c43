import { baseName } from '../../../settings/rules/command-pattern.ts';
import { operandsOf } from '../operands.ts';
import { type Invocation, isOwnFile } from '../shell/command-walk.ts';
import { INTERPRETERS } from '../shell/inner-commands.ts';
import { scriptCallOf } from '../shell/package-scripts.ts';
import { byName, type ClassWithReason } from './class-by-operands.ts';
import {
  classOfFileName,
  classOfName,
  mayStartServer,
  saysCheckOrBuild,
  saysMore,
  VERBS,
} from './names.ts';

export const FILE_RUNNERS: ReadonlySet<string> = new Set([...INTERPRETERS, 'tsx', 'ts-node']);

/** The name of the file in `./test.sh` or `node scripts/build.js`; null if the call runs none. */
export function fileRunBy(invocation: Invocation): string | null {
  const { name, program, args, onlyRunsOthers } = invocation;
  if (onlyRunsOthers) return null;
  if (!FILE_RUNNERS.has(program))
    return isOwnFile(invocation) || name.endsWith('.sh') ? name : null;

  // Without an extension it may be a folder: `node build` starts what was built.
  const path = operandsOf(program, args).operands.find((word) => word !== 'run') ?? '';
  return /\.\w+$/.test(path) ? baseName(path) : null;
}

/** `./build.sh deploy` and `npm test -- --open` do more than their names say. */
export const isToldMore = ({ args }: Invocation): boolean =>
  args.some(({ text }) => /^[\w-]+$/.test(text) && saysMore(`build ${text}`));

/** The class of a call such as `npm test`, whatever its text runs; null if its name says nothing. */
export function classOfScriptCall(invocation: Invocation): ClassWithReason | null {
  const call = scriptCallOf(invocation.program, invocation.args);
  if (call === null || mayStartServer(call.name)) return null;
  const isHeavy = saysCheckOrBuild(call.name) && !isToldMore(invocation);
  return isHeavy ? byName(call.label, 'heavy') : null;
}

/** The class of a program that no list knows better; null if no name says anything. */
export function classOfUnknownProgram(invocation: Invocation): ClassWithReason | null {
  const { name, program, args, scripts, hasOwnSearchPath } = invocation;
  const boundScript = scripts.find((one) => classOfName(one) === 'bound' && saysMore(one));
  if (boundScript !== undefined) return byName(boundScript, 'bound');

  const file = fileRunBy(invocation);
  const ofFile = classOfFileName(file ?? '');
  if (file !== null && ofFile === 'bound') return byName(file, ofFile);
  if (isToldMore(invocation)) return null;
  if (file !== null && ofFile === 'heavy') return byName(file, ofFile);

  // A tool among the project's dependencies or files: `npx nest build`, `./npmw test`.
  const subcommand = args[0]?.text ?? '';
  const isTool = (hasOwnSearchPath || isOwnFile(invocation)) && !FILE_RUNNERS.has(program);
  return isTool && VERBS.has(subcommand) ? byName(`${name} ${subcommand}`, 'heavy') : null;
}
