/** The engine of rounds claims a reason for a difference, and the check accepts it only with proof. */
import { expect, it } from 'vitest';
import type { DiskState } from '../../../../../src/protocol/sync/check.ts';
import type { ExclusionReason } from '../../../../../src/protocol/sync/file-entry.ts';
import type { Evidence } from '../../../../../src/sync/rules/check/proofs.ts';
import { judgeOf, type RoundsAccount } from '../../../../../src/sync/rules/check/reasons.ts';
import type { RoundScope } from '../../../../../src/sync/rules/round/carried-products.ts';

const FILE: DiskState = { kind: 'file', size: 1, mode: 0o644 };
const no = (): boolean => false;
const yes = (): boolean => true;

const SCOPE: RoundScope = {
  agreed: new Map(),
  here: new Map(),
  there: new Map(),
  changed: new Set(),
  builds: new Set(),
  ignoredRootOf: () => null,
  unportable: new Set(),
  unportableRootOf: () => undefined,
  passedOver: [],
  overBudget: [],
  collidingNames: [],
  records: { clashing: new Set(), staysBehind: no },
  jjFolders: new Set(),
};
/** A job runs, which would excuse any change there that the next round carries. */
const ACCOUNT: RoundsAccount = {
  scope: SCOPE,
  excludedHere: new Map(),
  excludedThere: new Map(),
  leavesOut: no,
  isTemporary: no,
  isSamePlace: true,
  git: { travelling: new Set(), agreed: new Set(), takesMoreClones: true, isUsable: no },
  hasAgreedState: true,
  pathsInDoubt: new Set(),
  postponedPaths: new Set(),
  hasUnfinishedJobs: true,
  secretsSentSinceStart: new Set(),
};
const NO_EVIDENCE: Evidence = {
  here: new Map(),
  there: new Map(),
  isLeftOut: no,
  ignoreFileName: '.meshworkignore',
  ignoredFolderOf: (path) => path,
  tracked: new Set(),
  leadsOut: no,
  isSamePlace: true,
  boundBuilds: new Set(),
  exceedsBudget: false,
  ignoredFilesMax: 1,
  secretsLeftThere: new Set(),
  installs: {
    prepared: new Set(),
    recorded: new Map(),
    dueInRecord: new Set(),
    isSentAsFiles: yes,
    isForThisPlatform: no,
  },
};

/** Judges a file that only the tree has. */
function judge(path: string, account: Partial<RoundsAccount>, evidence: Partial<Evidence> = {}) {
  const judged = judgeOf({ ...ACCOUNT, ...account }, { ...NO_EVIDENCE, ...evidence });
  const { explanation, disproved } = judged({ path, here: undefined, there: FILE });
  return { reason: explanation?.reason, disproved: disproved?.reason };
}

const excludes = (folder: string, why: ExclusionReason): Partial<RoundsAccount> => ({
  excludedHere: new Map([[folder, why]]),
});
const inScope = (more: Partial<RoundScope>): Partial<RoundsAccount> => ({
  scope: { ...SCOPE, ...more },
});
const hereLies = (states: Record<string, DiskState>): Partial<Evidence> => ({
  here: new Map(Object.entries(states)),
});

const CLAIMS = [
  { reason: 'ignore_file', claim: excludes('a', 'ignore_file'), proof: { isLeftOut: yes } },
  {
    reason: 'dependency',
    claim: excludes('a', 'dependency'),
    proof: { installs: { ...NO_EVIDENCE.installs, prepared: new Set(['a']) } },
  },
  { reason: 'cache', claim: excludes('a', 'cache'), proof: hereLies({ 'a/CACHEDIR.TAG': FILE }) },
  {
    reason: 'outward',
    claim: excludes('a', 'outward'),
    proof: { ...hereLies({ a: { kind: 'link', target: '..' } }), leadsOut: yes },
  },
  {
    reason: 'work_tree',
    claim: excludes('a', 'work_tree'),
    proof: hereLies({ 'a/.git': { kind: 'repository', isFolder: false } }),
  },
  {
    reason: 'unreadable',
    claim: excludes('a', 'unreadable'),
    proof: hereLies({ 'a/locked': { kind: 'unreadable' } }),
  },
  {
    reason: 'too_many',
    claim: excludes('a', 'too_many'),
    proof: hereLies({ 'a/1': FILE, 'a/2': FILE }),
  },
  {
    reason: 'special',
    claim: excludes('a', 'special'),
    proof: hereLies({ a: { kind: 'special' } }),
  },
  {
    reason: 'other_place',
    claim: inScope({ unportable: new Set(['a']) }),
    proof: { isSamePlace: false, boundBuilds: new Set(['a']) },
  },
  {
    reason: 'over_budget',
    claim: inScope({ overBudget: [{ name: 'a', paths: ['a/file'], bytes: 1 }] }),
    proof: { exceedsBudget: true },
  },
  { reason: 'same_name', claim: inScope({ collidingNames: ['a'] }), proof: hereLies({ A: FILE }) },
];

it.each(CLAIMS)(
  'the claim $reason is a reason if its proof is found',
  ({ reason, claim, proof }) => {
    expect(judge('a/file', claim, proof)).toEqual({ reason });
  },
);

it.each(CLAIMS)('the claim $reason without proof is a fault, even while a job runs', (row) => {
  expect(judge('a/file', row.claim)).toEqual({ disproved: row.reason });
});

it('dependencies that are to be sent are not excused by the name of their folder', () => {
  const claim = excludes('node_modules', 'dependency');
  expect(judge('node_modules/dep/index.js', claim)).toEqual({ disproved: 'dependency' });
});

it('a cache keeps its reason in a folder whose own reason is disproved', () => {
  const excludedThere = new Map([['node_modules/.vite', 'cache' as const]]);
  const claims = { ...excludes('node_modules', 'dependency'), excludedThere };
  expect(judge('node_modules/.vite/deps', claims)).toEqual({ reason: 'cache' });
});

it('a file that git tracks is no cache, whatever its name', () => {
  const tracked = new Set(['.eslintcache']);
  const judged = judge('.eslintcache', excludes('.eslintcache', 'cache'), { tracked });
  expect(judged).toEqual({ disproved: 'cache' });
});

it('an ignore file does not excuse a secret that was left there', () => {
  const evidence = { isLeftOut: yes, secretsLeftThere: new Set(['.env']) };
  expect(judge('.env', excludes('.env', 'ignore_file'), evidence)).toEqual({ disproved: 'secret' });
});

it("a running job's change is on its way home only if rounds don't pass it over", () => {
  expect(judge('a', {})).toEqual({ reason: 'not_home_yet' });
  expect(judge('a', inScope({ passedOver: ['a'] }))).toEqual({});
});
