import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { forgetCopiedRunner } from '../../../src/processes/copied-runner.ts';
import { OutputLog } from '../../../src/processes/runner/output-log.ts';
import { emptyResult } from '../../../src/protocol/jobs/jobs.ts';
import { attemptName, makeJobId, MIB } from '../../../src/util/index.ts';
import { silentLogger } from '../../../src/util/log.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const NAME = attemptName({ job: makeJobId(0, new Uint8Array(16)), attempt: 1 });
const RESULT = JSON.stringify(emptyResult({ kind: 'exited', code: 3 }));

const folder = temporaryFolders();

it.each([
  { log: 'has its result', lastRecord: RESULT, kept: [NAME] },
  { log: 'has a damaged result', lastRecord: '{', kept: [] },
  { log: 'is missing', lastRecord: null, kept: [] },
])('a copied home keeps $kept.length attempts if the log $log', async ({ lastRecord, kept }) => {
  const home = folder();
  const journal = join(home, 'runner-jobs');
  mkdirSync(journal);
  writeFileSync(join(journal, NAME), '');
  if (lastRecord !== null)
    new OutputLog(join(home, 'jobs', NAME), MIB, () => true, silentLogger).end(lastRecord);

  await forgetCopiedRunner(join(home, 'runner.sock'), silentLogger);

  expect(readdirSync(journal)).toEqual(kept);
});
