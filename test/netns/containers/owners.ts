/** Files that a container or `sudo` leaves in a tree, and that belong to other users. */
import { chmodSync, existsSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterEach, expect, it } from 'vitest';
import { ACCOUNT, IMAGE } from '../../fixtures/container-builder.ts';
import type { ContainerRig, Said } from '../../fixtures/container-rig.ts';
import { ranOn } from '../../fixtures/unlike-machines.ts';

const ENGINES = ['docker', 'podman'];
const FILES = { '.gitignore': 'build/\n__pycache__/\npgdata/\n', 'lib/a.py': 'one\n' };
const BUILD = 'mkdir -p build/sub && echo 1 > build/a && echo 2 > build/sub/b';
const DOCKER_SOCKET = '/var/run/docker.sock';
/** The database refuses a folder that is not its own, as PostgreSQL does. */
const COMPOSE = `services:
  db:
    image: ${IMAGE}
    user: db
    network_mode: none
    stop_signal: SIGKILL
    volumes: ['./pgdata:/data']
    command: sh -c 'test -O /data && echo started >> /data/log && sleep 600'
`;

const PACKAGE = '{ "name": "app", "version": "1.0.0", "dependencies": { "dep": "file:dep" } }';
const NPM_PROJECT = {
  '.gitignore': 'node_modules/\ntarget/\n',
  'package.json': PACKAGE,
  'package-lock.json': `{ "lockfileVersion": 3, "packages": { "": ${PACKAGE},
    "dep": { "version": "1.0.0" }, "node_modules/dep": { "resolved": "dep", "link": true } } }`,
  'dep/package.json': '{ "name": "dep", "version": "1.0.0" }',
};
const INSTALL_HERE = 'mkdir -p node_modules && ln -s ../dep node_modules/dep';

const inContainer = (engine: string, line: string, options = ''): string =>
  `${engine} run --rm --network none ${options} -v "$PWD":/src -w /src ${IMAGE} sh -c '${line}'`;
const uidOf = (...path: string[]): number => statSync(join(...path)).uid;

