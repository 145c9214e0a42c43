import { execFileSync } from 'node:child_process';
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { lacks } from '../fixtures/needs.ts';
import { CLI, startProgram, TestMesh, type Ran } from '../fixtures/nodes.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

/**
 * The peer sees neither this machine's projects nor its home: an empty file system lies over them
 * in its own namespace.
 */
const hidden = (folder: string): readonly string[] => [
  'unshare',
  '--mount',
  '--propagation',
  'private',
  'sh',
  '-c',
  `mkdir -p ${folder} && mount -t tmpfs tmpfs ${folder} && exec "$@"`,
  'sh',
];

/**
 * Nothing that this starts can make a mount namespace: the kernel counts them for each user
 * namespace.
 */
const WITHOUT_VIEWS = [
  'unshare',
  '--user',
  '--map-root-user',
  'sh',
  '-c',
  'echo 0 > /proc/sys/user/max_mnt_namespaces; exec "$@"',
  'sh',
];

/** A daemon reads its facts once a second, so a command that follows at once may find it idle. */
async function overloadHere(mesh: TestMesh): Promise<void> {
  const here = mesh.node('here');
  here.setFacts({ cpu_percent: 99 });
  await here.sees('its own load', ({ nodes }) =>
    nodes.some(({ name, status }) => name === 'here' && status === 'overloaded'),
  );
}

describe('a command on another node', () => {
  let mesh: TestMesh;
  let project: string;

  beforeAll(async () => {
    mesh = await TestMesh.start(['here', 'there', 'third'], {
      launcherOf: (root) => ({
        there: hidden(join(root, 'work')),
        third: hidden(join(root, 'work')),
      }),
    });
    project = mesh.folder('project/sub').replace(/\/sub$/, '');
    writeFileSync(join(project, '.meshworkignore'), '');
    writeFileSync(join(project, 'in.txt'), 'hello\n');
    writeFileSync(join(project, 'sub', 'Makefile'), 'all:\n\t@echo made in $(CURDIR)\n');
  });
  afterAll(async () => mesh.stop());

  const there = (words: readonly string[], cwd = project): Promise<Ran> =>
    mesh.node('here').run(['run', '--on', 'there', '--', ...words], { cwd });

  it.each([
    ['cd "$PROJECT" && pwd', 'PROJECT\n'],
    ['cat "$PROJECT/in.txt"', 'hello\n'],
    ['cat "$PWD/in.txt"; pwd; /bin/pwd', 'hello\nPROJECT\nPROJECT\n'],
    ['make -s -C "$PROJECT/sub"', 'made in PROJECT/sub\n'],
  ])('a command on another node sees the project at its own path: %s', async (line, stdout) => {
    const ran = await there([line.replaceAll('$PROJECT', project)]);
    expect(ran.code).toBe(0);
    expect(ran.stdout.toString()).toEqual(stdout.replaceAll('PROJECT', project));
  });

  it('a command on another node ends with its own exit code', async () => {
    expect((await there(['sh', '-c', 'exit 3'])).code).toBe(3);
  });

  it('a command on another node that SIGTERM kills ends with 143', async () => {
    expect((await there(['kill -TERM $$'])).code).toBe(143);
  });

  it('a command on another node whose program is missing ends as in a shell', async () => {
    const missing = await there(['nosuch', 'word']);
    expect(missing.code, missing.stderr.toString()).toBe(127);
    expect(missing.stderr.toString()).toContain('nosuch: command not found');
  });

  it.each(['', '--on third'])(
    'a command on another node may call meshwork, whose directories are those that the command sees: run %s',
    async (on) => {
      const inner = await there([
        `node '${CLI}' run ${on} --cwd sub -- 'pwd; cat ../in.txt; echo nested > out.txt'`,
      ]);
      expect(inner.code, inner.stderr.toString()).toBe(0);
      expect(inner.stdout.toString()).toBe(`${project}/sub\nhello\n`);
      expect(readFileSync(join(project, 'sub/out.txt'), 'utf8')).toBe('nested\n');
    },
  );

  const madeWithFolderBeside = sharedRun(async () => {
    const dep = mesh.folder('dep');
    writeFileSync(
      join(dep, 'part.mk'),
      'all:\n\t@cat ../dep/name.txt; echo made > ../dep/made.txt; ls ..\n',
    );
    writeFileSync(join(dep, 'name.txt'), 'dep\n');
    writeFileSync(join(project, 'Makefile'), 'include ../dep/part.mk\n');
    const ran = await mesh
      .node('here')
      .run(['run', '--on', 'there', '--sync', '../dep', '--', 'make -s'], { cwd: project });
    return { dep, ran };
  });

  it('a command on another node finds a folder beside the project that --sync adds, and nothing else there', async () => {
    const { dep, ran } = await madeWithFolderBeside();
    expect(ran.code).toBe(0);
    expect(ran.stdout.toString()).toBe('dep\ndep\nproject\n');
    expect(readFileSync(join(dep, 'made.txt'), 'utf8')).toBe('made\n');
  });

  it('`explain` calls a folder beside the project outside of it, unless --sync adds it', async () => {
    await madeWithFolderBeside();
    const explained = async (...options: string[]): Promise<string> =>
      (
        await mesh.node('here').run(['explain', ...options, '--', 'make'], { cwd: project })
      ).stdout.toString();
    expect(await explained()).toContain('it writes ../dep/made.txt, outside the project');
    expect(await explained('--sync', '../dep')).not.toContain('outside the project');
  });

  it('a command that is typed behind a link has the same logical and real directory on another node as here', async () => {
    const link = join(mesh.folder('links'), 'way');
    symlinkSync(join(project, 'sub'), link);
    const line = `pwd; pwd -P; node -p "process.cwd()"; cat ${link}/../in.txt; cd ..; pwd`;
    const env = { PWD: link };
    const local = await startProgram('bash', ['-c', line], { cwd: link, env }).done;
    const ran = await mesh
      .node('here')
      .run(['run', '--on', 'there', '--', line], { cwd: link, env });
    expect(ran.code).toBe(0);
    expect(ran.stdout.toString()).toEqual(local.stdout.toString());
    expect(ran.stdout.toString()).toContain(`${link}\n${project}/sub\n${project}/sub\nhello\n`);
  });

  it.skipIf(lacks('python3-coverage'))(
    '`coverage run` leaves without a notice for a node that shows the project at its own path',
    async () => {
      const cwd = mesh.folder('measured');
      writeTree(cwd, { '.meshworkignore': '', 'app.py': 'print(1)\n' });
      await overloadHere(mesh);
      const ran = await mesh
        .node('here')
        .run(['run', '--json', '--', 'python3-coverage run app.py'], { cwd });
      mesh.node('here').setFacts({});
      expect(JSON.parse(ran.stdout.toString())).toMatchObject({
        executed_on: expect.not.stringMatching(/^here$/),
        notices: [],
      });
    },
  );

  it('a command on another node brings back what it writes at an absolute path of the project', async () => {
    expect((await there([`echo made > ${project}/out.txt`])).code).toBe(0);
    expect(readFileSync(join(project, 'out.txt'), 'utf8')).toBe('made\n');
  });
});

