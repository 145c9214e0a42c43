import { chmodSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { copyBuildLine } from '../../../../src/sync/executor/copy-build-folder.ts';
import { sh } from '../../../fixtures/round-trips.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();
const MARKS = ['CACHEDIR.TAG', 'debug/.cargo-lock', 'wasm32-wasip1/release/.cargo-lock'];
const LISTS_OF_INPUTS = ['debug/libapp.d', 'debug/deps/app-1.d', 'wasm32-wasip1/release/app.d'];

it.each([
  { file: 'debug/app', mode: 0o755, isCopied: false },
  { file: 'debug/examples/demo', mode: 0o755, isCopied: false },
  { file: 'debug/libapp.rlib', mode: 0o644, isCopied: false },
  { file: 'wasm32-wasip1/release/app.wasm', mode: 0o644, isCopied: false },
  { file: 'debug/libonnxruntime.so', mode: 0o755, isCopied: true },
  { file: 'debug/LICENSE', mode: 0o644, isCopied: true },
  { file: 'debug/deps/app-1', mode: 0o755, isCopied: true },
  { file: 'tools/protoc', mode: 0o755, isCopied: true },
])("whether a copy of Cargo's target has $file: $isCopied", ({ file, mode, isCopied }) => {
  const from = temporaryFolder();
  const to = join(temporaryFolder(), 'my app.new');
  const files = [...MARKS, ...LISTS_OF_INPUTS, file];
  writeTree(from, Object.fromEntries(files.map((path) => [`target/${path}`, ''])));
  writeTree(to, { 'Cargo.toml': '' });
  chmodSync(join(from, 'target', file), mode);

  expect(sh(to, copyBuildLine([from], to, 'target')).status).toBe(0);
  expect(existsSync(join(to, 'target', file))).toBe(isCopied);
});
