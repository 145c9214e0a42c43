import { escapeControls } from '../../util/index.ts';

/* oxlint-disable no-control-regex -- Escape sequences begin with a control character. */

/** Titles, links and other strings for a terminal, and the sequences that move its cursor or change its modes. */
const NOT_COLOUR =
  /\x1b[\]P^_X][^\x07\x1b\n]*(?:\x07|\x1b\\)?|\x1b\[(?![\d;]*m)[0-?]*[ -/]*[@-~]|\x1b[ -/]*[0-Z\\^-~]/g;

/** Leaves the colours in a command's output. A line that was drawn over itself is shown as it was last. */
export function withColoursAlone(output: string): string {
  const lines = output.replaceAll(NOT_COLOUR, '').split('\n');
  return escapeControls(
    lines.map((line) => line.split('\r').findLast((part) => part !== '') ?? '').join('\n'),
    '\n\t\x1b',
  );
}
