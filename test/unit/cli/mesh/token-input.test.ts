import { Readable } from 'node:stream';
import { describe, expect, it } from 'vitest';
import { base32, type InviteId, type MeshId, type NodeId } from '../../../../src/util/ids.ts';
import { encodeToken } from '../../../../src/protocol/mesh/pairing.ts';
import { tokenOf } from '../../../../src/cli/mesh/token-input.ts';

const bytes = (count: number): Uint8Array => new Uint8Array(count).fill(7);
const TOKEN = encodeToken({
  mesh: base32(bytes(32)) as MeshId,
  inviter: base32(bytes(32)) as NodeId,
  invite: base32(bytes(8)) as InviteId,
  secret: bytes(16),
  addresses: [{ host: '192.168.1.20', port: 47_470 }],
});
const HEAD = TOKEN.slice(0, 80);
const REST = TOKEN.slice(80);

const given = (...chunks: readonly string[]) => tokenOf(undefined, () => Readable.from(chunks));

/** A stdin that has this text, and does not end. */
function openStdin(text: string, isTTY: boolean) {
  const stream = new Readable({ read: () => undefined });
  stream.push(text);
  return Object.assign(stream, { isTTY });
}

describe('the token of join', () => {
  it('the token of join on the command line leaves stdin alone', async () => {
    const untouched = (): never => {
      throw new Error('stdin was read');
    };
    expect(await tokenOf('mw1abc', untouched)).toBe('mw1abc');
  });

  it.each([undefined, '-'])(
    'join reads its token from stdin if its argument is %s',
    async (word) => {
      expect(await tokenOf(word, () => Readable.from([`${TOKEN}\n`]))).toBe(TOKEN);
    },
  );

  it.each([
    {
      how: 'in pieces behind empty lines, with the line end of Windows',
      chunks: ['\n \n', HEAD, `${REST}\r`, '\nmore'],
    },
    { how: 'before other lines', chunks: [`${TOKEN}\nmore\n`] },
    { how: 'without a line end', chunks: [TOKEN] },
    { how: 'wrapped into indented lines', chunks: [`  ${HEAD}\n  ${REST}\n`] },
    {
      how: 'wrapped with a space in it',
      chunks: [`${HEAD}\r\n`, `${REST.slice(0, 9)} ${REST.slice(9)}\n`],
    },
  ])('the token of join may come $how', async ({ chunks }) => {
    expect(await given(...chunks)).toBe(TOKEN);
  });

  it.each([
    { what: 'a whole token', text: `${TOKEN}\n`, isTTY: false, token: TOKEN },
    { what: 'a word that is no token', text: 'hello\n', isTTY: false, token: 'hello' },
    { what: 'a token of a later release', text: 'mw2abc\n', isTTY: false, token: 'mw2abc' },
    { what: 'half a token and an empty line', text: `${HEAD}\n\n`, isTTY: true, token: HEAD },
  ])('join does not wait for the end of stdin after $what', async ({ text, isTTY, token }) => {
    expect(await tokenOf('-', () => openStdin(text, isTTY))).toBe(token);
  });

  it.each([{ chunks: [] }, { chunks: ['\n', ' \n'] }])(
    'join refuses a stdin of $chunks, which has no token',
    async ({ chunks }) => {
      await expect(given(...chunks)).rejects.toThrow(/no token was given; nothing was changed/);
    },
  );

  it('join refuses a word that is longer than any token', async () => {
    await expect(tokenOf('x'.repeat(5000), () => Readable.from([]))).rejects.toThrow(/too long/);
  });

  it('join refuses an endless line on stdin', async () => {
    function* endless(): Generator<string> {
      for (;;) yield 'x'.repeat(1000);
    }
    await expect(tokenOf('-', () => Readable.from(endless()))).rejects.toThrow(/too long/);
  });
});
