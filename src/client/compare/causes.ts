import { signsOfLackIn } from '../../jobs/rules/tries/signs-of-lack.ts';
import { cliCommand, namesOf } from '../../util/index.ts';
import type { SecretsReport } from '../types.ts';
import { variablesFor } from '../variable-answers.ts';
import { linesOnlyIn } from './outputs.ts';
import type { SingleRun } from './single-run.ts';

const TOOL = 'tool:';

/** @param lookedUp the tools that a lookup has not found on that node */
export function causesOf(
  here: SingleRun,
  there: SingleRun,
  secrets: SecretsReport,
  lookedUp: readonly string[] = [],
): string[] {
  const { name } = there.node;
  const { notices, notice_facts: facts, tools } = there.job;
  const words = new Set(`${here.output} ${there.output}`.split(/[^\w+-]+/));
  /** If the outputs name some, the others would only distract. */
  const likeliest = (names: readonly string[]): readonly string[] =>
    names.some((one) => words.has(one)) ? names.filter((one) => words.has(one)) : names;

  const unreported = here.node.capabilities
    .filter((one) => one.startsWith(TOOL) && !there.node.capabilities.includes(one))
    .map((one) => one.slice(TOOL.length));
  const lacked = lookedUp.length > 0 ? lookedUp : likeliest(unreported);
  const withheld = [
    ...secrets.files.filter(({ decision }) => decision !== 'send').map(({ path }) => path),
    ...variablesFor(secrets, there.node.id)
      .filter(({ decision }) => decision !== 'send')
      .map((one) => one.name),
  ];
  const [missing] = linesOnlyIn(signsOfLackIn(there.output).ofFiles?.join('\n') ?? '', here.output);

  const versions = Object.entries(tools).map(
    ([tool, version]) => `${name} has ${tool} ${version.there}, and this machine ${version.here}`,
  );
  return [
    missing === undefined ? [] : `a file or program is missing on ${name}: ${missing}`,
    lacked.length === 0 ? [] : `${name} lacks ${namesOf(lacked)}`,
    versions,
    withheld.length === 0
      ? []
      : `${name} did not get ${namesOf(likeliest(withheld))}: \`${cliCommand('secrets send NAME')}\` allows that`,
    // The remedies say how to apply the held changes, which nobody wants.
    notices.filter((notice) => facts?.remedies?.includes(notice) !== true),
  ].flat();
}
