import { Readable } from 'node:stream';
import { describe, expect, it } from 'vitest';
import { base32, type InviteId, type MeshId, type NodeId } from '../../../../src/util/ids.ts';
import { tokenOf } from '../../../../src/cli/mesh/pairing-commands.ts';
import { encodeToken } from '../../../../src/protocol/pairing.ts';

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
const kept = (open: Readable, text: string, isTTY = false) => {
  open.push(text);
  return Object.assign(open, { isTTY });
};
const unending = (): Readable => new Readable({ read: () => undefined });

describe('the token of join', () => {
  it('the token of join is the word of the command line, and stdin is left alone', async () => {
    const untouched = (): never => {
      throw new Error('stdin was read');
    };
    expect(await tokenOf('mw1abc', untouched)).toBe('mw1abc');
  });

  it.each([undefined, '-'])('the token of join is what stdin begins with for %s', async (word) => {
    expect(await tokenOf(word, () => Readable.from([`${TOKEN}\n`]))).toBe(TOKEN);
  });

  it('the token of join may come in pieces, behind empty lines, with the line end of Windows, or without one', async () => {
    expect(await given('\n \n', HEAD, `${REST}\r`, '\nmore')).toBe(TOKEN);
    expect(await given(`${TOKEN}\nmore\n`)).toBe(TOKEN);
    expect(await given(TOKEN)).toBe(TOKEN);
  });

  it('the token of join may hold line breaks and spaces, as a terminal that wraps lines gives them', async () => {
    expect(await given(`  ${HEAD}\n  ${REST}\n`)).toBe(TOKEN);
    expect(await given(`${HEAD}\r\n`, `${REST.slice(0, 9)} ${REST.slice(9)}\n`)).toBe(TOKEN);
  });

  it('the token of join does not wait for the end of stdin', async () => {
    expect(await tokenOf('-', () => kept(unending(), `${TOKEN}\n`))).toBe(TOKEN);
    expect(await tokenOf('-', () => kept(unending(), 'hello\n'))).toBe('hello');
    expect(await tokenOf('-', () => kept(unending(), 'mw2abc\n'))).toBe('mw2abc');
    // Part of it is missing, and no more comes.
    expect(await tokenOf('-', () => kept(unending(), `${HEAD}\n\n`, true))).toBe(HEAD);
  });

  it('the token of join that is missing, empty or endless is refused', async () => {
    await expect(given()).rejects.toThrow(/no token was given; nothing was changed/);
    await expect(given('\n', ' \n')).rejects.toThrow(/no token was given/);
    await expect(tokenOf('x'.repeat(5000), () => Readable.from([]))).rejects.toThrow(/too long/);
    const endless = Readable.from(
      (function* () {
        for (;;) yield 'x'.repeat(1000);
      })(),
    );
    await expect(tokenOf('-', () => endless)).rejects.toThrow(/too long/);
  });
});
