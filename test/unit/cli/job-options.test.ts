import { Command } from 'commander';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { addJobOptions, type JobOptions } from '../../../src/cli/job-options.ts';
import { PLAIN_JOB, SHIPPED } from '../../fixtures/plain-spec.ts';
import { jobSpecOf } from '../../../src/cli/job-spec.ts';

afterEach(() => {
  vi.unstubAllEnvs();
});

const spec = (options: JobOptions) => jobSpecOf(['true'], options, false);
const refusalOf = (act: () => unknown): unknown => {
  try {
    act();
  } catch (error) {
    return error;
  }
  return null;
};

describe("a job's options", () => {
  test.each([
    ['linux', 'linux'],
    ['darwin', 'darwin'],
    ['macos', 'darwin'],
    ['macOS', 'darwin'],
    ['windows', 'windows'],
    ['any', 'any'],
  ])('--os %s is %s', (os, meant) => {
    expect(spec({ os }).requires.os).toBe(meant);
  });

  test.each([
    ['x64', 'x64'],
    ['x86_64', 'x64'],
    ['amd64', 'x64'],
    ['AMD64', 'x64'],
    ['arm64', 'arm64'],
    ['aarch64', 'arm64'],
    ['any', 'any'],
  ])('--arch %s is %s', (arch, meant) => {
    expect(spec({ arch }).requires.arch).toBe(meant);
  });

  test('a job without options has the defaults', () => {
    expect(spec({})).toMatchObject({
      command: { kind: 'line', line: 'true' },
      cwd: process.cwd(),
      requires: { os: null, arch: null, capabilities: [], cpus: null, memory_bytes: null },
      target: { kind: 'any' },
      timeout_ms: null,
      stdin: false,
      ...PLAIN_JOB,
      sync: SHIPPED,
      submitter: `cli:${process.ppid}`,
    });
  });

  test("a job's options are taken as given", () => {
    const hasStdin = true;
    expect(
      jobSpecOf(
        ['echo', 'a b'],
        { on: 'desk', need: ['gpu'], cpus: '2.5', mem: '1G', timeout: '90s', cwd: '/tmp/..' },
        hasStdin,
      ),
    ).toMatchObject({
      command: { kind: 'argv', argv: ['echo', 'a b'] },
      cwd: '/',
      requires: { capabilities: ['gpu'], cpus: 2.5, memory_bytes: 2 ** 30 },
      target: { kind: 'node', node: 'desk' },
      timeout_ms: 90_000,
      stdin: true,
      ...PLAIN_JOB,
      sync: SHIPPED,
      submitter: `cli:${process.ppid}`,
    });
  });

  test('--local pins a job to this machine', () => {
    expect(spec({ local: true }).target).toEqual({ kind: 'local' });
  });

  test('the options for retries, priority, output and background reach the job', () => {
    expect(
      spec({ retry: '3', priority: '-7', idempotent: true, merge: true, background: true }),
    ).toMatchObject({
      retries: 3,
      priority: -7,
      idempotent: true,
      merge: true,
      durable: true,
    });
  });

  test.each<[JobOptions, RegExp]>([
    [{ os: 'plan9' }, /--os plan9/],
    [{ os: 'constructor' }, /--os constructor/],
    [{ arch: '__proto__' }, /--arch __proto__/],
    [{ arch: 'riscv' }, /--arch riscv/],
    [{ cpus: '0' }, /--cpus 0/],
    [{ cpus: 'many' }, /--cpus many/],
    [{ mem: 'lots' }, /--mem/],
    [{ mem: '512K' }, /--mem 512K is less than 1M/],
    [{ timeout: '0' }, /--timeout/],
    [{ local: true, on: 'x' }, /exclude each other/],
    [{ retry: '-1' }, /--retry -1: give a whole number from 0 to 10/],
    [{ retry: '1.5' }, /--retry 1.5/],
    [{ retry: '' }, /--retry/],
    [{ priority: '101' }, /--priority 101: give a whole number from -100 to 100/],
    [{ priority: 'high' }, /--priority high/],
    [{ env: ['1A=b'] }, /not a variable name/],
    [{ env: ['=b'] }, /not a variable name/],
    [{ env: ['MESHWORK_JOB_ID=x'] }, /not passed on/],
    [{ env: ['SURELY_NOT_SET_HERE'] }, /not set here/],
  ])('the options %j are refused before anything runs', (options, message) => {
    const error = refusalOf(() => spec(options));
    expect(error).toMatchObject({ code: 'bad_argument', message: expect.stringMatching(message) });
    expect(error).toMatchObject({ message: expect.stringContaining('nothing was run') });
  });

  test('a job without a command is refused', () => {
    expect(refusalOf(() => jobSpecOf([], {}, false))).toMatchObject({ code: 'bad_command' });
  });

  test('the refusal of a missing command says that --exclude may have taken it', () => {
    const eaten = refusalOf(() => jobSpecOf([], { exclude: ['docs', 'make'] }, false));
    expect(eaten).toMatchObject({
      code: 'bad_command',
      message: expect.stringContaining('--exclude take all words'),
    });
  });

  const BUILTINS = ['cd', 'export', 'source', '.'];

  test.each(BUILTINS)('the builtin `%s` is refused as a program', (word) => {
    expect(refusalOf(() => jobSpecOf([word, 'src'], {}, false))).toMatchObject({
      code: 'bad_command',
      message: expect.stringContaining(`${word} works only in a shell line: put the whole`),
    });
  });

  test.each(BUILTINS)('the builtin `%s` is taken in a shell line', (word) => {
    const line = `${word} src`;
    expect(jobSpecOf([line], {}, false).command).toEqual({ kind: 'line', line });
  });

  /** The variables of a job, if each of these is set here to its name and ` here`. */
  function variablesOfJob(): Readonly<Record<string, string>> {
    const usual = ['LANG', 'LC_ALL', 'TZ', 'TERM', 'CI', 'NODE_ENV'];
    for (const name of [...usual, 'SECRET', 'MINE', 'MESHWORK_HOME', 'LC_'])
      vi.stubEnv(name, `${name} here`);
    return spec({ env: ['MINE', 'GIVEN=a=b', 'TZ=UTC', 'EMPTY='] }).env;
  }

  test.each(['LANG', 'LC_ALL', 'TERM', 'CI', 'NODE_ENV'])(
    'every job gets the variable %s',
    (name) => {
      expect(variablesOfJob()[name]).toBe(`${name} here`);
    },
  );

  test('a job gets the variables that --env names', () => {
    expect(variablesOfJob()).toMatchObject({
      MINE: 'MINE here',
      GIVEN: 'a=b',
      TZ: 'UTC',
      EMPTY: '',
    });
  });

  test.each(['SECRET', 'MESHWORK_HOME', 'LC_', 'PATH', 'HOME'])(
    'the variables of a job lack %s, which is set here but which no --env names',
    (name) => {
      expect(variablesOfJob()).not.toHaveProperty(name);
    },
  );
});

