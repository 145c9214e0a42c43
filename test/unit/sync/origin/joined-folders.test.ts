import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { SecretDecisions } from '../../../../src/sync/origin/secret-decisions.ts';
import { WorkTrees } from '../../../../src/sync/origin/work-trees.ts';
import { silentLogger } from '../../../../src/util/log.ts';
import {
  decisionsOf,
  fromOwnFolder,
  patternOf,
  rootsOf,
  settingsOf,
} from '../../../../src/sync/origin/joined-folders.ts';
import type { Project } from '../../../../src/sync/thread/executor-interface.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';
import { Patterns } from '../../../../src/sync/patterns/ignore-matcher.ts';

const temporary = temporaryFolders();

/** A project of two folders. The command runs in the first one, `my app`. */
function joined(): Project {
  const root = temporary();
  for (const folder of ['my app', 'dep']) mkdirSync(join(root, folder));
  const parts = [
    { folder: 'my app', kind: 'git' },
    { folder: 'dep', kind: 'plain' },
  ] as const;
  return { root, key: '0'.repeat(32), kind: 'plain', parts };
}

test('a project of several folders has a root for each of them', () => {
  const project = joined();
  expect(rootsOf(project)).toEqual([join(project.root, 'my app'), join(project.root, 'dep')]);
});

test('settings of the folder that the command runs in hold there, in a project of several folders', async () => {
  const project = joined();
  const settings = `outputs = ["*.log", "!a/b"]
[prepare]
run = "npm ci"
makes = ["node_modules"]
[ship]
ignored = ["third_party"]
`;
  writeFileSync(join(project.root, 'my app/.meshwork.toml'), settings);
  expect(await settingsOf(project)).toMatchObject({
    outputs: ['my app/*.log', '!my app/a/b'],
    prepare: { run: ["cd 'my app'", 'npm ci'], makes: ['my app/node_modules'] },
    ship: { ignored: ['/my app/**/third_party'] },
  });
});

test.each([
  { pattern: 'x', named: ['my app/x', 'my app/a/x'], others: ['dep/x'] },
  { pattern: 'x/', named: ['my app/a/x/y'], others: ['dep/x/y'] },
  { pattern: '/x', named: ['my app/x'], others: ['my app/a/x', 'dep/x'] },
  { pattern: 'a/*.c', named: ['my app/a/x.c'], others: ['my app/b/a/x.c', 'dep/a/x.c'] },
])(
  'in a project of several folders, the pattern $pattern holds from its own folder on',
  ({ pattern, named, others }) => {
    const matcher = new Patterns().add('', patternOf(joined(), pattern));
    for (const path of named) expect(matcher.match(path, false), path).toBe(true);
    for (const path of others) expect(matcher.match(path, false), path).toBe(false);
  },
);

test('what was decided about secrets of each folder holds', async () => {
  const project = joined();
  const workTrees = new WorkTrees(join(temporary(), 'work-trees.json'), silentLogger);
  const secrets = new SecretDecisions(join(temporary(), 'secrets.json'), workTrees);
  await secrets.decide(join(project.root, 'my app'), ['.env'], 'send');
  await secrets.decide(join(project.root, 'dep'), ['keys/'], 'skip');
  expect(decisionsOf(project, secrets)).toEqual({ 'my app/.env': 'send', 'dep/keys/': 'skip' });
});

test.each([
  { path: 'my app/.env', shown: '.env' },
  { path: 'dep/.env', shown: '../dep/.env' },
])(
  'in a project of several folders, $path is $shown from the folder that the command runs in',
  ({ path, shown }) => {
    expect(fromOwnFolder(joined(), path)).toBe(shown);
  },
);
