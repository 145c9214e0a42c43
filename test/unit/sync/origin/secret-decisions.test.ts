import { execFileSync } from 'node:child_process';
import { readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { DecidedSecrets } from '../../../../src/commands/rules/secrets/secret-files.ts';
import { SecretDecisions } from '../../../../src/sync/origin/secret-decisions.ts';
import { WorkTrees } from '../../../../src/sync/origin/work-trees.ts';
import { SecretConsent } from '../../../../src/sync/scan/secret-filter.ts';
import { type NodeId, silentLogger } from '../../../../src/util/index.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';
import { idOf } from '../../jobs/rules/scheduling/nodes.ts';

const temporary = temporaryFolders();
const KEY = 'keys/a.pem';

type Stored = Readonly<Record<string, Readonly<Record<string, string>>>>;

/**
 * A repository with the work trees `main`, `one` and `two`.
 * @param stored by work tree, what release 1.4.0 has stored for it; 1.5.0 has stored by `main/.git`
 */
function repository(stored: Stored = {}) {
  const top = realpathSync(temporary());
  const sh = (line: string): void => void execFileSync('sh', ['-ec', line], { cwd: top });
  sh(`git init -q main; cd main
    git -c user.name=a -c user.email=a@b commit -q --allow-empty -m a
    git worktree add -q ../one; git worktree add -q ../two`);

  const file = join(top, 'secrets.json');
  const byRoot = Object.entries(stored).map(([name, decided]) => [join(top, name), decided]);
  writeFileSync(file, JSON.stringify(Object.fromEntries(byRoot)));

  const members: NodeId[] = [idOf('tower')];
  // Each use has a new instance, as after a restart.
  const open = (): SecretDecisions =>
    new SecretDecisions(
      file,
      new WorkTrees(join(top, 'work-trees.json'), silentLogger),
      undefined,
      () => members,
    );
  const decisionIn = async (name: string): Promise<string | null> => {
    await open().locate(join(top, name));
    const decided = new DecidedSecrets(open().of(join(top, name)));
    return new SecretConsent(decided, []).decisionAbout(KEY);
  };
  return {
    sh,
    decisionIn,
    open,
    admit: (node: string): void => void members.push(idOf(node)),
    sendsTo: async (node: string, name: string): Promise<boolean> => {
      await open().locate(join(top, name));
      return open().of(join(top, name), idOf(node))[KEY] === 'send';
    },
    storedFor: (name: string): unknown =>
      (JSON.parse(readFileSync(file, 'utf8')) as Stored)[`${top}/main/.git for ${top}/${name}`],
    decide: (name: string, decision: 'send' | 'skip' | null): Promise<unknown> =>
      open().decide(join(top, name), [KEY], decision),
    decisions: async (): Promise<string> =>
      `${await decisionIn('main')} ${await decisionIn('one')} ${await decisionIn('two')}`,
  };
}

const DISPUTED = { main: { [KEY]: 'send' }, one: { [KEY]: 'skip' } };

it.each<{ stored: Stored; holding: string }>([
  { stored: { one: { [KEY]: 'send' } }, holding: 'send send send' },
  { stored: DISPUTED, holding: 'send skip skip' },
  { stored: { main: { [KEY]: 'skip' }, one: { [KEY]: 'send' } }, holding: 'skip send skip' },
  { stored: { main: { [KEY]: 'send' }, one: { 'keys/': 'skip' } }, holding: 'send skip skip' },
])('what 1.4.0 has stored as $stored holds in three work trees as: $holding', async (row) => {
  expect(await repository(row.stored).decisions()).toBe(row.holding);
});

it.each([
  { where: 'two', decision: 'skip', holding: 'skip skip skip' },
  { where: 'two', decision: 'send', holding: 'send skip send' },
  { where: 'one', decision: 'send', holding: 'send send send' },
  { where: 'one', decision: null, holding: 'null null null' },
  { where: 'two', decision: null, holding: 'skip skip skip' },
] as const)('after $decision in $where, work trees that disagreed have: $holding', async (row) => {
  const { decide, decisions } = repository(DISPUTED);
  await decide(row.where, row.decision);
  expect(await decisions()).toBe(row.holding);
});

it('a file can be sent from a folder that 1.4.0 has stored as skipped', async () => {
  const { decide, decisionIn } = repository({ one: { 'keys/': 'skip' } });
  await decide('one', 'send');
  expect(await decisionIn('one')).toBe('send');
});

const SKIPPED_BY_1_5 = { 'main/.git': { [KEY]: 'skip' } };
const SENT_BY_1_5 = { 'main/.git': { [KEY]: 'send' } };

it.each<{ stored?: Stored; steps: string; holding: string }>([
  { steps: 'send in one', holding: 'send send send' },
  { steps: 'skip in one', holding: 'skip skip skip' },
  { steps: 'skip in main, send in one', holding: 'skip send skip' },
  { steps: 'send in one, skip in main', holding: 'skip send skip' },
  { steps: 'skip in main, send in main', holding: 'send send send' },
  { steps: 'skip in main, ask in one, send in one', holding: 'skip send skip' },
  { steps: 'send in main, ask in one', holding: 'null null null' },
  { stored: SKIPPED_BY_1_5, steps: 'send in one', holding: 'skip send skip' },
  { stored: SKIPPED_BY_1_5, steps: 'send in main', holding: 'send skip skip' },
  { stored: SKIPPED_BY_1_5, steps: 'ask in main', holding: 'null null null' },
  { stored: SENT_BY_1_5, steps: 'skip in one', holding: 'skip skip skip' },
])('after $steps, with $stored from before, three work trees have: $holding', async (row) => {
  const { decide, decisions } = repository(row.stored);
  for (const step of row.steps.split(', ')) {
    const [decision, , where = ''] = step.split(' ');
    await decide(where, decision === 'send' || decision === 'skip' ? decision : null);
  }
  expect(await decisions()).toBe(row.holding);
});

it.each([
  { stored: SKIPPED_BY_1_5, holding: 'skip skip skip' },
  { stored: SENT_BY_1_5, holding: 'send send send' },
])('what 1.5.0 has stored holds in three work trees as: $holding', async (row) => {
  expect(await repository(row.stored).decisions()).toBe(row.holding);
});

it('a `skip` names the work tree that still sends the secret', async () => {
  const { decide } = repository();
  await decide('one', 'send');
  expect(await decide('main', 'skip')).toMatchObject({
    stillSending: [expect.stringMatching(/one$/)],
  });
});

it('a `send` in the only work tree that is left holds in those that are added later', async () => {
  const { decide, decisionIn, sh } = repository(SKIPPED_BY_1_5);
  await decide('one', 'skip');
  sh('git -C main worktree remove ../one; git -C main worktree remove ../two');
  await decide('main', 'send');
  sh('git -C main worktree add -q ../three');
  expect(await decisionIn('three')).toBe('send');
});

it('a `skip` holds in a work tree that was moved, after a `send` in another', async () => {
  const { decide, decisionIn, sh } = repository();
  await decide('one', 'skip');
  sh('git -C main worktree remove ../two; git -C main worktree move ../one ../moved');
  await decide('main', 'send');
  expect(await decisionIn('moved')).toBe('skip');
});

it('a decision does not hold for a folder whose name begins that of its project', async () => {
  const { decide, decisionIn, sh } = repository();
  sh(`mkdir notes 'notes for work'`);
  await decide('notes for work', 'send');
  expect(await decisionIn('notes')).toBeNull();
});

it('a decision outlasts the work tree in which it was made', async () => {
  const { decide, decisionIn, sh } = repository();
  await decide('one', 'skip');
  sh('git -C main worktree remove ../one');
  expect(await decisionIn('two')).toBe('skip');
});

it.each(['git init -q one', 'mkdir one'])(
  'a decision does not hold for what `%s` makes in the place of a work tree',
  async (line) => {
    const { decide, decisionIn, sh } = repository();
    await decide('one', 'send');
    sh(`rm -r one; ${line}`);
    expect(await decisionIn('one')).toBeNull();
  },
);

it('what 1.4.0 has stored for another project in the place of a work tree is not shared', async () => {
  const { decisionIn, sh } = repository({ one: { [KEY]: 'send' } });
  sh('rm -r one; git init -q one');
  expect(await decisionIn('two')).toBeNull();
});

it('a `skip` holds in a work tree that is added again where 1.4.0 has stored `send`', async () => {
  const { decide, decisionIn, sh } = repository({ one: { [KEY]: 'send' } });
  sh('git -C main worktree remove ../one');
  await decide('main', 'skip');
  sh('git -C main worktree add -q ../one');
  expect(await decisionIn('one')).toBe('skip');
});

async function afterSkipInRemovedWorkTree() {
  const made = repository();
  await made.decide('one', 'skip');
  made.sh('git -C main worktree remove ../one');
  return made;
}

it.each([
  { sending: ['main', 'two'], holding: 'send' },
  { sending: ['main'], holding: 'skip' },
  { sending: ['two'], holding: 'skip' },
])(
  'after a `skip` in a removed work tree and a `send` in $sending, a new one has $holding',
  async ({ sending, holding }) => {
    const { decide, decisionIn, sh } = await afterSkipInRemovedWorkTree();
    for (const name of sending) await decide(name, 'send');
    sh('git -C main worktree add -q ../three');
    expect(await decisionIn('three')).toBe(holding);
  },
);

it('a `send` names the work trees in which a `skip` still holds', async () => {
  const { decide } = await afterSkipInRemovedWorkTree();
  const stillSkipping = [expect.stringMatching(/two$/)];
  expect(await decide('main', 'send')).toMatchObject({ stillSkipping });
});

/** The `skip` of `one` is inherited no more, and `one` has been added again. */
async function afterSkippingWorkTreeIsBack() {
  const made = await afterSkipInRemovedWorkTree();
  await made.decide('two', 'send');
  await made.decide('main', 'send');
  made.sh('git -C main worktree add -q ../one; git -C main worktree add -q ../three');
  return made;
}

it.each<{ stored?: Stored; steps: readonly ('send' | 'skip' | null)[] }>([
  { steps: ['send'] },
  { steps: [null, 'send'] },
  { steps: ['skip', 'send'] },
  { stored: { one: { [KEY]: 'skip' } }, steps: ['send'] },
])(
  'a work tree that is added again has its `skip`, after $steps in the only other, with $stored from before',
  async ({ stored, steps }) => {
    const { decide, decisions, sh } = repository(stored);
    await (stored === undefined ? decide('one', 'skip') : decisions());
    sh('git -C main worktree remove ../one; git -C main worktree remove ../two');
    for (const decision of steps) await decide('main', decision);
    sh('git -C main worktree add -q ../one; git -C main worktree add -q ../two');
    expect(await decisions()).toBe('send skip send');
  },
);

it('a `skip` that is inherited no more stays where 1.7.0 reads it', async () => {
  const { storedFor } = await afterSkippingWorkTreeIsBack();
  expect(storedFor('one')).toEqual({ [KEY]: 'skip' });
});

it.each(['send', 'skip', null] as const)(
  'a work tree that is added again can decide anew on %s, which others inherit',
  async (decision) => {
    const { decide, decisionIn } = await afterSkippingWorkTreeIsBack();
    await decide('one', decision);
    expect([await decisionIn('one'), await decisionIn('three')]).toEqual([decision, decision]);
  },
);

it('a `send` names no work tree for a `skip` that is inherited no more', async () => {
  const { decide, sh } = await afterSkippingWorkTreeIsBack();
  sh('git -C main worktree remove ../one');
  await decide('main', 'skip');
  expect(await decide('main', 'send')).toMatchObject({ stillSkipping: [] });
});

const COMMIT = 'git -C main -c user.name=a -c user.email=a@b commit -q --allow-empty -m other';
const REPLACE = `mv main moved; git init -q main; ${COMMIT}`;

it.each([
  { decision: 'send', what: 'an unrelated repository', line: REPLACE, holding: null },
  {
    decision: 'send',
    what: 'an empty repository',
    line: 'mv main moved; git init -q main',
    holding: null,
  },
  {
    decision: 'send',
    what: 'a fresh clone',
    line: 'mv main moved; git clone -q moved main',
    holding: 'send',
  },
  {
    decision: 'send',
    what: 'an orphan branch',
    line: `git -C main checkout -q --orphan pages; ${COMMIT}`,
    holding: 'send',
  },
  { decision: 'skip', what: 'an unrelated repository', line: REPLACE, holding: 'skip' },
] as const)('after a $decision, $what at the same path has $holding', async (row) => {
  const { decide, decisionIn, sh } = repository();
  await decide('main', row.decision);
  sh(row.line);
  expect(await decisionIn('main')).toBe(row.holding);
});

it('a `send` holds again once its project is back', async () => {
  const { decide, decisionIn, sh } = repository();
  await decide('main', 'send');
  sh(REPLACE);
  await decisionIn('main');
  sh('mv main other; mv moved main');
  expect(await decisionIn('main')).toBe('send');
});

it('a repository in the place of another can get a `send` of its own', async () => {
  const { decide, decisionIn, sh } = repository();
  await decide('main', 'send');
  sh(REPLACE);
  await decide('main', 'send');
  expect(await decisionIn('main')).toBe('send');
});

it('a `send` from before the first commit holds after it', async () => {
  const { decide, decisionIn, sh } = repository();
  sh('mv main moved; git init -q main');
  await decide('main', 'send');
  sh(COMMIT);
  expect(await decisionIn('main')).toBe('send');
});

it.each([
  { name: 'main', how: 'has only its earlier `send`', isSent: false },
  { name: 'one', how: 'has the new `send`', isSent: true },
  { name: 'two', how: 'inherits both', isSent: true },
])('a later member and a work tree that $how: $isSent', async ({ name, isSent }) => {
  const { decide, admit, sendsTo } = repository();
  await decide('main', 'send');
  admit('laptop');
  await decide('one', 'send');
  expect(await sendsTo('laptop', name)).toBe(isSent);
});

it.each([
  { node: 'tower', isSent: true },
  { node: 'laptop', isSent: false },
])('a `send` of 1.4.0 holds for the members at the upgrade: $node', async ({ node, isSent }) => {
  const { open, admit, sendsTo } = repository({ main: { [KEY]: 'send' } });
  open().noteFirstMembers();
  admit('laptop');
  expect(await sendsTo(node, 'one')).toBe(isSent);
});
