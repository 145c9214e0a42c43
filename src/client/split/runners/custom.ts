// The runner that a project describes under `[split]` in .meshwork.toml. Its call has the command that the lines stand
// for as its program, and the lines as its arguments.
import { quoteWord } from '../../../util/index.ts';
import type { Command } from '../../types.ts';
import { lineOf } from '../own-run.ts';
import type { SplitSettings } from '../project-split.ts';
import { CannotSplit, reportOfCases, type Runner } from '../runner.ts';
import { linesOf, REPORT, shellWords } from '../shell-lines.ts';

/** Whether the lines of `[split]` stand for this command, which is then that runner alone. */
export function standsFor({ run }: SplitSettings, command: Command): boolean {
  return run?.replaceAll(/ *{}/g, '').trim() === lineOf(command);
}

/** The words for the session's `call` script that run a command by the lines of `[split]`. */
export function customCallOf({ list, run }: SplitSettings, command: Command): string[] {
  return ['custom', '3', 'sh', '-c', lineOf(command), list ?? '', run ?? ''];
}

export const custom: Runner = {
  runsTests: () => true,
  typedAs: ({ program }) => (program[2] ?? '').split(' '),
  wordsToRunAlone: ({ args }, { unit }) => (args[1] ?? '').replaceAll('{}', () => quoteWord(unit)).split(' '),
  async resolve({ args: [list = '', run = ''] }, here) {
    const listed = await here.ask(['sh', '-c', list]);
    if (listed.exitCode !== 0) throw new CannotSplit(`\`${list}\` ended with exit ${listed.exitCode}`);
    return {
      noun: 'unit',
      units: linesOf(listed.stdout).map((id) => ({ id })),
      isParallel: false,
      settings: `${list}\n${run}`,
      partLine: (ids) =>
        `mw_code=0; for unit in ${shellWords(ids)}; do (${run.replaceAll('{}', '"$unit"')}\n); c=$?; echo $c >>${REPORT}; [ $c = 0 ] || mw_code=1; done; exit $mw_code`,
      read: ({ report }, ids) =>
        reportOfCases(
          linesOf(report()).map((code, at) => {
            const unit = ids[at] ?? '';
            return {
              unit,
              file: unit,
              name: unit,
              status: code === '0' ? 'passed' : 'failed',
              ms: 0,
              message: `exit ${code}`,
            };
          }),
        ),
    };
  },
};
