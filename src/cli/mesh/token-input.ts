import type { Readable } from 'node:stream';
import { cliCommand, nothingChanged } from '../../util/index.ts';

/** Longer than any token with all its addresses. */
const TOKEN_CHARS_MAX = 4096;

/**
 * The token for `join`. If `word` is missing or `-`, the token is read from stdin, which other
 * accounts can't see.
 */
export async function tokenOf(
  word: string | undefined,
  stdin: () => Readable & { isTTY?: boolean },
): Promise<string> {
  const token = word === undefined || word === '-' ? await readToken(stdin()) : word;
  if (token === '') {
    const text = 'no token was given';
    const remedy = `Type \`${cliCommand('join')}\` at a terminal and paste the line that \`meshwork invite\` printed, or pipe it in`;
    throw nothingChanged('bad_token', text, remedy);
  }

  if (token.length <= TOKEN_CHARS_MAX) return token;
  const remedy = 'Copy again the line that `meshwork invite` printed';
  throw nothingChanged('bad_token', 'the token is too long', remedy);
}

/**
 * Reads the token from stdin, asking for it at a terminal. Does not wait for the end of stdin,
 * which may stay open.
 */
async function readToken(stdin: Readable & { isTTY?: boolean }): Promise<string> {
  if (stdin.isTTY === true) process.stderr.write('Token, as `meshwork invite` printed it: ');
  const { decodeToken } = await import('../../protocol/mesh/pairing.ts');
  const isIncomplete = (token: string): boolean => {
    const read = decodeToken(token);
    return !read.ok && read.error.code === 'bad_token' && token.startsWith('mw');
  };

  let text = '';
  let readChars = 0;
  // A question may follow at a terminal, so that stays open.
  for await (const chunk of stdin.iterator({ destroyOnReturn: stdin.isTTY !== true })) {
    readChars += String(chunk).length;
    text = `${text}${String(chunk)}`.trimStart();
    // At a terminal nothing more comes after an empty line.
    if (stdin.isTTY === true && text === '') break;
    if (readChars > TOKEN_CHARS_MAX || tokenIn(text, isIncomplete).hasEnded) break;
  }
  return tokenIn(text, isIncomplete).token;
}

/**
 * Reads the token at a text's start. A terminal may have wrapped it, so lines are joined while it
 * is incomplete.
 */
function tokenIn(
  text: string,
  isIncomplete: (token: string) => boolean,
): { token: string; hasEnded: boolean } {
  const lines = text.split('\n').map((line) => line.replaceAll(/\s/g, ''));
  const unfinished = lines.pop() ?? '';

  let token = '';
  for (const line of lines) {
    token += line;
    if (line === '' || !isIncomplete(token)) return { token, hasEnded: true };
  }
  return { token: token + unfinished, hasEnded: false };
}
