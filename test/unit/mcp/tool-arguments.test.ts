import { describe, expect, it } from 'vitest';
import {
  bashArguments,
  batchArguments,
  COMMANDS_MAX,
  offloadArguments,
} from '../../../src/mcp/tools/run-arguments.ts';
import { requestedJob } from '../../../src/mcp/tools/requested-job.ts';
import { jsonSchemaOf, parseArguments } from '../../../src/mcp/tool.ts';
import { FakeDaemon, of, quiet } from './fake-daemon.ts';
import { OUTSIDE_GIT } from './fixtures.ts';
import { PLAIN_JOB, SHIPPED } from '../../fixtures/plain-spec.ts';

const fault = (args: unknown): string => {
  const parsed = parseArguments(bashArguments, args);
  return parsed.ok ? 'none' : `${parsed.error.code}: ${parsed.error.message}`;
};

describe('the arguments of a call', () => {
  it('a missing argument is refused by its name', () => {
    expect(fault({})).toBe('bad_argument: `command` is missing; nothing was run');
  });

  it('an unknown argument is refused with the names of those that the tool takes', () => {
    expect(fault({ command: 'ls', timeout: 5 })).toMatch(
      /^bad_argument: unknown argument `timeout` \(this tool takes command, .*timeout_s.*\); nothing was run$/,
    );
  });

  it.each([
    { args: undefined, names: '`command` is missing' },
    { args: { command: ['ls'] }, names: '`command`: ' },
    { args: { command: 'ls', timeout_s: 0 }, names: '`timeout_s`: ' },
    { args: { command: 'ls', requires_os: 'beos' }, names: '`requires_os`: ' },
    { args: { command: 'ls', env: { A: [1] } }, names: '`env`: give {"NAME": "value"}' },
    { args: { command: 'ls', auto_route: 'no' }, names: '`auto_route`: ' },
    { args: { command: 'ls', outputs: 'dist' }, names: '`outputs`: ' },
    { args: { command: 'ls', outputs: [''] }, names: '`outputs.0`: ' },
    { args: [], names: 'bad_argument' },
  ])('the refusal of the arguments $args has $names', ({ args, names }) => {
    expect(fault(args)).toContain(names);
  });

  const repeated = (length: number): string[] => Array.from({ length }, () => 'ls');

  it.each([
    { what: 'commands that are no strings', commands: ['ls', 7, null], ok: true },
    { what: 'the most commands', commands: repeated(COMMANDS_MAX), ok: true },
    { what: 'one command more', commands: repeated(COMMANDS_MAX + 1), ok: false },
    { what: 'no commands', commands: [], ok: false },
  ])('the arguments of a batch with $what are taken: $ok', ({ commands, ok }) => {
    expect(parseArguments(batchArguments, { commands }).ok).toBe(ok);
  });

  it('the arguments of a call are shown as closed JSON schemas without a dialect', () => {
    for (const schema of [bashArguments, offloadArguments, batchArguments]) {
      const shown = jsonSchemaOf(schema, 'input');
      expect(shown).toMatchObject({ type: 'object', additionalProperties: false });
      expect(shown).not.toHaveProperty('$schema');
    }
  });

  it('the argument `outputs` is shown as a list of at most 64 entries', () => {
    for (const schema of [bashArguments, offloadArguments, batchArguments]) {
      const shown = jsonSchemaOf(schema, 'input');
      expect(shown).toMatchObject({ properties: { outputs: { type: 'array', maxItems: 64 } } });
    }
  });

  it('the commands of a batch are shown as strings', () => {
    expect(jsonSchemaOf(batchArguments, 'input')).toMatchObject({
      properties: { commands: { items: { type: 'string' } } },
    });
  });

  it('the only required argument of cluster_bash is its command', () => {
    expect(jsonSchemaOf(bashArguments, 'input')['required']).toEqual(['command']);
  });
});

describe('halt', () => {
  it.each(['now,fail=1', 'soon,fail=20'])(
    'the argument `halt` may be %j, as in GNU parallel',
    (halt) => {
      expect(parseArguments(batchArguments, { commands: ['ls'], halt })).toMatchObject({
        ok: true,
      });
    },
  );

  it.each(['now', 'fail=1', 'now,fail=0', 'now,fail=1 ', 'never,fail=1'])(
    'the argument `halt` is refused as %j',
    (halt) => {
      expect(parseArguments(batchArguments, { commands: ['ls'], halt })).toMatchObject({
        ok: false,
        error: { message: '`halt`: give "now,fail=N" or "soon,fail=N"; nothing was run' },
      });
    },
  );
});

describe('a job from the arguments', () => {
  const from = {
    ...of(new FakeDaemon()),
    ...quiet(),
    env: {
      LANG: 'C.UTF-8',
      LC_ALL: 'C',
      TZ: 'UTC',
      NODE_ENV: 'test',
      SECRET: 's',
      GIVEN: 'here',
      MESHWORK_HOME: '/x',
    },
  };
  const template = (args: Parameters<typeof requestedJob>[0]) =>
    requestedJob(args, { kind: 'bash' }, from, {
      timeout_s: 300,
      wait_s: 0,
      output_max_bytes: 0,
      allow_destructive: false,
    });
  const inherited = { LANG: 'C.UTF-8', LC_ALL: 'C', TZ: 'UTC', NODE_ENV: 'test' };

  it('a job from the arguments has the defaults of docs/reference/mcp.md', async () => {
    // The context holds the limits of whoever runs the tests.
    expect({ ...(await template({})), context: undefined }).toEqual({
      cwd: OUTSIDE_GIT,
      from_mcp: true,
      env: inherited,
      umask: process.umask(),
      requires: { os: null, arch: null, capabilities: [], cpus: null, memory_bytes: null },
      target: { kind: 'bash' },
      timeout_ms: 300_000,
      stdin: false,
      ...PLAIN_JOB,
      sync: SHIPPED,
      submitter: from.caller.session,
    });
  });

  it('a job from the arguments brings back what outputs names', async () => {
    expect(await template({ outputs: ['dist/**'] })).toMatchObject({
      sync: { outputs: ['dist/**'] },
    });
  });

  it('a job from the arguments knows the other names of platforms', async () => {
    expect(
      await template({
        requires_os: 'macos',
        requires_arch: 'aarch64',
        requires: ['gpu'],
        timeout_s: 0.5,
      }),
    ).toMatchObject({
      requires: { os: 'darwin', arch: 'arm64', capabilities: ['gpu'] },
      timeout_ms: 500,
    });
  });

  it('a job from the arguments gets the variables of a table', async () => {
    expect(await template({ env: { A: '1', LANG: 'de' } })).toMatchObject({
      env: { ...inherited, A: '1', LANG: 'de' },
    });
  });

  it('a job from the arguments gets the variables of a list, by name or with a value', async () => {
    expect(await template({ env: ['GIVEN', 'B=x=y'] })).toMatchObject({
      env: { ...inherited, GIVEN: 'here', B: 'x=y' },
    });
  });

  it.each<{ env: string[] | Record<string, string> }>([
    { env: ['UNSET'] },
    { env: ['1A=x'] },
    { env: { 'A B': 'x' } },
    { env: { MESHWORK_JOB_ID: 'x' } },
    { env: ['MESHWORK_HOME'] },
  ])('a job from the arguments refuses the variables $env', async ({ env }) => {
    await expect(template({ env })).rejects.toMatchObject({ code: 'bad_argument' });
  });
});
