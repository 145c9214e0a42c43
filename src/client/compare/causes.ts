import { signsOfLackIn } from '../../jobs/rules/tries/signs-of-lack.ts';
import { cliCommand, namesOf } from '../../util/index.ts';
import type { SecretsReport } from '../types.ts';
import { variablesFor } from '../variable-answers.ts';
import { shownLine } from './outputs.ts';
import type { SingleRun } from './single-run.ts';

const TOOL = 'tool:';

/**
 * What the outputs name comes first. Most nodes lack some tool and some secret, so the others would
 * only distract from it.
 * @param lookedUp the tools that a lookup has not found on that node
 */
export function causesOf(
  here: SingleRun,
  there: SingleRun,
  secrets: SecretsReport,
  lookedUp: readonly string[] = [],
): string[] {
  const { name, id, capabilities } = there.node;
  const lacks = (names: readonly string[]): string[] =>
    names.length === 0 ? [] : [`${name} lacks ${namesOf(names)}`];
  const didNotGet = (names: readonly string[]): string[] =>
    names.length === 0
      ? []
      : [
          `${name} did not get ${namesOf(names)}: \`${cliCommand('secrets send NAME')}\` allows that`,
        ];

  const tools = here.node.capabilities
    .filter((one) => one.startsWith(TOOL) && !capabilities.includes(one))
    .map((one) => one.slice(TOOL.length));
  const files = secrets.files.filter(({ decision }) => decision !== 'send').map(({ path }) => path);
  const variables = variablesFor(secrets, id)
    .filter(({ decision }) => decision !== 'send')
    .map((one) => one.name);

  const isNamed = (one: string): boolean =>
    mentions(here.output, one) || mentions(there.output, one);
  const missing = firstSignOfLack(there.output, here.output);
  const named = [
    ...(missing === undefined ? [] : [`something is missing on ${name}: ${shownLine(missing)}`]),
    ...lacks(lookedUp.length > 0 ? lookedUp : tools.filter(isNamed)),
    ...didNotGet([...files, ...variables].filter(isNamed)),
  ];
  const ofJob = causesInJob(there).filter((text) => !variables.some((one) => mentions(text, one)));
  if (named.length > 0) return [...named, ...ofJob];

  const withheld = ofJob.length > 0 ? files : [...files, ...variables];
  return [...ofJob, ...lacks(tools), ...didNotGet(withheld)];
}

const mentions = (text: string, name: string): boolean =>
  new RegExp(String.raw`(?<![\w+-])${RegExp.escape(name)}(?![\w+-])`).test(text);

/** The first line of `output` that tells of a missing file, program, package or server, and `other` not. */
function firstSignOfLack(output: string, other: string): string | undefined {
  const signsIn = (text: string): Set<string> => new Set(signsOfLackIn(text).hashes);
  const own = signsIn(output).difference(signsIn(other));
  if (own.size === 0) return undefined;
  return output.split('\n').find((line) => !own.isDisjointFrom(signsIn(`${line}\n`)));
}

function causesInJob({ node, job }: SingleRun): string[] {
  const versions = Object.entries(job.tools).map(
    ([tool, { here, there }]) => `${node.name} has ${tool} ${there}, and this machine ${here}`,
  );
  // The remedies say how to apply the held changes, which nobody wants.
  const remedies = job.notice_facts?.remedies ?? [];
  return [...versions, ...job.notices.filter((notice) => !remedies.includes(notice))];
}
