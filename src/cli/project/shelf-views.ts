import { escapeControls, cliCommand, pathWord, withShortIds } from '../../util/index.ts';
import type { ApplyReport, Changes, DiffFile } from '../../client/types.ts';
import type { Colour, Paint } from '../output/text-table.ts';
import { leftText } from '../run/changes-view.ts';

const WORD_CHARS = 10;

export function applyView({ job, changes, notices }: ApplyReport): string {
  const lines = fileLines(changes, 'applied', 'deleted');
  return withNotices(lines, notices, `nothing was left to apply of ${job}`);
}

export function undoView({ job, changes, notices }: ApplyReport): string {
  const lines = fileLines(changes, 'put back', 'removed');
  if (changes.returned.length + changes.deleted.length > 0) {
    lines.push(`\`${cliCommand(`apply ${job}`)}\` makes these changes again`);
  }
  return withNotices(lines, notices, `nothing was left to undo of ${job}`);
}

/** One line for each file, as git and rsync print them. */
function fileLines(changes: Changes, placedWord: string, removedWord: string): string[] {
  const { returned, deleted, conflicts, held_back: held, left_there: left, more } = changes;
  return [
    ...linesWithWord(placedWord, returned, more?.returned),
    ...linesWithWord(removedWord, deleted, more?.deleted),
    ...linesWithWord('conflict', conflicts, more?.conflicts),
    ...linesWithWord('held back', held, more?.held_back),
    ...linesWithWord('left there', left.map(leftText), more?.left_there),
  ];
}

/** @param unnamed how many further files the report only counts */
function linesWithWord(word: string, names: readonly string[], unnamed = 0): string[] {
  const texts = names.map((name) => escapeControls(name));
  if (unnamed > 0) texts.push(`and ${unnamed} more`);
  return texts.map((text) => `${word.padEnd(WORD_CHARS)}  ${text}`);
}

/**
 * Joins the file lines and the notices, which explain why no file changed. If there are neither,
 * returns `nothing`.
 */
function withNotices(
  lines: readonly string[],
  notices: readonly string[],
  nothing: string,
): string {
  const all = [...lines, ...notices.map((notice) => `! ${escapeControls(notice)}`)];
  return all.length === 0 ? nothing : withShortIds(all.join('\n'));
}

/**
 * Comment lines printed above changes that are not applied to the project. `git apply` and patch(1)
 * skip them.
 */
const COMMENTS: Readonly<
  Record<DiffFile['state'], (job: string, path: string) => readonly string[]>
> = {
  applied: () => [],
  held: (job) => [`# held back: \`${cliCommand(`apply ${job}`)}\` brings this change`],
  conflict: (job, path) => [
    `# lost a conflict: \`${cliCommand(`apply ${job} ${escapeControls(pathWord(path))}`)}\` brings this version`,
  ],
  undone: (job) => [`# undone: \`${cliCommand(`apply ${job}`)}\` makes this change again`],
};

/**
 * A file's patch without its last newline.
 * @param paint null without a terminal: programs need the exact bytes
 */
export function diffView(
  job: string,
  { path, state, patch }: DiffFile,
  paint: Paint | null,
): string {
  const lines = [
    ...COMMENTS[state](job, path).map(withShortIds),
    ...patch.replace(/\n$/, '').split('\n'),
  ];
  return (paint === null ? lines : paintedPatch(lines, paint)).join('\n');
}

function paintedPatch(lines: readonly string[], paint: Paint): string[] {
  let isHeader = true;
  return lines.map((line) => {
    // Within a hunk, `--- x` is a removed line.
    isHeader = line.startsWith('diff ') || (isHeader && !line.startsWith('@@'));
    const colour = LINE_COLOURS[line.charAt(0)] ?? null;
    const text = escapeControls(line, '\t');
    if (isHeader && !line.startsWith('#')) return paint('bold', text);
    return colour === null ? text : paint(colour, text);
  });
}

const LINE_COLOURS: Readonly<Record<string, Colour>> = {
  '#': 'yellow',
  '@': 'dim',
  '-': 'red',
  '+': 'green',
};