describe('options on the command line', () => {
  const parse = async (kind: 'run' | 'map', words: string[]): Promise<unknown> => {
    const program = addJobOptions(
      new Command().exitOverride().configureOutput({ writeErr: () => undefined }),
      kind,
    );
    program.argument('[command...]').action(() => undefined);
    return program.parseAsync(words, { from: 'user' }).then(
      () => null,
      (error: unknown) => error,
    );
  };

  const SHARED = [
    ['--on', 'n'],
    ['--os', 'any'],
    ['--arch', 'any'],
    ['--need', 'gpu'],
    ['--cpus', '1'],
    ['--mem', '1G'],
    ['--timeout', '1s'],
    ['--retry', '2'],
    ['--idempotent'],
    ['--priority', '-5'],
  ].flat();

  test.each([
    { more: ['--background', '--merge', '--tty', '--trace'] },
    { more: ['--env', 'A=b', '--cwd', '/', '--local', '--no-sync'] },
  ])('`run` takes the options of all jobs together with $more', async ({ more }) => {
    expect(await parse('run', [...SHARED, ...more])).toBeNull();
  });

  test('`map` takes the options of all jobs', async () => {
    expect(await parse('map', SHARED)).toBeNull();
  });

  test('`map` does not know an option that only `run` has', async () => {
    expect(await parse('map', ['--trace'])).toMatchObject({ code: 'commander.unknownOption' });
  });
});
