import { homedir } from 'node:os';
import type { JobSpec } from '../../client/types.ts';
import { jobSpecOf } from '../job-options.ts';

/**
 * A job by which a command of meshwork does its work on a node: in that node's home, without a slot, files or ports.
 * As a job it needs the same rights as any other command, and is in the audit log.
 * @param serves the words of the meshwork command, which lists of jobs show
 */
export const ownJobSpec = (serves: string, node: string, words: readonly string[], stdin: boolean): JobSpec => ({
  ...jobSpecOf(words, { on: node, cwd: homedir(), sync: false, ports: false }, stdin),
  in_home: true,
  serves,
});
