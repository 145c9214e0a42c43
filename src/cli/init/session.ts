import {
  describeChange,
  saveChange,
  type SettingChange,
} from '../../client/project/this-project.ts';
import type { ApiClient, JobSpec } from '../../client/types.ts';
import type { MachineLists } from '../../commands/rules/classes/class-lists.ts';
import type { OwnProgram } from '../../split/split-job.ts';
import { escapeControls, MeshError } from '../../util/index.ts';
import type { JobOptions } from '../job-options.ts';
import { jobSpecOf } from '../job-spec.ts';
import { printErrorLines, printLine } from '../output/print.ts';
import { answerTo } from '../output/questions.ts';

/** `plan` runs and changes nothing, and `yes` asks nothing. */
export type Mode = 'ask' | 'yes' | 'plan';

export interface Session {
  readonly api: ApiClient;
  readonly program: OwnProgram;
  readonly root: string;
  readonly machineLists: MachineLists;
  readonly ownId: string;
  readonly mode: Mode;
  readonly json: boolean;
  /** Is aborted by Ctrl-C and its like. */
  readonly signal: AbortSignal;
}

export const say = (session: Session, ...lines: readonly string[]): void =>
  show(session, lines.map((line) => escapeControls(line)).join('\n'));

/** For a text that is escaped already. With `--json`, stdout is kept for the document. */
export function show({ json }: Session, text: string): void {
  if (json) printErrorLines(`${text}\n`);
  else printLine(text);
}

/** @throws MeshError `cancelled` after Ctrl-C or Ctrl-D */
export async function ask({ signal }: Session, prompt: string): Promise<string> {
  const answer = await answerTo(prompt, signal);
  if (answer === null) throw new MeshError('cancelled', 'the question was not answered');
  return answer.toLowerCase();
}

export const confirms = async (session: Session, question: string): Promise<boolean> =>
  /^y(?:es)?$/.test(await ask(session, `${question} [y/N] `));

export const confirmsByDefault = async (session: Session, question: string): Promise<boolean> =>
  /^(?:y|yes|)$/.test(await ask(session, `${question} [Y/n] `));

/** The indexes that an answer such as `1 3` names among `count` items; null if it is no such answer. */
export function indexesIn(answer: string, count: number): number[] | null {
  const indexes = answer
    .split(/[\s,]+/)
    .map((word) => (/^\d+$/.test(word) ? Number(word) - 1 : -1));
  return indexes.every((at) => at >= 0 && at < count) ? indexes : null;
}

export const specOf = ({ root }: Session, line: string, options: JobOptions = {}): JobSpec =>
  jobSpecOf([line], { ...options, cwd: root });

export function changeSetting(session: Session, change: SettingChange): void {
  say(session, `Setting ${describeChange(change)}.`);
  saveChange(session.root, change);
}
