import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { CLI, startProgram, TestMesh, type Ran } from '../fixtures/nodes.ts';
import { sharedRun, stepsInOrder } from '../fixtures/shared-run.ts';
import { someOf } from '../fixtures/soak.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';
import { treesFolderOf } from '../fixtures/tree-places.ts';

/** A shell line that puts a small disk there. */
const small = (folder: string, size: string): string =>
  `mkdir -p ${folder} && mount -t tmpfs -o size=${size} tmpfs ${folder}`;

/**
 * Words that run the line in a mount namespace of their own, and then start the words that follow.
 */
const after = (line: string): string[] => [
  'unshare',
  '--mount',
  '--propagation',
  'private',
  'sh',
  '-c',
  `${line} && exec "$@"`,
  'sh',
];

const BIG_BYTES = 3_000_000;

describe('a node whose disk is full', () => {
  let mesh: TestMesh;
  let project: string;
  /** A project on a small disk, which only the daemon `here` sees. */
  let tight: string;

  beforeAll(async () => {
    mesh = await TestMesh.start(['here', 'there'], {
      env: {
        here: { MESHWORK_CLASSES_HEAVY: 'node check.cjs', MESHWORK_OVERLOADED_KEEP_FREE: 'always' },
      },
      launcherOf: (root) => ({
        here: after(`${small(`${root}/tight`, '1m')} && touch ${root}/tight/.meshworkignore`),
        there: after(
          `${small(`${root}/there/jobs`, '3m')} && ${small(treesFolderOf({ home: `${root}/there` }), '8m')}`,
        ),
      }),
    });
    project = mesh.folder('project');
    tight = join(mesh.root, 'tight');
    writeFileSync(join(project, '.meshworkignore'), '');
  });
  afterAll(async () => mesh.stop());

  const there = (line: string, cwd = project): Promise<Ran> =>
    mesh.node('here').run(['run', '--on', 'there', '--', line], { cwd });
  const here = (line: string): string =>
    execFileSync(
      'nsenter',
      [`--target=${mesh.node('here').pid}`, '--mount', 'sh', '-c', `cd ${tight}; ${line}`],
      {
        encoding: 'utf8',
      },
    );

  it('a node passes on every byte of an output for which its disk has no room', async () => {
    const large = await there('head -c 30000000 /dev/zero');
    expect(large.code, large.stderr.toString()).toBe(0);
    expect(large.stdout.byteLength).toBe(30_000_000);
    const words = Array.from({ length: 20 }, (_, index) => String(index));
    const map = [
      'map',
      '--on',
      'there',
      '--',
      'head -c 300000 /dev/zero; echo {}',
      ':::',
      ...words,
    ];
    const many = await mesh.node('here').run(map, { cwd: project });
    const said = many.stdout.toString().replaceAll('\0', '');
    expect(many.code).toBe(0);
    expect(said).toEqual(words.map((word) => `${word}\n`).join(''));
  });

  it('a node whose disk is full counts as overloaded', async () => {
    const { pid, home } = mesh.node('there');
    execFileSync('nsenter', [
      `--target=${pid}`,
      '--mount',
      'sh',
      '-c',
      `cat /dev/zero > ${home}/jobs/large || true`,
    ]);
    const statusOfThere = async (): Promise<unknown> =>
      (await mesh.node('here').status()).nodes.find(({ name }) => name === 'there')?.status;
    await expect.poll(statusOfThere).toBe('overloaded');
    execFileSync('nsenter', [`--target=${pid}`, '--mount', 'rm', `${home}/jobs/large`]);
  });

  it('`status` names a node whose disk is nearly full, and `prune`', async () => {
    expect(await mesh.node('here').json(['status'])).toMatchObject({
      notices: expect.arrayContaining([
        expect.stringMatching(/^the disk of there has only .* free.*`meshwork prune --yes`/),
      ]),
    });
  });

  const failedForLackOfRoom = sharedRun(async () => {
    const cwd = mesh.folder('checked');
    const checkThatWrites = (bytes: number): string =>
      `const fs = require('node:fs');
      try { fs.writeFileSync('scratch', Buffer.alloc(${bytes})); } finally { fs.rmSync('scratch'); }`;
    const runCheck = async (bytes: number): Promise<unknown> => {
      const Makefile = 'check:\n\t@node check.cjs\n';
      writeTree(cwd, { '.meshworkignore': '', Makefile, 'check.cjs': checkThatWrites(bytes) });
      const ran = await mesh.node('here').run(['run', '--json', '--', 'make check'], { cwd });
      return JSON.parse(ran.stdout.toString());
    };
    await runCheck(1);
    return { large: await runCheck(4 * BIG_BYTES), next: await runCheck(1) };
  });

  it('a trusted check that fails on a nearly full disk gets a second try', async () => {
    expect((await failedForLackOfRoom()).large).toMatchObject({
      return_code: 0,
      attempts: 2,
      notices: [expect.stringContaining('whose disk is nearly full')],
    });
  });

  it('a node is left out for a check that it has failed wrongly, while its disk is nearly full', async () => {
    expect((await failedForLackOfRoom()).next).toMatchObject({ executed_on: 'here', attempts: 1 });
  });

  // The first step makes the disk of `tight` larger for good.
  const step = stepsInOrder();

  const withBigFile = step(async () => {
    const full = await there(`head -c ${BIG_BYTES} /dev/urandom > big.bin; echo done`, tight);
    const filesWhileFull = here('ls -A');

    here(`mount -o remount,size=50m ${tight}`);
    const next = await there('cat big.bin | wc -c', tight);
    return { full, filesWhileFull, next, bytesHere: here('wc -c < big.bin') };
  });

  it('a node whose disk is full says with exit code 125 that changes did not arrive', async () => {
    const { full, filesWhileFull } = await withBigFile();
    expect(full.code).toBe(125);
    expect(full.stdout.toString()).toBe('done\n');
    expect(full.stderr.toString()).toMatch(
      /tight has .* free: make room there.*meshwork apply .*\[incomplete\]/,
    );
    expect(full.stderr.toString()).toContain('the command ended with exit 0, but ');
    expect(filesWhileFull).toBe('.meshworkignore\n');
  });

  it('a node whose disk was full brings the missing changes with the next command', async () => {
    const { next, bytesHere } = await withBigFile();
    expect(next.code).toBe(0);
    expect(next.stdout.toString()).toBe(`${BIG_BYTES}\n`);
    expect(bytesHere).toBe(`${BIG_BYTES}\n`);
  });

  const withCommit = step(async () => {
    const commit = 'git add -A; git -c user.name=n -c user.email=e commit -qm';
    const fill = 'cat /dev/zero > fill 2>&- || true';
    here(
      `rm -f big.bin; echo fill > .meshworkignore; echo fill > .gitignore; seq 9000 > f; git init -q; ${commit} first`,
    );
    await there('true', tight);

    here(fill);
    const { stderr } = await there(`sed -i 1d f; ${commit} second`, tight);
    const job = /meshwork apply (\w+)/.exec(stderr.toString())?.[1] ?? '';
    const appliedWhileFull = await mesh.node('here').run(['apply', job]);

    here('rm fill');
    await mesh.node('here').must(['apply', job]);
    const statusAndLog = here('git status --short; git log --format=%s');

    here(fill);
    const undone = await mesh.node('here').run(['undo', job, join(tight, 'f')]);
    return { appliedWhileFull, statusAndLog, undone, firstLine: here('rm fill; head -1 f') };
  });

  it('a node whose disk is full brings a commit with its files as soon as there is room', async () => {
    const { appliedWhileFull, statusAndLog } = await withCommit();
    expect(appliedWhileFull.code).toBe(125);
    expect(statusAndLog).toBe('second\nfirst\n');
  });

  it('`undo` names the disk that it finds full', async () => {
    const { undone } = await withCommit();
    expect(undone.stderr.toString()).toMatch(/the project's folder: its disk is full/);
  });

  it('`undo` leaves a file as it is where the disk is full', async () => {
    // The command has deleted the line 1, which `undo` would have brought back.
    expect((await withCommit()).firstLine).toBe('2\n');
  });

  const withLargeProject = step(() => {
    const large = mesh.folder('large');
    writeFileSync(join(large, '.meshworkignore'), '');
    writeFileSync(join(large, 'big.bin'), Buffer.alloc(4 * BIG_BYTES, 1));
    return there('echo ran', large);
  });

  it('a node whose disk is full refuses a project that does not fit, and says why', async () => {
    const refused = await withLargeProject();
    expect(refused.code).toBe(125);
    expect(refused.stdout.toString()).toBe('');
    expect(refused.stderr.toString()).toMatch(/disk/);
  });
});

describe('a submitter whose MESHWORK_HOME is on a full disk', () => {
  let mesh: TestMesh;
  beforeAll(async () => {
    mesh = await TestMesh.start(['there']);
  });
  afterAll(async () => mesh.stop());

  it.each(
    someOf(
      [
        ['a changed project', 'echo new > file', 'run --on there -- true', 125],
        ['an unchanged project', 'true', 'run --on there -- true', 125],
        ['a new project', 'mkdir new; cd new; touch .meshwork.toml', 'run --on there -- true', 125],
        ['a decision about a secret', 'touch .env', 'secrets send .env', 125],
      ],
      1,
    ),
  )(
    'a submitter whose MESHWORK_HOME is on a full disk is told the folder and what to do, with %s',
    async (what, change, words, code) => {
      const [home = '', project = ''] = ['home', 'project'].map((name) =>
        mesh.folder(name + what.replaceAll(' ', '').slice(0, 4)),
      );
      writeFileSync(join(project, '.meshworkignore'), '');
      // The control socket lies on that disk, so the daemon and its clients share one mount
      // namespace.
      const script = `set -e; ${small(home, '4m,mode=700')}
      mw() { '${process.execPath}' '${CLI}' --home ${home} "$@"; }
      mw up --name here$$ --listen 127.0.0.1:0 --no-mdns >&2
      trap 'rm -f ${home}/large; mw down >&2' EXIT
      mw join >&2
      until mw run --on there -- true; do sleep 0.1; done
      cat /dev/zero > ${home}/large || true; ${change}
      mw ${words} 2>&1`;
      const shell = ['--mount', '--propagation', 'private', 'sh', '-c', script];
      const ran = await startProgram('unshare', shell, {
        cwd: project,
        input: await mesh.node('there').token(),
      }).done;
      expect(ran.code, ran.stderr.toString()).toEqual(code);
      expect(ran.stdout.toString(), ran.stderr.toString()).toMatch(
        new RegExp(`${home}\\S*: its disk is full: make room there`),
      );
    },
  );
});