describe('a command on a node that can make no namespaces', () => {
  let mesh: TestMesh;
  let project: string;

  beforeAll(async () => {
    mesh = await TestMesh.start(['here', 'apart', 'beside'], {
      launcherOf: (root) => ({
        apart: [...hidden(join(root, 'work')), ...WITHOUT_VIEWS],
        beside: WITHOUT_VIEWS,
      }),
    });
    project = mesh.folder('project/sub').replace(/\/sub$/, '');
    writeFileSync(join(project, '.meshworkignore'), '');
    writeFileSync(join(project, 'in.txt'), 'hello\n');
    writeFileSync(join(project, 'sub', 'Makefile'), 'all:\n\t@cat $(TOP)/in.txt\n');
  });
  afterAll(async () => mesh.stop());

  const run = (words: readonly string[], cwd = project): Promise<Ran> =>
    mesh.node('here').run(words, { cwd });

  it('`status` says that a node can make no namespaces', async () => {
    const { nodes } = JSON.parse((await run(['status', '--json'])).stdout.toString()) as {
      nodes: { name: string; other_paths?: true }[];
    };
    const others = nodes
      .filter(({ other_paths: isOtherDirectory }) => isOtherDirectory === true)
      .map(({ name }) => name);
    expect(others.toSorted()).toEqual(['apart', 'beside']);
  });

  describe.each([
    ['apart', 'nothing lies at the path of the project: a link'],
    ['beside', 'something else lies there: its words are translated'],
  ])('%s, where %s', (node) => {
    const lines = [
      'cat $PROJECT/in.txt',
      'cat "$PWD/in.txt"',
      'cd $PROJECT/sub && cat ../in.txt',
      'make -s -C "$PROJECT/sub" TOP=$PROJECT',
      'make -s -C sub TOP="$PWD"',
    ];
    it.each(lines)('a command works on a node without namespaces: %s', async (line) => {
      const ran = await run(['run', '--on', node, '--', line.replaceAll('$PROJECT', project)]);
      expect(ran.code, ran.stderr.toString()).toBe(0);
      expect(ran.stdout.toString()).toBe('hello\n');
    });

    it('a command on a node without namespaces has a folder beside the project that --sync adds', async () => {
      writeFileSync(join(mesh.folder('dep'), 'name.txt'), 'dep\n');
      const line = `cat ../dep/name.txt ${join(project, '../dep/name.txt')} in.txt`;
      const ran = await run(['run', '--on', node, '--sync', '../dep', '--', line]);
      expect(ran.code).toBe(0);
      expect(ran.stdout.toString()).toBe('dep\ndep\nhello\n');
    });

    it('a command on a node without namespaces brings back what the command writes at an absolute path of the project', async () => {
      expect(
        (await run(['run', '--on', node, '--', `echo ${node} > ${project}/out.txt`])).code,
      ).toBe(0);
      expect(readFileSync(join(project, 'out.txt'), 'utf8')).toBe(`${node}\n`);
    });
  });

  describe.skipIf(lacks('python3-coverage'))('a project that coverage.py measures', () => {
    const LINE = 'python3-coverage run app.py';
    const NOTICE = [expect.stringContaining('`relative_files = true`')];

    async function measure(
      name: string,
      settings: string,
      flags: readonly string[] = [],
      line = LINE,
    ) {
      const cwd = mesh.folder(name);
      writeTree(cwd, {
        '.meshworkignore': '',
        'app.py': 'print(1)\n',
        '.coveragerc': settings,
        'test.sh': `${LINE}\npython3-coverage report\n`,
      });
      await overloadHere(mesh);
      const ran = await run(['run', '--json', ...flags, '--', line], cwd);
      return { cwd, result: JSON.parse(ran.stdout.toString()) as Record<string, unknown> };
    }

    it('`coverage run` keeps away from nodes without namespaces, and names the setting that lets it go', async () => {
      const { result } = await measure('absolute', '');
      expect(result).toMatchObject({ executed_on: 'here', notices: NOTICE });
    });

    it('`coverage run` with its report leaves in a script for a node without namespaces', async () => {
      const { result } = await measure('reported', '', [], 'sh test.sh');
      expect(result).toMatchObject({
        executed_on: expect.not.stringMatching('here'),
        stdout: expect.stringMatching(/^app\.py .*100%/m),
        notices: NOTICE,
      });
    });

    it('`coverage run` on a named node without namespaces names the setting that its data needs', async () => {
      const { result } = await measure('named', '', ['--on', 'apart']);
      expect(result).toMatchObject({ executed_on: 'apart', notices: NOTICE });
    });

    it('`coverage report` reads here what a node without namespaces has measured with relative_files', async () => {
      const { cwd, result } = await measure('relative', '[run]\nrelative_files = True\n');
      expect(result).toMatchObject({ executed_on: expect.not.stringMatching('here'), notices: [] });
      expect(String(execFileSync('python3-coverage', ['report'], { cwd }))).toMatch(
        /^app\.py .*100%/m,
      );
    });
  });

  const writeBuildTree = (): void =>
    writeTree(project, { 'build/CMakeCache.txt': `CMAKE_HOME_DIRECTORY:INTERNAL=${project}\n` });

  it('a command on a node without namespaces is refused with a build tree that would work on what lies at the path of the project', async () => {
    writeBuildTree();
    const line = 'grep -o "/.*" build/CMakeCache.txt | xargs ls';
    const apart = await run(['run', '--on', 'apart', '--', line]);
    expect(apart.code, apart.stderr.toString()).toBe(0);
    expect(apart.stdout.toString(), apart.stderr.toString()).toContain('in.txt');
    const beside = await run(['run', '--on', 'beside', '--', line]);
    expect(beside.code).toBe(125);
    expect(beside.stdout.toString()).toBe('');
    expect(beside.stderr.toString()).toContain(`build/CMakeCache.txt works at ${project} only`);
  });

  it('a command on a node without namespaces stays here under automatic routing where it needs the project at its own path', async () => {
    writeBuildTree();
    mesh.node('here').setFacts({ cpu_percent: 99 });
    const explained = async (line: string): Promise<string> =>
      (await run(['explain', '--', line])).stdout.toString();
    expect(await explained(`make -C ${project}/sub`)).toContain(
      `has the project at another path, and the command names ${project}`,
    );
    expect(await explained('cmake --build build')).toContain(
      `has the project at another path, and build/CMakeCache.txt was made for ${project}`,
    );
  });
});
