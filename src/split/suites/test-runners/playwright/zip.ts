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

/**
 * @returns the files by their names
 * @throws if this is no plain zip archive without a comment
 */
export function readZip(zip: Buffer): Map<string, Buffer> {
  const end = zip.subarray(-END_BYTES);
  if (end.readUInt32LE(0) !== END_SIGNATURE) throw new Error('a blob report is no zip archive');

  const files = new Map<string, Buffer>();
  let listed = zip.subarray(end.readUInt32LE(16));
  while (listed.readUInt32LE(0) === LISTED_SIGNATURE) {
    const nameEnd = LISTED_HEADER_BYTES + listed.readUInt16LE(28);
    const entry = zip.subarray(listed.readUInt32LE(42));
    const dataStart = ENTRY_HEADER_BYTES + entry.readUInt16LE(26) + entry.readUInt16LE(28);
    const data = entry.subarray(dataStart, dataStart + listed.readUInt32LE(20));
    const name = listed.toString('utf8', LISTED_HEADER_BYTES, nameEnd);
    files.set(name, listed.readUInt16LE(10) === STORED ? data : inflateRawSync(data));
    listed = listed.subarray(nameEnd + listed.readUInt16LE(30) + listed.readUInt16LE(32));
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
    entry.writeUInt32LE(crc32(data), 14);
    entry.writeUInt32LE(data.length, 18);
    entry.writeUInt32LE(data.length, 22);
    entry.writeUInt16LE(name.length, 26);

    const listed = Buffer.alloc(LISTED_HEADER_BYTES);
    listed.writeUInt32LE(LISTED_SIGNATURE, 0);
    // The listing repeats all that follows the entry's signature.
    entry.copy(listed, 6, 4);
    listed.writeUInt32LE(offset, 42);

    entries.push(entry, name, data);
    listing.push(listed, name);
    offset += entry.length + name.length + data.length;
  }

  const directory = Buffer.concat(listing);
  const end = Buffer.alloc(END_BYTES);
  end.writeUInt32LE(END_SIGNATURE, 0);
  end.writeUInt16LE(files.size, 8);
  end.writeUInt16LE(files.size, 10);
  end.writeUInt32LE(directory.length, 12);
  end.writeUInt32LE(offset, 16);
  return Buffer.concat([...entries, directory, end]);
}
