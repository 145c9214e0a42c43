// Reads and writes the zip archives of Playwright's blob reports. They are small enough to need
// none of zip's extensions. The offsets within the headers are those of PKWARE's APPNOTE, section
// 4.3.
import { crc32, inflateRawSync } from 'node:zlib';

const ENTRY_SIGNATURE = 0x04_03_4b_50;
const LISTED_SIGNATURE = 0x02_01_4b_50;
const END_SIGNATURE = 0x06_05_4b_50;
const ENTRY_HEADER_BYTES = 30;
const LISTED_HEADER_BYTES = 46;
const END_BYTES = 22;
const STORED = 0;

const ENTRY_AT = {
  versionNeeded: 4,
  crc: 14,
  packedBytes: 18,
  plainBytes: 22,
  nameBytes: 26,
  extraBytes: 28,
};
const LISTED_AT = {
  versionNeeded: 6,
  method: 10,
  packedBytes: 20,
  nameBytes: 28,
  extraBytes: 30,
  commentBytes: 32,
  entryOffset: 42,
};
const END_AT = { filesOnThisDisk: 8, files: 10, listingBytes: 12, listingOffset: 16 };

/**
 * @returns the files by their names
 * @throws if this is no plain zip archive without a comment
 */
export function readZip(zip: Buffer): Map<string, Buffer> {
  const end = zip.subarray(-END_BYTES);
  if (end.readUInt32LE(0) !== END_SIGNATURE) throw new Error('a blob report is no zip archive');

  const files = new Map<string, Buffer>();
  let listed = zip.subarray(end.readUInt32LE(END_AT.listingOffset));
  while (listed.readUInt32LE(0) === LISTED_SIGNATURE) {
    const nameEnd = LISTED_HEADER_BYTES + listed.readUInt16LE(LISTED_AT.nameBytes);
    const entry = zip.subarray(listed.readUInt32LE(LISTED_AT.entryOffset));
    const dataStart =
      ENTRY_HEADER_BYTES +
      entry.readUInt16LE(ENTRY_AT.nameBytes) +
      entry.readUInt16LE(ENTRY_AT.extraBytes);
    const data = entry.subarray(dataStart, dataStart + listed.readUInt32LE(LISTED_AT.packedBytes));
    const name = listed.toString('utf8', LISTED_HEADER_BYTES, nameEnd);
    files.set(name, listed.readUInt16LE(LISTED_AT.method) === STORED ? data : inflateRawSync(data));
    listed = listed.subarray(
      nameEnd +
        listed.readUInt16LE(LISTED_AT.extraBytes) +
        listed.readUInt16LE(LISTED_AT.commentBytes),
    );
  }
  return files;
}

/** The files are stored without compression. */
export function writeZip(files: ReadonlyMap<string, Buffer>): Buffer {
  const entries: Buffer[] = [];
  const listing: Buffer[] = [];
  let offset = 0;
  for (const [path, data] of files) {
    const name = Buffer.from(path);
    const entry = Buffer.alloc(ENTRY_HEADER_BYTES);
    entry.writeUInt32LE(ENTRY_SIGNATURE, 0);
    entry.writeUInt32LE(crc32(data), ENTRY_AT.crc);
    entry.writeUInt32LE(data.length, ENTRY_AT.packedBytes);
    entry.writeUInt32LE(data.length, ENTRY_AT.plainBytes);
    entry.writeUInt16LE(name.length, ENTRY_AT.nameBytes);

    const listed = Buffer.alloc(LISTED_HEADER_BYTES);
    listed.writeUInt32LE(LISTED_SIGNATURE, 0);
    // The listing repeats all that follows the entry's signature.
    entry.copy(listed, LISTED_AT.versionNeeded, ENTRY_AT.versionNeeded);
    listed.writeUInt32LE(offset, LISTED_AT.entryOffset);

    entries.push(entry, name, data);
    listing.push(listed, name);
    offset += entry.length + name.length + data.length;
  }

  const directory = Buffer.concat(listing);
  const end = Buffer.alloc(END_BYTES);
  end.writeUInt32LE(END_SIGNATURE, 0);
  end.writeUInt16LE(files.size, END_AT.filesOnThisDisk);
  end.writeUInt16LE(files.size, END_AT.files);
  end.writeUInt32LE(directory.length, END_AT.listingBytes);
  end.writeUInt32LE(offset, END_AT.listingOffset);
  return Buffer.concat([...entries, directory, end]);
}
