import { expect, it } from 'vitest';
import {
  classifyToolConfig,
  readsLikeSettings,
} from '../../../../src/sync/rules/tool-config-files.ts';

const each = (verdict: string, paths: string) =>
  paths.split(/\s+/).map((path) => [path, verdict] as const);

it.each([
  ...each(
    'settings',
    `.cargo/config .cargo/config.toml a/.NVIM.lua .github/hooks/x .github/copilot-instructions.md .npmrc .clinerules
    .gdbinit .gitattributes .cursorignore .tool-versions .roo/rules/a.txt .changeset/.hidden/a.json .yarn/plugins/a.cjs
    .cache/run.sh .data/config.toml .unheard-of/a.json`,
  ),
  ...each('content', '.built .coverage .data/a.bin .unheard-of .rspec'),
  ...each(
    'plain',
    `config.toml a.b/c.json .changeset/a.md .gitignore a/.gitkeep .env.example .stamps/init .runs/a.csv
    src/.deps/a.Po .libs/a.la .nyc_output/a.json html/.buildinfo .tsbuildinfo .pytest_cache/README.md
    .data/out.json .cache/a/b.json .results/junit.xml .tmp/report.txt`,
  ),
])('the rule for the settings of tools classifies %s as %s', (path, verdict) => {
  expect(classifyToolConfig(path)).toBe(verdict);
});

it.each([
  ['#!/bin/sh\n', true],
  ['# a comment\n[tool]\n', true],
  ['runner = x\n', true],
  ['Style: llvm\n', true],
  ['--require x\n', true],
  ['', false],
  ['done\n', false],
  ['Sat Dec 26 16:18:00 UTC 2026\n', false],
  ['1,2\n-3,4\n', false],
  ['SQLite format 3\0a=b', false],
])('the rule for the settings of tools takes %j for settings: %s', (text, isSettings) => {
  expect(readsLikeSettings(text)).toBe(isSettings);
});