export function declareOwners(rig: ContainerRig): void {
  afterEach(() => rig.removeContainers());

  /** Runs a line on the builder. It must succeed. */
  async function run(project: string, line: string): Promise<Said> {
    const said = await rig.meshwork(project, 'run', '--on', 'builder', '--', 'sh', '-c', line);
    expect(said).toMatchObject({ code: 0 });
    return said;
  }

  /** Rootless podman is then the only engine, and it can do nothing about root's files. */
  async function withoutDocker<T>(act: () => Promise<T>): Promise<T> {
    await rig.asRoot(`chmod g-rw ${DOCKER_SOCKET}`);
    try {
      return await act();
    } finally {
      await rig.asRoot(`chmod g+rw ${DOCKER_SOCKET}`);
    }
  }

  const onlyWith = <T>(engine: string, act: () => Promise<T>): Promise<T> =>
    engine === 'podman' ? withoutDocker(act) : act();

  /** A project in whose folder `uploads` any user may write. */
  function projectWithUploads(): string {
    const project = rig.project({ ...FILES, 'uploads/.keep': '' });
    chmodSync(join(project, 'uploads'), 0o777);
    return project;
  }

  async function workspaceOf(project: string): Promise<string> {
    const { workspaces } = await rig.builder.call('workspaces', {});
    return workspaces.find(({ root }) => root === project)?.name ?? '';
  }

  it.each(ENGINES)('a file that root makes in `%s run` comes home', async (engine) => {
    const project = rig.project({ 'source.txt': 'hello\n' });
    const line = `${engine} run --rm -v "$PWD":/src ${IMAGE} cp /src/source.txt /src/made.txt`;

    ranOn('builder', await rig.bash(project, line));

    expect(readFileSync(join(project, 'made.txt'), 'utf8')).toBe('hello\n');
  });

  it('an edit, `git clean` and another branch reach the folders that root has made', async () => {
    const project = rig.project(FILES);
    await run(
      project,
      inContainer('docker', `${BUILD}; mkdir -p lib/__pycache__/deep gen; echo 1 > gen/g`),
    );

    writeFileSync(join(project, 'build/a'), 'edited\n');
    expect(await run(project, 'cat build/a')).toMatchObject({ stdout: 'edited\n', stderr: '' });

    const commit = 'git -c user.name=a -c user.email=a@b commit -qm';
    const otherBranch = `git add gen && ${commit} gen && git checkout -qb other && git rm -qr gen lib && ${commit} less`;
    await rig.atDesk(`${otherBranch} && git clean -qxdf`, project);
    expect(await run(project, 'ls')).toMatchObject({ stdout: '', stderr: '' });
  });

  it('a file and a folder that root has closed come home', async () => {
    const project = rig.project(FILES);

    const said = await run(project, inContainer('docker', `umask 077; echo k > key; ${BUILD}`));

    expect(said.stderr).toBe('');
    expect(readFileSync(join(project, 'key'), 'utf8')).toBe('k\n');
    expect(readFileSync(join(project, 'build/sub/b'), 'utf8')).toBe('2\n');
  });

  it('the folders that docker has made for volumes take an install and a build, and the volumes stay', async () => {
    const project = rig.project(NPM_PROJECT);
    const volumes = '-d --name app -v /src/node_modules -v /src/target/cache';
    await run(project, inContainer('docker', 'sleep 600', volumes));
    await rig.onBuilder('docker exec app touch node_modules/own target/cache/own');
    await rig.atDesk(INSTALL_HERE, project);

    await run(project, 'test -L node_modules/dep && touch target/app');

    await rig.onBuilder('docker exec app ls node_modules/own target/cache/own');
  });

  it('an install replaces the packages that root has installed', async () => {
    const project = rig.project(NPM_PROJECT);
    await run(project, 'true');
    await rig.asRoot('mkdir -p node_modules/old; touch node_modules/old/a', rig.treeOf(project));
    await rig.atDesk(INSTALL_HERE, project);

    await run(project, 'test -L node_modules/dep');
  });

  it('nothing outside of the tree is handed back, through a link or by a second name', async () => {
    const project = rig.project(FILES);
    await run(project, 'true');
    const tree = rig.treeOf(project);
    const outside = join(rig.parts.linux.env.HOME, 'of-root');
    await rig.asRoot(
      `umask 077; mkdir ${outside} build; echo s > ${outside}/file
      ln ${outside}/file build/second; ln -s ${outside} build/link`,
      tree,
    );

    await run(project, 'true');

    expect(uidOf(tree, 'build')).toBe(ACCOUNT.id);
    expect([uidOf(outside), uidOf(outside, 'file')]).toEqual([0, 0]);
  });

  it.each(ENGINES)(
    'any user of %s reads a tree, even one with the closed root of 1.3.0',
    async (engine) => {
      const project = rig.project(FILES);
      await run(project, 'true');
      const tree = rig.treeOf(project);
      chmodSync(tree, 0o700);

      const said = await run(project, inContainer(engine, 'cat lib/a.py', '--user node'));

      expect(said.stdout).toBe('one\n');
      expect(statSync(dirname(tree)).mode & 0o777).toBe(0o700);
    },
  );

  it.each(ENGINES)('a user of %s still owns its files after an edit here', (engine) =>
    onlyWith(engine, async () => {
      const project = projectWithUploads();
      const asNode = (line: string): string => inContainer(engine, line, '--user node');
      await run(
        project,
        asNode('mkdir uploads/new; echo 1 > uploads/new/a; echo 1 > uploads/new/b'),
      );

      writeFileSync(join(project, 'uploads/new/a'), 'edited\n');
      rmSync(join(project, 'uploads/new/b'));
      const said = await run(
        project,
        asNode('cd uploads/new && echo 2 >> a && touch c && cat a && ls'),
      );

      expect(said.stdout).toBe('edited\n2\na\nc\n');
    }),
  );

  it('an edit reaches a running service that has taken the sources over', async () => {
    const project = rig.project(FILES);
    await run(project, inContainer('docker', 'chown -R node lib'));
    await run(project, inContainer('docker', 'sleep 600', '-d --name app --user node'));

    writeFileSync(join(project, 'lib/a.py'), 'edited\n');
    const said = await run(project, "docker exec app sh -c 'test -w lib && cat lib/a.py'");

    expect(said.stdout).toBe('edited\n');
  });

  it('an edit of an ignored file of a running service waits until that has stopped', async () => {
    const project = projectWithUploads();
    writeFileSync(join(project, '.gitignore'), 'uploads/a\n');
    await run(project, inContainer('docker', 'echo 1 > uploads/a', '--user node'));
    await rig.onBuilder(
      inContainer('docker', 'sleep 600', '-d --name app --user node'),
      rig.treeOf(project),
    );

    writeFileSync(join(project, 'uploads/a'), 'edited\n');
    const meanwhile = await run(project, 'docker exec app test -w uploads/a');
    await run(project, 'docker rm -f app');

    expect(meanwhile.stderr).toContain('the user of a running container owns it');
    expect((await run(project, 'cat uploads/a')).stdout).toBe('edited\n');
  });

  it("a database's folder is named once, and is its own after `down` and `up`", async () => {
    const project = rig.project({ ...FILES, 'compose.yaml': COMPOSE });
    const waitForStarts = (count: number): Promise<void> =>
      expect
        .poll(() => rig.asRoot('cat pgdata/log || true', rig.treeOf(project)))
        .toBe('started\n'.repeat(count));
    const said = [
      await run(project, inContainer('docker', 'mkdir -m 700 pgdata; chown db pgdata')),
    ];

    said.push(await run(project, 'docker compose up -d'));
    await waitForStarts(1);
    said.push(await run(project, 'docker compose down'));
    said.push(await run(project, 'docker compose up -d'));
    await waitForStarts(2);
    said.push(await run(project, 'docker compose down'));

    expect(said.filter(({ stderr }) => stderr.includes('pgdata'))).toEqual([said[0]]);
  });

  it('without an engine, what `sudo` has left refuses no command, and the remedy works', async () => {
    const project = rig.project(FILES);
    await withoutDocker(() =>
      rig.withSudo(async () => {
        const made = await run(project, `sudo sh -c '${BUILD}; umask 077; echo k > key'`);
        expect(made.stderr).toContain("key stays on builder, since it can't be read");

        rmSync(join(project, 'build'), { recursive: true });
        const { stderr } = await run(project, 'true');
        expect(stderr).not.toContain('key');

        const remedy = /another user owns it there: `meshwork .*?sh -c '(.*)'`/.exec(stderr)?.[1];
        await run(project, remedy ?? 'false');
        expect(await run(project, 'ls')).toMatchObject({ stdout: 'key\nlib\n', stderr: '' });
        expect(existsSync(join(project, 'build'))).toBe(false);
      }),
    );
  });

  it.each(ENGINES)('`workspaces rm` removes the folders of a user of %s', (engine) =>
    onlyWith(engine, async () => {
      const project = projectWithUploads();
      await run(project, inContainer(engine, `cd uploads; umask 077; ${BUILD}`, '--user node'));
      const projectFolder = dirname(dirname(rig.treeOf(project)));

      await rig.builder.must(['workspaces', 'rm', await workspaceOf(project), '--force']);

      expect(existsSync(projectFolder)).toBe(false);
    }),
  );

  it('what no engine can remove is named, and goes once one can', async () => {
    const project = rig.project(FILES);
    await run(project, inContainer('docker', BUILD));
    const projectFolder = dirname(dirname(rig.treeOf(project)));
    const names = [await workspaceOf(project)];

    const { notices } = await withoutDocker(() =>
      rig.builder.call('workspaces_rm', { names, force: true }),
    );
    expect(notices).toEqual([expect.stringContaining(`sudo rm -rf ${projectFolder}/trash`)]);

    await rig.builder.call('workspaces_rm', { names, force: true });
    expect(existsSync(projectFolder)).toBe(false);
  });
}
