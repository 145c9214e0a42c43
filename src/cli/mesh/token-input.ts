import type { Readable } from 'node:stream';
import { MeshError, ownCommand } from '../../util/index.ts';

/** Longer than any token with all its addresses. */
const TOKEN_CHARS_MAX = 4096;

/** The token for `join`: `word`, or if that is missing or `-`, what stdin holds: no other account can see that. */
export async function tokenOf(word: string | undefined, stdin: () => Readable & { isTTY?: boolean }): Promise<string> {
  const token = word === undefined || word === '-' ? await readToken(stdin()) : word;
  if (token === '') {
    const text = `no token was given; nothing was changed. Type \`${ownCommand('join')}\` at a terminal and paste the line that \`meshwork invite\` printed, or pipe it in`;
    throw new MeshError('bad_token', text);
  }
  if (token.length <= TOKEN_CHARS_MAX) return token;
  const remedy = 'Copy again the line that `meshwork invite` printed';
  throw new MeshError('bad_token', `the token is too long; nothing was changed. ${remedy}`);
}

/** Reads the token from stdin, asking for it at a terminal. Does not wait for the end of stdin, which may stay open. */
async function readToken(stdin: Readable & { isTTY?: boolean }): Promise<string> {
  if (stdin.isTTY === true) process.stderr.write('Token, as `meshwork invite` printed it: ');
  const { decodeToken } = await import('../../protocol/pairing.ts');
  const mayGoOn = (token: string): boolean => {
    const read = decodeToken(token);
    return !read.ok && read.error.code === 'bad_token' && token.startsWith('mw');
  };
  let text = '';
  let readChars = 0;
  for await (const chunk of stdin) {
    readChars += String(chunk).length;
    text = `${text}${String(chunk)}`.trimStart();
    // At a terminal nothing more comes after an empty line.
    if (stdin.isTTY === true && text === '') break;
    if (readChars > TOKEN_CHARS_MAX || tokenIn(text, mayGoOn).isOver) break;
  }
  return tokenIn(text, mayGoOn).token;
}

/** The token at a text's start. A terminal may have wrapped it: it goes on in the next line while `mayGoOn` is true. */
function tokenIn(
  text: string,
  mayGoOn: (token: string) => boolean,
): { readonly token: string; readonly isOver: boolean } {
  const lines = text.split('\n').map((line) => line.replaceAll(/\s/g, ''));
  const unfinished = lines.pop() ?? '';
  let token = '';
  for (const line of lines) {
    token += line;
    if (line === '' || !mayGoOn(token)) return { token, isOver: true };
  }
  return { token: token + unfinished, isOver: false };
}
