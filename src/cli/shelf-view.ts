// Formats the output of `apply`, `undo` and `diff`.
import { escapeControls, ownCommand, pathWord, withShortIds } from '../util/index.ts';
import type { ApplyReport, Changes, DiffFile } from '../client/types.ts';
import { leftText } from './run/changes-view.ts';
import type { Colour, Paint } from './text-table.ts';

const WORD_CHARS = 10;

export function applyView({ job, changes, notices }: ApplyReport): string {
  const lines = fileLines(changes, 'applied', 'deleted');
  return withNotices(lines, notices, `nothing was left to apply of ${job}`);
}

export function undoView({ job, changes, notices }: ApplyReport): string {
  const lines = fileLines(changes, 'put back', 'removed');
  if (changes.returned.length + changes.deleted.length > 0) {
    lines.push(`\`${ownCommand(`apply ${job}`)}\` makes these changes again`);
  }
  return withNotices(lines, notices, `nothing was left to undo of ${job}`);
}

/** One line for each file, as git and rsync print them. */
function fileLines(changes: Changes, placed: string, removed: string): string[] {
  const { returned, deleted, conflicts, held_back: held, left_there: left, more } = changes;
  const list = (word: string, names: readonly string[], beyond = 0): string[] =>
    [...names.map((name) => escapeControls(name)), ...(beyond > 0 ? [`and ${beyond} more`] : [])].map(
      (text) => `${word.padEnd(WORD_CHARS)}  ${text}`,
    );
  return [
    ...list(placed, returned, more?.returned),
    ...list(removed, deleted, more?.deleted),
    ...list('conflict', conflicts, more?.conflicts),
    ...list('held back', held, more?.held_back),
    ...list('left there', left.map(leftText), more?.left_there),
  ];
}

/** If no file changed, a notice says why, or that only branches moved. `nothing` stands in for it. */
function withNotices(lines: readonly string[], notices: readonly string[], nothing: string): string {
  const all = [...lines, ...notices.map((notice) => `! ${escapeControls(notice)}`)];
  return all.length === 0 ? nothing : withShortIds(all.join('\n'));
}

/** Comments above changes that are not in the project. `git apply` and patch(1) pass over such lines. */
const COMMENTS: Readonly<Record<DiffFile['state'], (job: string, path: string) => readonly string[]>> = {
  applied: () => [],
  held: (job) => [`# held back: \`${ownCommand(`apply ${job}`)}\` brings this change`],
  conflict: (job, path) => [
    `# lost a conflict: \`${ownCommand(`apply ${job} ${escapeControls(pathWord(path))}`)}\` brings this version`,
  ],
  undone: (job) => [`# undone: \`${ownCommand(`apply ${job}`)}\` makes this change again`],
};

/** A file's patch without its last line end. @param paint null unless for a terminal: programs need every byte */
export function diffView(job: string, { path, state, patch }: DiffFile, paint: Paint | null): string {
  const lines = [...COMMENTS[state](job, path).map(withShortIds), ...patch.replace(/\n$/, '').split('\n')];
  if (paint === null) return lines.join('\n');
  let isHeader = true;
  const shown = lines.map((line) => {
    // Within a hunk, `--- x` is a removed line.
    isHeader = line.startsWith('diff ') || (isHeader && !line.startsWith('@@'));
    const colour = LINE_COLOURS[line.charAt(0)] ?? null;
    const text = escapeControls(line, '\t');
    if (isHeader && !line.startsWith('#')) return paint('bold', text);
    return colour === null ? text : paint(colour, text);
  });
  return shown.join('\n');
}

const LINE_COLOURS: Readonly<Record<string, Colour>> = { '#': 'yellow', '@': 'dim', '-': 'red', '+': 'green' };
