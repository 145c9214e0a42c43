/** `run --on all`: the input of its jobs, `--no-return`, and members of one name. */
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { CLI, type RunOptions, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { drawBytes } from '../fixtures/seed.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

/** More than the windows of a stream hold, so a node that does not read has to be left behind. */
const LARGE_BYTES = 6_000_000;
const NODE = '$(basename "$MESHWORK_HOME")';

let mesh: TestMesh;
let cwd: string;

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'tower']);
  cwd = mesh.folder('ground');
});
afterAll(() => mesh.stop());

async function run(args: readonly string[], input?: RunOptions['input']) {
  const options = { cwd, ...(input !== undefined && { input }) };
  const { code, stdout, stderr } = await mesh.node('desk').run(['run', ...args], options);
  return { code, out: stdout.toString(), err: stderr.toString() };
}

async function typed(line: string) {
  const script = `meshwork() { '${process.execPath}' '${CLI}' "$@"; }; ${line}`;
  const env = { MESHWORK_HOME: mesh.node('desk').home };
  const { code, stdout, stderr } = await startProgram('sh', ['-c', script], { cwd, env }).done;
  return { code, out: stdout.toString(), err: stderr.toString() };
}

const onBoth = (text: string): string => `== desk ==\n${text}\n== tower ==\n${text}\n`;
const digestOf = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex');

describe('with --stdin', () => {
  it('`run --on all --stdin` gives each node all bytes, though one reads only after the other', async () => {
    const input = drawBytes(LARGE_BYTES);
    const waitForTower = `[ ${NODE} = tower ] || until [ -e tower.done ]; do sleep 0.1; done`;
    const line = `${waitForTower}; cat > ${NODE}.got; touch ${NODE}.done`;
    expect(await run(['--on', 'all', '--stdin', '--', line], input)).toMatchObject({ code: 0 });

    const got = ['desk', 'tower'].map((node) => digestOf(readFileSync(join(cwd, `${node}.got`))));
    expect(got).toEqual([digestOf(input), digestOf(input)]);
  });

  it('`run --on all --stdin` ends although no command reads the input', async () => {
    expect(
      await run(['--on', 'all', '--stdin', '--', 'echo hi'], drawBytes(LARGE_BYTES)),
    ).toMatchObject({ code: 0, out: onBoth('hi') });
  });

  it('`run --on all --stdin` runs nothing if the input has no end', async () => {
    const { code, err } = await typed("meshwork run --on all --stdin -- 'touch ran' < /dev/zero");
    expect({ code, hasRun: existsSync(join(cwd, 'ran')) }).toEqual({ code: 125, hasRun: false });
    expect(err).toContain('more than 256 MiB');
  });

  it('`run --on all --stdin` gives the input to the others while a node is down', async () => {
    await mesh.node('tower').down();
    await mesh.node('desk').sees('that', ({ nodes }) => nodes.some((node) => !node.reachable));
    const { out, err } = await run(['--on', 'all', '--stdin', '--', 'bash'], 'echo hi\n');
    await mesh.node('tower').up();
    await mesh.linked();

    expect(out).toContain('== desk ==\nhi\n');
    expect(err).toContain('failed on 1 of 2: tower (unreachable)');
  });

  it('`run --stdin` on one node passes the input on, as `run` does anyway', async () => {
    expect(await run(['--on', 'tower', '--stdin', '--', 'cat'], 'hi')).toMatchObject({ out: 'hi' });
  });

  it.each(['-n', '--background', '--split'])('`run --stdin` is refused with %s', async (flag) => {
    expect((await run(['--stdin', flag, '--', 'cat'], 'hi')).err).toContain(
      `--stdin and ${flag} exclude each other`,
    );
  });
});

describe('without --stdin', () => {
  it.each([
    "echo new | meshwork run --on all -- 'cat > conf'",
    'meshwork run --on=ALL -- tee conf < conf',
    "base64 conf | meshwork run --on all -- 'base64 -d > conf'",
    'echo new | meshwork run --on all -- cp /dev/stdin conf',
  ])('`%s` is refused, names --stdin, and leaves the file alone', async (line) => {
    writeFileSync(join(cwd, 'conf'), 'old');
    const { code, err } = await typed(line);
    expect({ code, conf: readFileSync(join(cwd, 'conf'), 'utf8') }).toEqual({
      code: 125,
      conf: 'old',
    });
    expect(err).toMatch(/--stdin.* -n/);
  });

  it.each(['echo new | meshwork run --on all -n', 'meshwork run --on all'])(
    '`%s` gives `cat` an empty input',
    async (start) => {
      expect(await typed(`${start} -- 'cat; echo end'`)).toMatchObject({ out: onBoth('end') });
    },
  );

  it('`run --on all` leaves the input of a `while read` loop to the loop', async () => {
    const loop = 'while read word; do meshwork run --on all -- "echo $word | cat"; done';
    expect((await typed(`printf 'a\\nb\\n' | ${loop}`)).out).toBe(onBoth('a') + onBoth('b'));
  });
});

describe('a job in the background or of `map`', () => {
  it.each(["run --background -- 'base64 -d > conf'", "map -- 'cat > {}' ::: conf"])(
    '`%s` is refused if its input would be dropped',
    async (words) => {
      expect(await typed(`echo bmV3 | meshwork ${words}`)).toMatchObject({
        code: 125,
        err: expect.stringContaining('</dev/null'),
      });
    },
  );

  it.each(["run --background -- 'date > log'", "map -- 'date > {}' ::: log"])(
    '`%s` may write a file within a loop that reads its own lines',
    async (words) => {
      expect((await typed(`echo a | meshwork ${words}`)).code).toBe(0);
    },
  );
});

describe('with --no-return', () => {
  const runIn = (folder: string, line: string) =>
    typed(`cd '${folder}' && meshwork run --on all --no-return -n -- '${line}'`);

  it('`run --on all --no-return` leaves this node out in a project, and says so', async () => {
    const project = mesh.folder('snapshot');
    writeTree(project, { '.meshwork.toml': '', work: 'mine' });
    const ran = await runIn(project, 'echo lost > work');

    expect(readFileSync(join(project, 'work'), 'utf8')).toBe('mine');
    expect(ran).toMatchObject({
      code: 0,
      out: '== tower ==\n',
      err: expect.stringContaining('desk is left out: it would change your folder'),
    });
  });

  it('`run --on all --no-return` also asks this node about itself outside of a project', async () => {
    const { out } = await runIn(mesh.folder('no-project'), 'uname');
    expect(out).toMatch(/^== desk ==\n\w+\n== tower ==\n\w+\n$/);
  });
});

it('`run --on all` tells two members of one name apart by their ids', async () => {
  const twins = await TestMesh.start(['one', 'two'], {
    upFlags: { one: ['--name', 'ubuntu'], two: ['--name', 'ubuntu'] },
  });
  const [one, two] = twins.nodes.map(({ id }) => `ubuntu (${id.slice(0, 8)})`);
  const { stdout, stderr } = await twins
    .node('one')
    .run(['run', '--on', 'all', '--', 'false'], { cwd })
    .finally(() => twins.stop());

  expect(stdout.toString()).toBe(`== ${one} ==\n== ${two} ==\n`);
  expect(stderr.toString()).toContain(`failed on 2 of 2: ${one} (exit 1), ${two} (exit 1)`);
});
