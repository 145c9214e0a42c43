import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { TreeJobs } from '../../../../src/sync/origin/tree-jobs.ts';
import { attemptName, silentLogger } from '../../../../src/util/index.ts';
import { jobId } from '../../jobs/rules/scheduling/origin-world.ts';

test.each([
  ['running', 'running'],
  ['done', 'done'],
  ['lost', 'lost'],
  ['interrupted', 'cut'],
  ['returned', 'home'],
  ['partly returned', 'owed'],
])(
  'a job in the stage "%s" is read and written as "%s", as by release 1.0.0',
  (stage, spelling) => {
    const folder = mkdtempSync(join(tmpdir(), 'tree-jobs-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const key = { job: jobId(1), attempt: 1 };
    const file = join(folder, `${attemptName(key)}.json`);
    const stored = { ...key, terms: { node: 'beta' }, stage: spelling, whyCut: 'it timed out' };
    writeFileSync(file, JSON.stringify(stored));

    const jobs = new TreeJobs(folder, silentLogger);
    expect(jobs.get(key)).toMatchObject({ stage, whyInterrupted: 'it timed out' });

    jobs.update(key, { notices: ['news'] });
    expect(JSON.parse(readFileSync(file, 'utf8'))).toEqual({ ...stored, notices: ['news'] });
  },
);
