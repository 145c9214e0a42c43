// What a test run asks git about the checkout.
import { execFileSync, spawnSync } from 'node:child_process';

/** Without this, git refuses a checkout that belongs to another account, as under sudo. */
const OWN_HISTORY = ['--git-dir=.git', '--work-tree=.'];

/**
 * @param {string} command
 * @param {string[]} words
 */
const namesFromGit = (command, ...words) =>
  execFileSync('git', [...OWN_HISTORY, command, '-z', ...words], { encoding: 'utf8' })
    .split('\0')
    .filter(Boolean);

/** @param {string} commit */
export const hasCommit = (commit) =>
  spawnSync('git', [...OWN_HISTORY, 'cat-file', '-e', `${commit}^{commit}`]).status === 0;

/**
 * @param {string} commit
 * @returns {string[]} the files that differ from it, committed or not; both names of a moved one
 */
export const changedSince = (commit) => [
  ...namesFromGit('diff', '--name-only', '--no-renames', commit, '--'),
  ...namesFromGit('ls-files', '--others', '--exclude-standard'),
];

/** @returns {string} the hash of the committed `src`; nothing in a copy without history */
export const hashOfSource = () =>
  spawnSync('git', [...OWN_HISTORY, 'rev-parse', '--verify', '--quiet', 'HEAD:src'], {
    encoding: 'utf8',
  }).stdout.trim();
