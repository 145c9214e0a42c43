import { NEWLINE, parseJson } from '../../util/index.ts';
import { beginFamily, noteChange } from '../rules/related-maps.ts';
import { AppendedFile, type RecordSize } from './appended-file.ts';

const PAIRS_PER_LINE_MAX = 4096;

type Pair<V> = readonly [key: string, value: V | null];

/** How values are written to the file and read from it, if not as they are. */
export interface StoredFormat<V> {
  encode(this: void, value: V): object;
  decode(this: void, stored: object): V;
}

/**
 * A map in memory with a file behind it. Each `flush` appends the changes as lines of JSON, so it
 * costs little however large the map is. A line that a crash has cut off is dropped, with all that
 * follows it.
 */
export class StoredMap<V> {
  /** Grows with every change, so that callers can tell cheaply whether the map has changed. */
  revision = 0;
  readonly #file: AppendedFile;
  readonly #format: StoredFormat<V> | null;
  readonly #values = new Map<string, V>();
  #unwritten: Pair<V>[] = [];

  /** Reads the file if there is one. Values are not checked: only this node writes them. */
  constructor(path: string, format: StoredFormat<V> | null = null) {
    this.#format = format;
    this.#file = new AppendedFile(path, (bytes) => this.#loadLine(bytes));
    beginFamily(this.#values);
  }

  /** Loads the line at the start of these bytes. Returns its size, or null if it is torn. */
  #loadLine(bytes: Buffer): RecordSize | null {
    const end = bytes.indexOf(NEWLINE);
    const pairs = end === -1 ? null : pairsOf(bytes.toString('utf8', 0, end));
    if (pairs === null) return null;

    for (const [key, value] of pairs) this.#change(key, this.#decoded(value));
    return { bytes: end + 1, items: pairs.length };
  }

  /** The map itself, which later calls of `set` change. */
  get all(): ReadonlyMap<string, V> {
    return this.#values;
  }

  get(key: string): V | undefined {
    return this.#values.get(key);
  }

  /** Null deletes the key. The change is in the file after the next `flush`. */
  set(key: string, value: V | null): void {
    if (value === (this.#values.get(key) ?? null)) return;
    this.#change(key, value);
    noteChange(this.#values, key);
    this.#unwritten.push([key, value]);
  }

  delete(key: string): void {
    this.set(key, null);
  }

  /**
   * @throws the system's error, such as for a full disk. The changes are then written by the next
   *   call
   */
  flush(): void {
    this.#file.write(this.#unwritten.length, this.#values.size, (which) =>
      linesOf(this.#encoded(which === 'all' ? [...this.#values] : this.#unwritten)),
    );
    this.#unwritten = [];
  }

  clear(): void {
    this.#file.remove();
    this.#values.clear();
    beginFamily(this.#values);
    this.revision += 1;
    this.#unwritten = [];
  }

  #decoded(stored: unknown): V | null {
    if (this.#format === null || stored === null) return stored as V | null;
    return this.#format.decode(stored as object);
  }

  #encoded(pairs: readonly Pair<V>[]): readonly Pair<unknown>[] {
    const format = this.#format;
    if (format === null) return pairs;
    return pairs.map(([key, value]) => [key, value === null ? null : format.encode(value)]);
  }

  #change(key: string, value: V | null): void {
    this.revision += 1;
    if (value === null) this.#values.delete(key);
    else this.#values.set(key, value);
  }
}

function linesOf<V>(pairs: readonly Pair<V>[]): string {
  let text = '';
  for (let at = 0; at < pairs.length; at += PAIRS_PER_LINE_MAX) {
    text += `${JSON.stringify(pairs.slice(at, at + PAIRS_PER_LINE_MAX))}\n`;
  }
  return text;
}

function pairsOf(line: string): Pair<unknown>[] | null {
  const pairs: unknown = parseJson(line);
  const isListOfPairs = Array.isArray(pairs) && pairs.every(Array.isArray);
  return isListOfPairs ? (pairs as unknown as Pair<unknown>[]) : null;
}
