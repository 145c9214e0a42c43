import { describe, expect, test } from 'vitest';
import { base32, type MeshId } from '../../../../src/util/ids.ts';
import {
  type Hello,
  HELLO_CHARS_MAX,
  readHello,
  readHelloAnswer,
} from '../../../../src/protocol/mesh/hello.ts';

const MESH = base32(new Uint8Array(32).fill(1)) as MeshId;
const OTHER = base32(new Uint8Array(32).fill(2)) as MeshId;
/** The version on which both sides have agreed before the hello. */
const AGREED = 2;
const HELLO: Hello = {
  type: 'hello',
  protocol: AGREED,
  mesh: MESH,
  incarnation: 4,
  name: 'desk',
  link_id: 'a'.repeat(26),
};

describe('a hello', () => {
  test('a hello is read as it was written', () => {
    expect(readHello(JSON.stringify(HELLO), MESH, AGREED)).toEqual({ ok: true, value: HELLO });
  });

  test('a hello may hold fields of a later version', () => {
    expect(readHello(JSON.stringify({ ...HELLO, roles: ['admin'] }), MESH, AGREED)).toEqual({
      ok: true,
      value: HELLO,
    });
  });

  test('a hello of another version is refused for its version, whatever else it holds', () => {
    const later = JSON.stringify({ type: 'hello', protocol: 3, meshes: [], name: 7 });
    expect(readHello(later, MESH, AGREED)).toEqual({
      ok: false,
      error: { code: 'protocol_mismatch', theirs: { oldest: 3, newest: 3 } },
    });
  });

  test('a hello of another mesh is refused for its mesh', () => {
    expect(readHello(JSON.stringify(HELLO), OTHER, AGREED)).toEqual({
      ok: false,
      error: { code: 'wrong_mesh', theirs: MESH },
    });
  });

  test.each([
    ['no JSON', '{'],
    ['nothing', ''],
    ['null', 'null'],
    ['another message', '{"type":"ping"}'],
    ['a version that is none', '{"type":"hello","protocol":"1"}'],
    ['a strange name', JSON.stringify({ ...HELLO, name: 'a b' })],
    ['a long name', JSON.stringify({ ...HELLO, name: 'a'.repeat(64) })],
    ['a short link id', JSON.stringify({ ...HELLO, link_id: 'abc' })],
    ['a negative incarnation', JSON.stringify({ ...HELLO, incarnation: -1 })],
    ['a mesh that is none', JSON.stringify({ ...HELLO, mesh: '../etc/passwd' })],
    ['too much', JSON.stringify({ ...HELLO, name: 'a'.repeat(HELLO_CHARS_MAX) })],
  ])('a bad hello is refused: %s', (_what, text) => {
    expect(readHello(text, MESH, AGREED)).toMatchObject({
      ok: false,
      error: { code: 'bad_hello' },
    });
  });

  test('a hello may be answered with a refusal', () => {
    const refusal = { type: 'refuse', code: 'protocol_mismatch', protocol: 9 };
    expect(readHelloAnswer(JSON.stringify(refusal), MESH, AGREED)).toEqual({
      ok: false,
      error: { code: 'refused', refusal },
    });
  });

  test('a hello may be answered with a hello', () => {
    expect(readHelloAnswer(JSON.stringify(HELLO), MESH, AGREED)).toEqual({
      ok: true,
      value: HELLO,
    });
  });
});
