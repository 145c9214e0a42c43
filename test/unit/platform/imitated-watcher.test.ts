// The file watcher of an imitated Mac, in tests and in the bench.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { describe, expect, test } from 'vitest';
import { ImitatedMac } from '../../fixtures/imitated-mac.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const temporary = temporaryFolders();
const PRINT_FIRST_REPORT = `
  fs.watch('.', { recursive: true }, (_, name) => {
    fs.writeSync(1, name);
    process.exit();
  });
  setInterval(() => process.argv.slice(1).forEach((path) => fs.appendFileSync(path, 'x')), 10);
`;

async function firstReportOn({ env }: ImitatedMac, ...written: string[]): Promise<string> {
  const cwd = temporary();
  writeTree(cwd, { 'sub/file': '', top: '' });
  const options = { cwd, env, timeout: 60_000 };
  return (await execa(process.execPath, ['-e', PRINT_FIRST_REPORT, ...written], options)).stdout;
}

describe.runIf(process.platform === 'linux')('an imitated Mac', () => {
  test('the Mac of a test reports a write in a subfolder', async () => {
    expect(await firstReportOn(new ImitatedMac(), 'sub/file')).toBe('sub/file');
  });

  test('the Mac of the bench reports only writes in the top folder', async () => {
    const mac = new ImitatedMac();
    writeFileSync(join(mac.folder, 'watches-top-folder-only'), '');
    expect(await firstReportOn(mac, 'sub/file', 'top')).toBe('top');
  });
});
