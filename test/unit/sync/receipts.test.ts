import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { Receipts } from '../../../src/sync/endpoint/receipts.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const temporary = temporaryFolders();

/** Makes a receipt of three placings, of which the first was made. `marks` reads it from the disk. */
async function afterFirstPlacing(goOn: (receipts: Receipts, marks: () => string) => void) {
  const folder = temporary();
  const receipts = new Receipts(folder);
  const marks = (): string => readFileSync(join(folder, 'call'), 'latin1').slice(0, 3);
  await receipts.withReceipt('call', 3, async () => {
    receipts.mark('doubt');
    receipts.noteResult('placed');
    goOn(receipts, marks);
  });
  return marks();
}

it('a result is written with the mark of the next placing', async () => {
  await afterFirstPlacing((receipts, marks) => {
    receipts.mark('doubt');
    expect(marks()).toBe('y?n');
  });
});

it('a result is written before the next placing gets a witness', async () => {
  const staged = join(temporary(), 'staged');
  writeFileSync(staged, '');
  await afterFirstPlacing((receipts, marks) =>
    receipts.witnessed(staged, () => expect(marks()).toBe('ynn')),
  );
});

it('the last result is written when the call ends', async () => {
  expect(await afterFirstPlacing(() => undefined)).toBe('ynn');
});
