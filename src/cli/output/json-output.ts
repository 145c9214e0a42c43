import { HeadAndTail, MIB } from '../../util/index.ts';
import type { RunReport } from '../../client/run-reports.ts';
import { shownRun } from '../../jobs/rules/run-object.ts';

/**
 * How much of each stream `--json` keeps. Of a longer stream the middle is dropped, and `truncated`
 * is set.
 */
const JSON_HEAD_BYTES_MAX = 12 * MIB;

const JSON_TAIL_BYTES_MAX = 4 * MIB;

export class JsonOutput extends HeadAndTail {
  constructor() {
    super(JSON_HEAD_BYTES_MAX, JSON_TAIL_BYTES_MAX);
  }

  /**
   * The output as text, with U+FFFD for bytes that are not UTF-8, and a line that says how much was
   * left out.
   */
  text(): string {
    const { head, tail } = this.kept();
    const decoder = new TextDecoder();
    if (this.droppedBytes === 0) return decoder.decode(head);
    return `${decoder.decode(head)}\n[... ${this.droppedBytes} bytes left out ...]\n${decoder.decode(tail)}`;
  }
}

/**
 * Makes the run object for `--json`, with the collected output. The order of its keys
 * (docs/reference/json.md) is kept.
 */
export function withOutput<R extends RunReport>(
  result: R,
  stdout: JsonOutput,
  stderr: JsonOutput,
): Omit<R, 'notice_facts' | 'local_cause' | 'away' | 'group_index'> {
  const dropped = stdout.droppedBytes + stderr.droppedBytes > 0;
  return {
    ...shownRun(result),
    stdout: stdout.text(),
    stderr: stderr.text(),
    truncated: result.truncated || dropped,
  };
}
