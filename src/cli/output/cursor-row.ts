// Follows what is written to a terminal far enough to tell whether the row of its cursor is free
// for another line.
const ESC = '\u001B';
/** Its groups are the parameters and the final letter. */
const CONTROL_SEQUENCE = `${ESC}\\[([0-?]*)[ -/]*([@-~])`;
const TITLE_OR_LINK = `${ESC}\\][^\u0007${ESC}]*(?:\u0007|${ESC}\\\\)`;
const OTHER_ESCAPE = `${ESC}[ -/]*[0-~]`;
const LINE_END = '[\r\n]';
const TEXT = '[ -\u00FF]+';
const TOKEN = new RegExp(
  [CONTROL_SEQUENCE, TITLE_OR_LINK, OTHER_ESCAPE, LINE_END, TEXT].join('|'),
  'g',
);
/** The beginning of an escape sequence at the end of a text. */
const UNFINISHED = new RegExp(`${ESC}(?:\\[[0-?]*[ -/]*|\\][^\u0007${ESC}]*|[ -/]*)$`);
/** A sequence that is still unfinished after this length is taken for text. */
const UNFINISHED_CHARS_MAX = 1024;
/** No terminal has more rows, so the cursor can't move up further. */
const ROWS_MAX = 200;
const ALTERNATE_SCREEN = /^\?(?:47|1047|1049)$/;
const REVERSE_LINE_FEED = `${ESC}M`;
const RESTORE_CURSOR = `${ESC}8`;

interface Position {
  /**
   * What the cursor's row holds. It is `unknown` if another process may have written to the
   * terminal.
   */
  readonly row: 'nothing' | 'text' | 'unknown';
  readonly isInFirstColumn: boolean;
  /** How many rows of output lie below the cursor, because a program has moved it up. */
  readonly rowsBelow: number;
}

const UNKNOWN: Position = { row: 'unknown', isInFirstColumn: false, rowsBelow: 0 };
const FREE: Position = { row: 'nothing', isInFirstColumn: true, rowsBelow: 0 };

/**
 * Where it can't tell what a sequence does to the row, it assumes text there. That costs an empty
 * line at most.
 */
export class CursorRow {
  /** In raw mode, a line feed does not return to the first column. */
  isRaw = false;
  #at = UNKNOWN;
  /** Where the cursor returns to when a program leaves the alternate screen. */
  #onMainScreen = UNKNOWN;
  #unfinished = '';

  get hasText(): boolean {
    return this.#at.row === 'text' || this.#at.rowsBelow > 0;
  }

  /** @param output has one character per byte */
  read(output: string): void {
    const text = this.#unfinished + output;
    this.#unfinished = UNFINISHED.exec(text.slice(-UNFINISHED_CHARS_MAX))?.[0] ?? '';
    const finished = text.slice(0, text.length - this.#unfinished.length);
    for (const [token, parameters = '', letter] of finished.matchAll(TOKEN)) {
      this.#at =
        letter === undefined
          ? this.#afterOtherToken(token)
          : this.#afterControlSequence(letter, parameters);
    }
  }

  /** Notes that another process may have written to the terminal. */
  forget(): void {
    this.#at = UNKNOWN;
  }

  /**
   * What takes the cursor to the start of an empty row below all output. The caller has to write
   * it.
   * @param columns the terminal's width, or null if that is not known
   */
  moveToFreeRow(columns: number | null): string {
    const { row, isInFirstColumn, rowsBelow } = this.#at;
    const newRow = this.isRaw ? '\r\n' : '\n';
    const { hasText } = this;
    this.#at = FREE;

    if (hasText) return newRow.repeat(rowsBelow + 1);
    if (row === 'nothing') return isInFirstColumn ? '' : '\r';

    // Blanks of a whole row wrap into the next one only if the cursor was not in the first column.
    // Zsh and fish begin their prompts so. Asking the terminal instead would take keys from stdin
    // that are meant for others.
    return columns === null ? newRow : `${' '.repeat(columns)}\r${ESC}[K`;
  }

  #afterOtherToken(token: string): Position {
    const at = this.#at;
    if (token === '\r') return { ...at, isInFirstColumn: true };
    if (token === '\n') {
      const isInFirstColumn = at.isInFirstColumn || !this.isRaw;
      return {
        row: at.rowsBelow > 0 ? 'text' : 'nothing',
        isInFirstColumn,
        rowsBelow: Math.max(0, at.rowsBelow - 1),
      };
    }
    if (token === REVERSE_LINE_FEED) return movedUp(at, 1);
    const leavesCursorAlone = token.startsWith(ESC) && token !== RESTORE_CURSOR;
    return leavesCursorAlone ? at : { ...at, row: 'text', isInFirstColumn: false };
  }

  /** The letters are those of ECMA-48. */
  #afterControlSequence(letter: string, parameters: string): Position {
    const at = this.#at;
    const count = Number.parseInt(parameters, 10) || 1;
    const clearsRow = parameters === '2' || (at.isInFirstColumn && Number(parameters) === 0);

    switch (letter) {
      // Up.
      case 'A':
      case 'F':
        return movedUp(at, count);
      // Down.
      case 'B':
      case 'E':
        return { ...at, row: 'text', rowsBelow: Math.max(0, at.rowsBelow - count) };
      // To the right.
      case 'C':
        return { ...at, isInFirstColumn: false };
      // To a column.
      case 'G':
        return { ...at, isInFirstColumn: count === 1 };
      // To any place.
      case 'H':
      case 'f':
      case 'd':
      case 'u':
        return { ...at, row: 'text', isInFirstColumn: false };
      // Erases in the row.
      case 'K':
        return clearsRow ? { ...at, row: 'nothing' } : at;
      // Erases in the screen.
      case 'J':
        return parameters === '1'
          ? at
          : { ...at, row: clearsRow ? 'nothing' : at.row, rowsBelow: 0 };
      // Sets a mode.
      case 'h':
        if (ALTERNATE_SCREEN.test(parameters)) this.#onMainScreen = at;
        return at;
      // Resets a mode.
      case 'l':
        return ALTERNATE_SCREEN.test(parameters) ? this.#onMainScreen : at;
      default:
        return at;
    }
  }
}

function movedUp(at: Position, rows: number): Position {
  const leavesEmptyRow = at.row === 'nothing' && at.rowsBelow === 0;
  return {
    ...at,
    row: 'text',
    rowsBelow: Math.min(ROWS_MAX, at.rowsBelow + rows - Number(leavesEmptyRow)),
  };
}
