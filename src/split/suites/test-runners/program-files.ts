// Each adapter gives its test runner a small program, whose orders lie beside it. This puts such
// files into a folder, on this machine or in a part. The program answers in `out` of that folder.
import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { textIn } from '../../../platform/files/if-there.ts';
import { quoteWord } from '../../../util/index.ts';
import { line } from '../../shell-lines.ts';
import type { ThisMachine } from '../test-runner.ts';

/** The texts of files, by their paths within the folder. */
export type ProgramFiles = Readonly<Record<string, string>>;

export interface PlacedFiles {
  readonly pathOf: (name: string) => string;
  /** Reads a file that the program has left in `out`; null if there is none. */
  readonly result: (name: string) => string | null;
}

export function placeHere({ scratch }: ThisMachine, files: ProgramFiles): PlacedFiles {
  // Tools for coverage and compilers pass over what lies in a folder of this name.
  const folder = join(mkdtempSync(join(scratch, 'program-')), 'node_modules');
  const pathOf = (name: string): string => join(folder, name);

  mkdirSync(pathOf('out'), { recursive: true });
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(pathOf(name)), { recursive: true });
    writeFileSync(pathOf(name), text);
  }
  return { pathOf, result: (name) => textIn(pathOf(`out/${name}`)) };
}

/** Shell text that writes the files to "$mw". It ends with `&&`, so more must follow. */
export const placeInPart = (files: ProgramFiles): string =>
  line(
    ...Object.entries(files).map(
      ([name, text]) => `printf %s ${quoteWord(text)} >"$mw/${name}" &&`,
    ),
  );

export interface PlacedProgram extends PlacedFiles {
  readonly path: string;
}

/** A program for Node.js, which finds its orders in `orders.json` beside it. */
export class Program<Orders extends object = object> {
  readonly #name: string;
  readonly #files: ProgramFiles;

  constructor(name: string, text: string, libraries: ProgramFiles = {}) {
    this.#name = name;
    this.#files = { [name]: text, ...libraries };
  }

  /** To be put in double quotes. */
  get pathInPart(): string {
    return `$mw/${this.#name}`;
  }

  placeHere(here: ThisMachine, orders: Orders): PlacedProgram {
    const placed = placeHere(here, this.#filesWith(orders));
    return { ...placed, path: placed.pathOf(this.#name) };
  }

  placeInPart(orders: Orders): string {
    return placeInPart(this.#filesWith(orders));
  }

  #filesWith(orders: Orders): ProgramFiles {
    return { ...this.#files, 'orders.json': JSON.stringify(orders) };
  }
}
