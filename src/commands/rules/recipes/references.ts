// Finds the references in a text of make: `$(CC)`, `${CC}`, and functions with all that they hold.

export const isReference = (piece: string): boolean => /^\$[({]/.test(piece);

/** The reference that begins at an index. One that is never closed takes the rest of the text. */
export function referenceAt(text: string, start: number): string {
  const opening = text[start + 1];
  const closing = opening === '(' ? ')' : '}';
  let depth = 0;
  for (let at = start + 1; at < text.length; at++) {
    if (text[at] === opening) depth += 1;
    if (text[at] === closing) depth -= 1;
    if (depth === 0) return text.slice(start, at + 1);
  }
  return text.slice(start);
}

/** The outermost references of a text, and the plain texts between them. `$$` is plain. */
export function piecesOf(text: string): string[] {
  const pieces: string[] = [];
  let end = 0;
  for (const { 0: start, index } of text.matchAll(/\$[$({]/g)) {
    if (index < end || !isReference(start)) continue;
    const reference = referenceAt(text, index);
    pieces.push(text.slice(end, index), reference);
    end = index + reference.length;
  }
  return [...pieces, text.slice(end)].filter((piece) => piece !== '');
}

/** Splits a text at the separators that no reference holds. */
export function splitOutside(text: string, separator: RegExp | string): string[] {
  const parts = [''];
  for (const piece of piecesOf(text)) {
    const [first = '', ...more] = isReference(piece) ? [piece] : piece.split(separator);
    parts.push(`${parts.pop()}${first}`, ...more);
  }
  return parts;
}
