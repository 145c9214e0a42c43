const ESC = '\u001B';

/** The escape sequences that set and reset a mode. */
type Mode = readonly [set: string, reset: string];

const privateMode = (number: number): [string, Mode] => [
  String(number),
  [`${ESC}[?${number}h`, `${ESC}[?${number}l`],
];

const SCREENS: readonly number[] = [47, 1047, 1049];
/**
 * Cursor keys, reports of mouse and focus, and bracketed paste, as xterm's ctlseqs numbers them.
 */
const INPUTS: readonly number[] = [1, 1000, 1002, 1003, 1004, 1005, 1006, 1015, 2004];
const CURSOR = '25';
const MODES: ReadonlyMap<string, Mode> = new Map([
  ...[...SCREENS, ...INPUTS].map(privateMode),
  ['keypad', [`${ESC}=`, `${ESC}>`]],
  [CURSOR, [`${ESC}[?25l`, `${ESC}[?25h`]],
]);
const SEQUENCE = new RegExp(`${ESC}(?:\\[\\?([\\d;]{1,40})([hl])|([=>]))`, 'g');
const UNFINISHED = new RegExp(`${ESC}(?:\\[(?:\\?[\\d;]{0,40})?)?$`);
const UNFINISHED_CHARS_MAX = 43;

/**
 * Tracks the terminal modes that a program's output sets, so that a terminal can attach and detach
 * while it runs.
 */
export class TerminalModes {
  altScreenExits = 0;
  readonly #set: Set<string>;
  #unfinished = '';

  /**
   * @param names the modes that are set already. Unknown names are ignored, since they may come
   *   from another node
   */
  constructor(names: readonly string[] = []) {
    this.#set = new Set(names.filter((name) => MODES.has(name)));
  }

  get names(): string[] {
    return [...this.#set];
  }

  /**
   * Whether the program seems to draw the whole screen: it uses the alternate screen, or has hidden
   * the cursor.
   */
  get isFullScreen(): boolean {
    return this.names.some((name) => isScreen(name) || name === CURSOR);
  }

  get setSequence(): string {
    return this.names.map((name) => MODES.get(name)?.[0]).join('');
  }

  /**
   * The sequences that reset these modes, and the colours and scrolling region that an alternate
   * screen leaves.
   */
  get resetSequence(): string {
    const afterScreen = this.names.some(isScreen) ? `${ESC}[m${ESC}[r` : '';
    return afterScreen + this.names.map((name) => MODES.get(name)?.[1]).join('');
  }

  /**
   * Updates the modes from the next piece of the program's output.
   * @param output has one character per byte
   */
  read(output: string): void {
    const text = this.#unfinished + output;
    for (const [, numbers, letter, keypad] of text.matchAll(SEQUENCE)) {
      if (keypad !== undefined) this.#change('keypad', keypad === '=');
      const turnsOn = letter === 'h';
      // The cursor is on unless a program changes that, so its mode counts as set while it is off.
      for (const name of numbers?.split(';') ?? [])
        this.#change(name, name === CURSOR ? !turnsOn : turnsOn);
    }
    this.#unfinished = UNFINISHED.exec(text.slice(-UNFINISHED_CHARS_MAX))?.[0] ?? '';
  }

  #change(name: string, isSet: boolean): void {
    if (isSet && MODES.has(name)) this.#set.add(name);
    else if (this.#set.delete(name) && isScreen(name)) this.altScreenExits += 1;
  }
}

const isScreen = (name: string): boolean => SCREENS.includes(Number(name));
