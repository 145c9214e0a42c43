// Describes the failed tests of a split run for people. Those with one message are told once.
import { append, namesOf, sumOf } from '../../util/index.ts';
import type { Failure, Tests } from '../split-facts.ts';

const MESSAGES_SHOWN_MAX = 20;
const MESSAGE_CHARS_SHOWN_MAX = 200;
const ALIKE_NAMED_MAX = 3;

export function failureLinesOf({ failed, failures }: Tests): string[] {
  const byGist = new Map<string, Failure[]>();
  for (const failure of failures) append(byGist, gistOf(failure.message), failure);
  const shown = [...byGist].slice(0, MESSAGES_SHOWN_MAX);

  const lines = shown.flatMap(([gist, [first, ...alike]]) =>
    first === undefined ? [] : describeFailure(first, gist, alike),
  );
  const notShown = failed - sumOf(shown, ([, group]) => group.length);
  return notShown > 0 ? [...lines, `${notShown} more failed`] : lines;
}

/** @param alike the further failures with the same gist */
function describeFailure(failure: Failure, gist: string, alike: readonly Failure[]): string {
  const where = failure.node === '' ? '' : ` on ${failure.node}`;
  const lines = [`failed${where}: ${titleOf(failure)}`, gist, `to run it here: ${failure.rerun}`];

  if (alike.length > 0) {
    const names = namesOf(alike.map(titleOf), alike.length, ALIKE_NAMED_MAX);
    lines.push(`${alike.length} more failed with this message: ${names}`);
  }
  return lines.join('\n    ');
}

const titleOf = ({ file, name }: Failure): string =>
  file === '' || file === name ? name : `${file}: ${name}`;

/** The first line of a message, or of the error that pytest marks within its traceback. */
function gistOf(message: string): string {
  const lines = message.split('\n');
  const gist = lines.find((one) => one.startsWith('E  ')) ?? lines[0] ?? '';
  return gist.slice(0, MESSAGE_CHARS_SHOWN_MAX);
}
