import { expect, test } from 'vitest';
import {
  jobMessageWithKinds,
  queryMessageWithKinds,
  recordWithKinds,
  treeMessageWithKinds,
} from '../../../src/compat/earlier-sentences.ts';
import type { QueryMessage } from '../../../src/protocol/job-query.ts';
import type { JobMessage } from '../../../src/protocol/jobs.ts';
import type { TreeMessage } from '../../../src/protocol/sync/tree-session.ts';
import { makeJobId } from '../../../src/util/ids.ts';
import { jobRecord } from '../../fixtures/job-record.ts';

const JOB = makeJobId(1, new Uint8Array(16));
const GROUP = makeJobId(2, new Uint8Array(16));
const EARLIER_PROTOCOL = 5;
const PRESENT_PROTOCOL = 6;

// The sentences of this file are those of release 1.1.0.
const ORIGIN_DOWN =
  'the daemon of this node went down: what had been started of the command was ended';
const TUNNEL = 'leads its localhost:5432 back to this machine while the command runs';
const held = (job: string): string =>
  `what it changed on tower is held, since it timed out: \`meshwork apply ${job}\` applies it here`;

const failed = (code: string, message: string) =>
  jobRecord({ job: JOB, executed_on: 'tower', error: { code, message } });
const grant = { t: 'job.reserved', differs: ['runs node 20.1.0', TUNNEL] } as JobMessage;

test.each([
  { code: 'lost', message: ORIGIN_DOWN, kind: 'node_down' },
  {
    code: 'lost',
    message: 'tower ended the command before it was done, as it went down: it ran in part',
    kind: 'node_down',
  },
  { code: 'lost', message: 'its client did not come back', kind: undefined },
  { code: 'incomplete', message: held(JOB), kind: 'changes_wait' },
  { code: 'incomplete', message: held(GROUP), kind: 'changes_missing' },
  {
    code: 'incomplete',
    message: 'what it changed on tower is lost: gone',
    kind: 'changes_missing',
  },
  { code: 'incomplete', message: 'part of the output was lost', kind: undefined },
])('the earlier error $message is of the kind $kind', ({ code, message, kind }) => {
  expect(recordWithKinds(failed(code, message)).error).toEqual({ code, message, kind });
});

test('the records in the answer of an earlier node get the kinds of their errors', () => {
  const answer = { kind: 'records', records: [failed('lost', ORIGIN_DOWN)] };

  const read = queryMessageWithKinds(
    { t: 'query.answer', answer } as QueryMessage,
    EARLIER_PROTOCOL,
  );

  expect(read).toMatchObject({ answer: { records: [{ error: { kind: 'node_down' } }] } });
});

test('the tunnel that an earlier node announces is recognised', () => {
  expect(jobMessageWithKinds(grant, EARLIER_PROTOCOL)).toMatchObject({ tunnel_phrase: TUNNEL });
});

test('the sentences of a node that names their kinds are not read', () => {
  expect(jobMessageWithKinds(grant, PRESENT_PROTOCOL)).not.toHaveProperty('tunnel_phrase');
});

test('the notice of an earlier node on differing packages is recognised', () => {
  const onPackages = 'dependencies there, made by `npm ci`, differ from those here: left-pad';
  const ready = { t: 'ws.ready', notices: ['another notice', onPackages] } as TreeMessage;

  expect(treeMessageWithKinds(ready, EARLIER_PROTOCOL)).toMatchObject({
    package_notices: [onPackages],
  });
});
