import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  encodeFrameHeader,
  fileFrameReader,
  type FrameKind,
} from '../../../src/compat/packs/workspace-frame.ts';
import { MANIFEST_BYTES_MAX, PACK_BYTES_MAX } from '../../../src/protocol/sync/tree-session.ts';
import { fewer } from '../../fixtures/short-run.ts';

const frame = (kind: FrameKind, payload: Uint8Array = new Uint8Array()): Uint8Array =>
  Buffer.concat([encodeFrameHeader(kind, payload.length), payload]);

describe('frames with the files of a project', () => {
  it('frames with the files of a project come out whole, however the stream cuts them', () => {
    fc.assert(
      fc.property(
        fc.uint8Array({ maxLength: 300 }),
        fc.array(fc.uint8Array({ maxLength: 60 }), { maxLength: 5 }),
        fc.array(fc.integer({ min: 0, max: 50 }), { maxLength: 40 }),
        (manifest, packs, cuts) => {
          const sent: [FrameKind, Uint8Array][] = [
            ['manifest', manifest],
            ...packs.map((pack): [FrameKind, Uint8Array] => ['pack', pack]),
            ['end', new Uint8Array()],
          ];
          const bytes = Buffer.concat(sent.map(([kind, payload]) => frame(kind, payload)));
          const reader = fileFrameReader(() => null);
          const came: typeof sent = [];
          let at = 0;
          for (const size of [...cuts, bytes.length])
            expect(
              reader.push(bytes.subarray(at, (at += size)), ({ kind }, body) =>
                came.push([kind, body]),
              ),
            ).toBeNull();
          expect(came).toEqual(sent);
        },
      ),
      { numRuns: fewer(500) },
    );
  });

  it.each([
    ['a kind that is unknown', [Buffer.from([4, 0, 0, 0, 0])]],
    ['a second manifest', [frame('manifest'), frame('manifest')]],
    ['a pack before the manifest', [frame('pack')]],
    ['a frame after the end', [frame('manifest'), frame('end'), frame('pack')]],
    [
      'a pack that is too large',
      [frame('manifest'), encodeFrameHeader('pack', PACK_BYTES_MAX + 1)],
    ],
    ['a manifest that is too large', [encodeFrameHeader('manifest', MANIFEST_BYTES_MAX + 1)]],
    ['an end with a payload', [frame('manifest'), encodeFrameHeader('end', 1)]],
  ])('frames with the files of a project refuse %s by its head', (_, frames) => {
    expect(fileFrameReader(() => null).push(Buffer.concat(frames), () => undefined)).toBeTypeOf(
      'string',
    );
  });

  it('frames with the files of a project refuse a manifest for which there is no room', () => {
    const reader = fileFrameReader((bytes) => `no room for ${bytes}`);
    expect(reader.push(encodeFrameHeader('manifest', 7), () => undefined)).toBe('no room for 7');
  });
});
