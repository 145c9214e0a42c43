// Writes an archive in GNU's format, which the tar of macOS and that of BusyBox read as well.
const BLOCK_BYTES = 512;
const NAME_BYTES_MAX = 100;
/** All times are moved below this, since tar warns of a time that is in its machine's future. */
const PAST_S = 1_000_000_000;
const TYPES = { file: '0', link: '2', folder: '5', 'long target': 'K', 'long name': 'L' } as const;
/** Where each field of a header begins. */
const AT = {
  name: 0,
  mode: 100,
  user: 108,
  group: 116,
  size: 124,
  modified: 136,
  sum: 148,
  type: 156,
  target: 157,
  format: 257,
} as const;

export type Member =
  | { readonly kind: 'folder'; readonly name: string }
  | { readonly kind: 'link'; readonly name: string; readonly target: string }
  | {
      readonly kind: 'file';
      readonly name: string;
      readonly content: Buffer;
      readonly modifiedS: number;
    };

interface Header {
  readonly type: keyof typeof TYPES;
  readonly name: string;
  readonly size: number;
  readonly target?: string;
  readonly modifiedS?: number;
}

export const tarArchiveOf = (members: readonly Member[]): Buffer =>
  Buffer.concat([...members.flatMap(blocksOf), Buffer.alloc(2 * BLOCK_BYTES)]);

function blocksOf(member: Member): Buffer[] {
  const target = member.kind === 'link' ? member.target : '';
  const content = member.kind === 'file' ? member.content : Buffer.alloc(0);
  return [
    ...blocksIfLong('long target', target),
    ...blocksIfLong('long name', member.name),
    headerOf({ ...member, type: member.kind, size: content.length }),
    ...padded(content),
  ];
}

/** A text that does not fit into its field stands in a member of its own. */
function blocksIfLong(type: 'long target' | 'long name', text: string): Buffer[] {
  if (Buffer.byteLength(text) < NAME_BYTES_MAX) return [];
  const content = Buffer.from(`${text}\0`);
  return [headerOf({ type, name: '././@LongLink', size: content.length }), ...padded(content)];
}

const padded = (content: Buffer): Buffer[] => [
  content,
  Buffer.alloc((BLOCK_BYTES - (content.length % BLOCK_BYTES)) % BLOCK_BYTES),
];

/** Times that differ stay different. tar also warns of the first second of 1970. */
const movedToPast = (timeS: number): number => 1 + (Math.abs(timeS) % PAST_S);

function headerOf({ type, name, size, target = '', modifiedS = 0 }: Header): Buffer {
  const header = Buffer.alloc(BLOCK_BYTES);
  const writeNumber = (value: number, at: number, end: number): number =>
    header.write(`${value.toString(8).padStart(end - at - 1, '0')}\0`, at);

  header.write(name, AT.name, NAME_BYTES_MAX);
  writeNumber(0o700, AT.mode, AT.user);
  writeNumber(0, AT.user, AT.group);
  writeNumber(0, AT.group, AT.size);
  writeNumber(size, AT.size, AT.modified);
  writeNumber(movedToPast(modifiedS), AT.modified, AT.sum);
  header.write(TYPES[type], AT.type);
  header.write(target, AT.target, NAME_BYTES_MAX);
  header.write('ustar  ', AT.format);

  // The sum counts its own field as blanks.
  header.fill(' ', AT.sum, AT.type);
  const sum = header.reduce((total, byte) => total + byte, 0);
  writeNumber(sum, AT.sum, AT.type - 1);
  return header;
}
