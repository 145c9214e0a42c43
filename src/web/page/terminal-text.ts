// Turns what a command has written for a terminal into pieces of text, each with a readable style.
import Anser from 'anser';
import { escapeControls } from '../../util/index.ts';

/* oxlint-disable no-control-regex -- Escape sequences begin with a control character. */

const COLOUR = /\x1b\[[\d;]*m/g;
/**
 * Matches all escape sequences but colours: window titles, hyperlinks, cursor movements and mode
 * changes.
 */
const NOT_COLOUR =
  /\x1b[\]P^_X][^\x07\x1b\n]*(?:\x07|\x1b\\)?|\x1b\[(?![\d;]*m)[0-?]*[ -/]*[@-~]|\x1b[ -/]*[0-Z\\^-~]/g;

/** Red, green and blue, from 0 to 255. */
type Colour = readonly number[];

const BLACK: Colour = [0, 0, 0];
const WHITE: Colour = [255, 255, 255];
/** The box of output has these colours in both themes. They must match job.css. */
const GROUND: Colour = [13, 16, 19];
const TEXT: Colour = [223, 227, 232];

/** What WCAG 2 asks of text. On any ground, black or white has more. */
const CONTRAST_MIN = 4.5;
const MIXING_STEPS = 10;
/** How much of the ground is mixed into dim text. */
const DIM_SHARE = 0.25;

interface Piece {
  readonly text: string;
  readonly style: Readonly<Record<string, string>>;
}

export function piecesOf(output: string): Piece[] {
  const lines = output.replaceAll(NOT_COLOUR, '').split('\n').map(lastDrawn);
  return Anser.ansiToJson(lines.join('\n'), { remove_empty: true }).map((entry) => ({
    text: escapeControls(entry.content, '\n\t'),
    style: styleOf(entry),
  }));
}

/**
 * Of a line that was redrawn after a CR, keeps the last version that has text. The others leave
 * their colours, since those hold for what follows.
 */
function lastDrawn(line: string): string {
  const versions = line.split('\r');
  const last = versions.findLastIndex((version) => version.replaceAll(COLOUR, '') !== '');
  return versions
    .flatMap((version, at) => (at === last ? version : (version.match(COLOUR) ?? [])))
    .join('');
}

/** Anser has swapped the colours of inverse text already. */
function styleOf({ fg, bg, decorations }: Anser.AnserJsonEntry): Piece['style'] {
  const ground = bg ? bg.split(',').map(Number) : GROUND;
  const text = fg ? fg.split(',').map(Number) : TEXT;
  const wanted = decorations.includes('dim') ? mixed(text, ground, DIM_SHARE) : text;
  return {
    color: `rgb(${readableOn(ground, wanted).join()})`,
    background: bg ? `rgb(${bg})` : '',
    fontWeight: decorations.includes('bold') ? 'bold' : '',
    fontStyle: decorations.includes('italic') ? 'italic' : '',
    textDecoration: decorations.includes('underline') ? 'underline' : '',
  };
}

/** Mixes as little black or white into a colour as gives it CONTRAST_MIN. */
function readableOn(ground: Colour, wanted: Colour): Colour {
  const clearest = contrastOf(BLACK, ground) > contrastOf(WHITE, ground) ? BLACK : WHITE;
  for (let step = 0; step < MIXING_STEPS; step++) {
    const colour = mixed(wanted, clearest, step / MIXING_STEPS);
    if (contrastOf(colour, ground) >= CONTRAST_MIN) return colour;
  }
  return clearest;
}

const mixed = (colour: Colour, other: Colour, shareOfOther: number): Colour =>
  colour.map((channel, at) => Math.round(channel + ((other[at] ?? 0) - channel) * shareOfOther));

/** The contrast ratio of WCAG 2, from 1 to 21. The numbers here and below are that standard's. */
function contrastOf(one: Colour, other: Colour): number {
  const ratio = (luminanceOf(one) + 0.05) / (luminanceOf(other) + 0.05);
  return Math.max(ratio, 1 / ratio);
}

function luminanceOf(colour: Colour): number {
  const [red = 0, green = 0, blue = 0] = colour
    .map((channel) => channel / 255)
    .map((share) => (share <= 0.04045 ? share / 12.92 : ((share + 0.055) / 1.055) ** 2.4));
  return 0.2126 * red + 0.7152 * green + 0.0722 * blue;
}
