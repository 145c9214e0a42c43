import { spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { TestMesh } from '../fixtures/nodes.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { HOSTILE_ARGUMENTS, PLACES, PLACES_OF_BASH } from '../fixtures/shell-places.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

let mesh: TestMesh;
let folders = 0;
beforeAll(async () => {
  mesh = await TestMesh.start(['desk'], { upFlags: { desk: ['--slots', '3'] } });
});
afterAll(() => mesh.stop());

async function map(words: readonly string[], input: string | Uint8Array = '') {
  const cwd = mesh.folder(`map-${++folders}`);
  const { code, stdout, stderr } = await mesh.node('desk').start(['map', ...words], { cwd, input })
    .done;
  return {
    code,
    stdout: stdout.toString('latin1'),
    stderr: stderr.toString(),
    made: readdirSync(cwd),
  };
}
const latin1 = (text: string): string => Buffer.from(text).toString('latin1');

describe('an argument is text', () => {
  it('an argument of `map` is text at every place of a shell line, whatever its bytes', async () => {
    const places = [...PLACES, ...PLACES_OF_BASH];
    const args = [...HOSTILE_ARGUMENTS.map(latin1), "not\xff'UTF-8\xe9"];
    const input = Buffer.from(args.map((arg) => `${arg}\0`).join(''), 'latin1');
    const { stdout, ...rest } = await map(
      ['-0', '--', places.map(([line]) => line).join('\n')],
      input,
    );
    expect(rest).toEqual({ code: 0, stderr: '', made: [] });
    const shown = args.flatMap((arg) => places.map(([, text]) => text.replaceAll('@', () => arg)));
    expect(stdout.split('\0').slice(0, -1)).toEqual(shown);
  });

  it.each([
    ['echo $(({} + 1))', 'a[$(touch pwned)]', 'no whole number'],
    ["cat <<'EOF'\n{}\nEOF", 'EOF\ntouch pwned', 'quoted delimiter'],
    ['echo ${}', '2', 'takes no quoted text'],
    ['echo "{}', '2', 'syntax error'],
  ])(
    "`map` runs nothing if an argument can't be passed as text: %j with %j",
    async (line, arg, why) => {
      const ran = await map(['--', `touch ran; ${line}`, ':::', '1', arg]);
      expect(ran).toMatchObject({
        code: 125,
        stdout: '',
        made: [],
        stderr: expect.stringContaining(why),
      });
    },
  );

  it("an argument on stdin that can't be passed as text fails only its own job", async () => {
    const ran = await map(['--', 'echo $(({} * 2))'], '1\na[$(touch pwned)]\n-3\n');
    expect(ran).toMatchObject({
      code: 1,
      stdout: '2\n-6\n',
      made: [],
      stderr: expect.stringContaining('whole number'),
    });
  });
});

describe('lines of stdin', () => {
  const utf16 = (text: string): Buffer => Buffer.from(text, 'utf16le');
  it.each([
    ['blank lines', '\na\n \t\n\r\nü b\n\n'],
    ['byte-order marks', '\uFEFFa\r\n\uFEFF\r\n\uFEFFü b'],
    ['CR alone', 'a\r\rü b\r'],
    ['UTF-16', utf16('\uFEFFa\r\nü b\r\n')],
    ['UTF-16, high byte first', utf16('\uFEFFa\rü b').swap16()],
  ])('`map` reads lines of stdin with %s', async (_, input) => {
    expect(await map(['--', 'echo {#} "<{}>"'], input)).toMatchObject({
      code: 0,
      stdout: latin1('1 <a>\n2 <ü b>\n'),
    });
  });

  const line = 'printf "<%s>" {}';

  it('`map` refuses UTF-16 without a mark, and names that cause', async () => {
    expect(await map(['--', line], utf16('a\nb\n'))).toMatchObject({
      stdout: '',
      stderr: expect.stringContaining('UTF-16'),
    });
  });

  it('a line of stdin keeps a CR within a name', async () => {
    expect((await map(['--', line], ' a\rb \n')).stdout).toBe('< a\rb >');
  });

  it('`map -0` keeps empty arguments', async () => {
    expect((await map(['-0', '--', line], '\0 \0\n\0')).stdout).toBe('<>< ><\n>');
  });

  it('`map` keeps empty arguments behind :::', async () => {
    expect((await map(['--', line, ':::', '', ' '])).stdout).toBe('<>< >');
  });
});

describe("GNU parallel's replacement strings", () => {
  it.skipIf(toolFolder('parallel') === null)(
    "GNU parallel's replacement strings give what parallel gives",
    async () => {
      const args = [
        'a.b/c.tar.gz',
        '.rc',
        'a/.b',
        '/a',
        '//a',
        'a//b',
        'a.',
        'a.b/c',
        '',
        '..',
        "../it's a.b",
      ];
      const words = ['printf "<%s>" {#} {} {.} {/} {//} {/.}; echo', ':::', ...args];
      const { stdout } = spawnSync('parallel', ['--will-cite', '-k', ...words], {
        env: { PATH: process.env['PATH'], HOME: mesh.folder('parallel') },
      });
      expect((await map(['--', ...words])).stdout).toBe(stdout.toString());
    },
  );

  const batchWithSlots = sharedRun(async () => {
    const joblog = `${mesh.folder('log')}/joblog`;
    const locks = mesh.folder('locks');
    const line = `mkdir ${locks}/{%} && echo {%} > part{#} && rmdir ${locks}/{%} && cat part{#}`;
    const words = ['-j', '2', '--joblog', joblog, '--resume-failed', '--', line];
    return { words, ran: await map(words, 'x\n'.repeat(12)) };
  });

  it('{%} gives jobs that run at once different slots', async () => {
    const { code, stdout, made } = (await batchWithSlots()).ran;
    expect({ code, filesMade: made.length, slots: new Set(stdout.trim().split('\n')) }).toEqual({
      code: 0,
      filesMade: 12,
      slots: new Set(['1', '2']),
    });
  });

  it('a batch with {%} that is resumed runs none of its finished items again', async () => {
    const { words } = await batchWithSlots();
    expect(await map(words, 'x\n'.repeat(12))).toMatchObject({ code: 0, made: [] });
  });

  it('`map` leaves ${#} alone in silence, and replacement strings that it does not know with one notice', async () => {
    const { stdout, stderr } = await map(['--', 'set -- x y; echo ${#} {1} a{2}', ':::', 'b', 'c']);
    expect(stdout).toBe('2 {1} a{2} b\n2 {1} a{2} c\n');
    expect(stderr).toMatch(/^meshwork: \{1\} stays as it is.*\n$/);
  });
});
