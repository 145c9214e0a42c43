import { describe, expect, test } from 'vitest';
import type { JobId } from '../../../../src/util/ids.ts';
import {
  exportedFunctions,
  withoutJobServer,
} from '../../../../src/protocol/inherited-variables.ts';
import { withDefinitions } from '../../../../src/commands/rules/environment/shell-functions.ts';
import { SmallFileReader } from '../../../../src/platform/small-file-reader.ts';
import { IdentityFiles } from '../../../../src/commands/environment/git-identity.ts';
import {
  applyContext,
  checkContext,
  type ContextTarget,
  lostContextPhrases,
  withZoneVariable,
} from '../../../../src/commands/environment/job-context.ts';
import { zoneOf } from '../../../../src/commands/environment/time-zone.ts';

const OPEN: ContextTarget['exec'] = { mode: 'shell', deny: [], env_allow: ['*'] };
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

  test.each<[string, Partial<ContextTarget['exec']>]>([
    ['mode', { mode: 'commands' }],
    ['deny', { deny: ['git push'] }],
    ['env_allow', { env_allow: ['LANG'] }],
  ])(
    'a node with exec.%s refuses a command that names one, and sets none for others',
    async (setting, exec) => {
      const refusalsOf = async (line: string) =>
        (await checkContext(context, at(line, exec), false)).refusals;
      expect(await refusalsOf('make test')).toEqual([
        expect.stringContaining(`make (exec.${setting})`),
      ]);
      expect(await refusalsOf('./build.sh')).toEqual([]);
      expect((await applyContext(context, at('./build.sh', exec), false)).variables).toEqual({});
    },
  );

  test('exported functions are read in each spelling, and only those that a command reaches are judged with it', () => {
    const env = {
      'BASH_FUNC_a%%': '() { b; }',
      'BASH_FUNC_b()': '() { a; }',
      '__BASH_FUNC<c>()': '() { :; }',
    };
    expect(Object.keys(exportedFunctions({ ...env, 'BASH_FUNC_d%%': 'text' }))).toEqual([
      'a',
      'b',
      'c',
    ]);
    expect(withDefinitions({ kind: 'line', line: 'a|wc' }, env)).toMatchObject({
      line: 'b () { a; }\nexport -f b\na () { b; }\nexport -f a\na|wc',
    });
  });
});

test('an older node gets the zone as a variable, and a notice names what it lacks', () => {
  const context = { limits: { s: { soft: 1 } }, zone: { name: 'Asia/Tokyo', rule: 'JST-9' } };
  const lacking = (protocol: number) =>
    lostContextPhrases({ ...context, niceness: 7 }, { kind: 'line', line: 'make' }, { protocol });
  expect(lacking(2)).toEqual([expect.stringMatching(/niceness of 7.*ulimit -s/)]);
  expect(lacking(4)).toEqual([expect.stringContaining('your niceness of 7: ')]);
  expect(lacking(5)).toEqual([]);
  expect(withZoneVariable(context, {})).toEqual({ TZ: 'Asia/Tokyo' });
  expect(withZoneVariable(context, { TZ: 'UTC0' })).toEqual({ TZ: 'UTC0' });
});

test.each([
  ['Asia/Tokyo', { name: 'Asia/Tokyo', rule: 'JST-9' }],
  [':/usr/share/zoneinfo/Asia/Tokyo', { name: 'Asia/Tokyo', rule: 'JST-9' }],
  ['JST-9', undefined],
  ['', undefined],
])('the time zone is found for TZ=%s', async (tz, zone) => {
  expect(await zoneOf(tz, new SmallFileReader())).toEqual(zone);
});

test("the caller's zone wins over the one that the node's login sets", async () => {
  const zone = { name: 'Asia/Tokyo', rule: 'JST-9' };
  expect((await applyContext({ zone }, at('date', {}, { TZ: 'UTC0' }), false)).variables).toEqual({
    TZ: 'Asia/Tokyo',
  });
});

test.each([
  [' -j4 --jobserver-auth=3,4', ' -j4'],
  ['ks -j4 -l2 --jobserver-auth=fifo:/tmp/a\\ b/GMfifo1 -- V=1', 'ks -j4 -l2 -- V=1'],
  ['-j --jobserver-fds=3,4 --jobserver-auth=3,4', '-j8'],
  [' --jobserver-fds=3,4 -j -- A=--jobserver-fds=1', ' -j8 -- A=--jobserver-fds=1'],
  ['-j', '-j'],
])('MAKEFLAGS=%s goes without its job server', (flags, sent) => {
  expect(withoutJobServer({ MAKEFLAGS: flags, MFLAGS: flags }, () => 8)).toEqual({
    MAKEFLAGS: sent,
    MFLAGS: sent,
  });
});
