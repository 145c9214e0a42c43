// Code that looks into a sentence breaks without a word when somebody improves that sentence. This
// test sees the usual ways to do so, not all: a search in a value that is named like a sentence, and
// a search for two words or more. Folders whose job is to read other programs are not searched.
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, it } from 'vitest';

const ROOT = resolve(import.meta.dirname, '../../src');
const COMMENT = /^\s*(?:\/\/|\/?\*).*$/gm;
const READS_OTHER_PROGRAMS = /^(?:platform|sync\/repository|split\/suites\/test-runners)\//;

const SENTENCE = String.raw`\b(?:message|notice|detail|route|why|problem)\b`;
const SEARCH = String.raw`\??\.(?:startsWith|endsWith|includes|indexOf|match|search)\(`;
const WAYS_TO_LOOK = [
  new RegExp(SENTENCE + SEARCH),
  new RegExp(String.raw`\.(?:test|exec)\((?:\w+\??\.)*${SENTENCE}\)`),
  new RegExp(String.raw`${SEARCH}['\x60][a-z]+ [a-z$]`),
  /\/[^/\n]*[a-z)] [a-z(][^/\n]*\/\w*\.(?:test|exec)\(/,
];

const OF_ANOTHER_PROGRAM = 'reads the words of another program';

/** Each file that looks into a sentence, and why it may. Give new code a field instead. */
const READERS: Readonly<Record<string, string>> = {
  'agents/setup/codex.ts': OF_ANOTHER_PROGRAM,
  'cli/add/ssh-session.ts': OF_ANOTHER_PROGRAM,
  'cli/help/help-texts.ts': OF_ANOTHER_PROGRAM,
  'cli/uninstall/traces.ts': OF_ANOTHER_PROGRAM,
  'daemon/doctor/commands.ts': OF_ANOTHER_PROGRAM,
  'daemon/doctor/trial.ts': OF_ANOTHER_PROGRAM,
  'mcp/tool.ts': OF_ANOTHER_PROGRAM,
  'util/errors.ts': OF_ANOTHER_PROGRAM,

  'commands/rules/files/word-uses.ts': 'looks into a list of kinds, whose names have two words',
  'daemon/migration/job-records.ts': 'reads stored sentences, which never change',
  'mcp/results/said-once.ts': 'compares two texts to drop a repeat, whatever their words are',
};

function looksIntoSentence(file: string): boolean {
  const code = readFileSync(join(ROOT, file), 'utf8').replace(COMMENT, '');
  return WAYS_TO_LOOK.some((way) => way.test(code));
}

it('only known files look into a sentence', () => {
  const files = readdirSync(ROOT, { recursive: true, encoding: 'utf8' }).filter(
    (file) => /\.tsx?$/.test(file) && !READS_OTHER_PROGRAMS.test(file),
  );

  expect(files.filter(looksIntoSentence).toSorted()).toEqual(Object.keys(READERS).toSorted());
});
