import { describe, expect, test } from 'vitest';
import type { JobId } from '../../../../src/util/ids.ts';
import {
  exportedFunctions,
  withoutJobServer,
} from '../../../../src/protocol/jobs/inherited-variables.ts';
import { withDefinitions } from '../../../../src/commands/rules/environment/shell-functions.ts';
import { SmallFileReader } from '../../../../src/platform/files/small-file-reader.ts';
import { IdentityFiles } from '../../../../src/commands/environment/git-identity.ts';
import {
  applyContext,
  checkContext,
  type ContextTarget,
} from '../../../../src/commands/environment/job-context.ts';
import { zoneOf } from '../../../../src/commands/environment/time-zone.ts';

const OPEN: ContextTarget['exec'] = { mode: 'shell', deny: [], env_allow: ['*'] };
const NOT_HERE = false;
const at = (line: string, exec: Partial<ContextTarget['exec']> = {}, env = {}) => ({
  command: { kind: 'line', line } as const,
  exec: { ...OPEN, ...exec },
  env,
  reader: new SmallFileReader(),
  job: 'unused' as JobId,
  identities: new IdentityFiles('/nowhere', false),
});

describe('functions', () => {
  const context = { functions: { make: '() { git push; }' } };

  const RESTRICTIONS: { setting: string; exec: Partial<ContextTarget['exec']> }[] = [
    { setting: 'mode', exec: { mode: 'commands' } },
    { setting: 'deny', exec: { deny: ['git push'] } },
    { setting: 'env_allow', exec: { env_allow: ['LANG'] } },
  ];

  test.each(RESTRICTIONS)(
    'a node that restricts commands by $setting refuses one that names a function',
    async ({ setting, exec }) => {
      const { refusals } = await checkContext(context, at('make test', exec), NOT_HERE);
      expect(refusals).toEqual([expect.stringContaining(`make (exec.${setting})`)]);
    },
  );

  test.each(RESTRICTIONS)(
    'a node that restricts commands by $setting takes one that names no function',
    async ({ exec }) => {
      const { refusals } = await checkContext(context, at('./build.sh', exec), NOT_HERE);
      expect(refusals).toEqual([]);
    },
  );

  test.each(RESTRICTIONS)(
    'a node that restricts commands by $setting sets no function',
    async ({ exec }) => {
      const { variables } = await applyContext(context, at('./build.sh', exec), NOT_HERE);
      expect(variables).toEqual({});
    },
  );

  const EXPORTED = {
    'BASH_FUNC_a%%': '() { b; }',
    'BASH_FUNC_b()': '() { a; }',
    '__BASH_FUNC<c>()': '() { :; }',
  };

  test('exported functions are read in each spelling', () => {
    const functions = exportedFunctions({ ...EXPORTED, 'BASH_FUNC_d%%': 'text' });
    expect(Object.keys(functions)).toEqual(['a', 'b', 'c']);
  });

  test('only the functions that a command reaches are judged with it', () => {
    expect(withDefinitions({ kind: 'line', line: 'a|wc' }, EXPORTED)).toMatchObject({
      line: 'b () { a; }\nexport -f b\na () { b; }\nexport -f a\na|wc',
    });
  });
});

test.each([
  ['Asia/Tokyo', { name: 'Asia/Tokyo', rule: 'JST-9' }],
  [':/usr/share/zoneinfo/Asia/Tokyo', { name: 'Asia/Tokyo', rule: 'JST-9' }],
])('the time zone is found for TZ=%s', async (tz, zone) => {
  expect(await zoneOf(tz, new SmallFileReader())).toEqual(zone);
});

test.each(['JST-9', ''])('TZ=%j names no time zone', async (tz) => {
  expect(await zoneOf(tz, new SmallFileReader())).toBeUndefined();
});

test("the caller's zone wins over the one that the node's login sets", async () => {
  const zone = { name: 'Asia/Tokyo', rule: 'JST-9' };
  const { variables } = await applyContext({ zone }, at('date', {}, { TZ: 'UTC0' }), NOT_HERE);
  expect(variables).toEqual({ TZ: 'Asia/Tokyo' });
});

test.each([
  [' -j4 --jobserver-auth=3,4', ' -j4'],
  ['ks -j4 -l2 --jobserver-auth=fifo:/tmp/a\\ b/GMfifo1 -- V=1', 'ks -j4 -l2 -- V=1'],
  ['-j --jobserver-fds=3,4 --jobserver-auth=3,4', '-j8'],
  [' --jobserver-fds=3,4 -j -- A=--jobserver-fds=1', ' -j8 -- A=--jobserver-fds=1'],
  ['-j', '-j'],
])('without a job server, and on 8 cpus, MAKEFLAGS=%j becomes %j', (flags, sent) => {
  expect(withoutJobServer({ MAKEFLAGS: flags, MFLAGS: flags }, () => 8)).toEqual({
    MAKEFLAGS: sent,
    MFLAGS: sent,
  });
});
