// A node may have a checkout of its own at the project's path, and replace it at any time. Commands
// never get that one.
import { execFileSync } from 'node:child_process';
import { closeSync, existsSync, openSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { type Ran, TestMesh } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

/**
 * The node has an empty disk where this machine has its projects, and a home of its own on that
 * disk.
 */
function apart(root: string): string[] {
  const work = join(root, 'work');
  const script = `mkdir -p ${work} && mount -t tmpfs tmpfs ${work} && mkdir ${work}/bob && HOME=${work}/bob exec "$@"`;
  return ['unshare', '--mount', '--propagation', 'private', 'sh', '-c', script, 'sh'];
}
const AS_ORDINARY_USER = ['unshare', '--user', '--map-user=1000', '--map-group=1000'];
const FORBID_VIEWS = 'echo 0 > /proc/sys/user/max_mnt_namespaces; exec "$@"';
const WITHOUT_VIEWS = ['unshare', '--user', '--map-root-user', 'sh', '-c', FORBID_VIEWS, 'sh'];

let mesh: TestMesh;
let projectCount = 0;
let gateCount = 0;

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'builder', 'ordinary', 'mac'], {
    launcherOf: (root) => ({
      desk: ['env', `HOME=${root}/work/ann`],
      builder: apart(root),
      ordinary: [...apart(root), ...AS_ORDINARY_USER],
      mac: [...apart(root), ...WITHOUT_VIEWS],
    }),
  });
});
afterAll(() => mesh.stop());

function newProject(settings = ''): string {
  const project = mesh.folder(`ann/app-${++projectCount}`);
  writeTree(project, { '.meshwork.toml': settings, file: 'project\n' });
  return project;
}

/** Runs a line as the owner of the node, outside of any view. */
function asOwner(node: string, line: string): string {
  const disksOfNode = `--mount=/proc/${mesh.node(node).pid}/ns/mnt`;
  return execFileSync('nsenter', [disksOfNode, 'sh', '-c', line], { encoding: 'utf8' });
}
const cloneAnew = (path: string): string =>
  `rm -rf ${path} && mkdir -p ${path} && echo own > ${path}/file`;
const runOn = (node: string, project: string, line: string): Promise<Ran> =>
  mesh
    .node('desk')
    .run(['run', '--on', node, '--', line], { cwd: project, env: { HOME: dirname(project) } });

/** A place at which a shell line stops until the test lets it pass. */
function newGate(): {
  readonly line: string;
  readonly reached: () => Promise<unknown>;
  readonly open: () => void;
} {
  const path = join(mesh.root, `gate-${++gateCount}`);
  return {
    line: `touch ${path}.reached; until [ -e ${path} ]; do sleep 0.05; done`,
    reached: () => until('the line has reached its gate', () => existsSync(`${path}.reached`)),
    open: () => writeFileSync(path, ''),
  };
}

it.each([
  ['builder', 'cloned anew', cloneAnew],
  ['ordinary', 'cloned anew', cloneAnew],
  [
    'builder',
    'renamed and cloned anew',
    (path: string) => `mv ${path} ${path}.old && ${cloneAnew(path)}`,
  ],
])(
  "a job on %s leaves the node's own checkout alone after that was %s",
  async (node, _, replace) => {
    const project = newProject();
    asOwner(node, cloneAnew(project));
    expect((await runOn(node, project, 'cat file')).stdout.toString()).toBe('project\n');
    asOwner(node, replace(project));
    const ran = await runOn(node, project, `cat file ${project}/file && rm file`);
    expect(ran.code).toBe(0);
    expect(ran.stdout.toString()).toBe('project\nproject\n');
    expect(asOwner(node, `cat ${project}/file`)).toBe('own\n');
  },
);

it("a job gets a new view once the folder at the project's path is gone", async () => {
  const project = newProject();
  await runOn('builder', project, 'true');
  asOwner('builder', `rm -r ${project}`);
  expect((await runOn('builder', project, 'cat "$PWD/file"')).stdout.toString()).toBe('project\n');
});

it("a job finds the project below ~ after the node's own checkout there was cloned anew", async () => {
  const project = newProject();
  // Spelled so that the node can't put the project's own path in its place.
  const read = `cd && cat app-${projectCount}/file`;
  for (const _ of ['first clone', 'second clone']) {
    asOwner('builder', cloneAnew(join(mesh.root, 'work/bob', `app-${projectCount}`)));
    expect((await runOn('builder', project, read)).stdout.toString()).toBe('project\n');
  }
});

it.each(['builder', 'ordinary'])(
  'a job that runs on %s while its checkout is cloned gets the tree back',
  async (node) => {
    const project = newProject();
    const gate = newGate();
    asOwner(node, cloneAnew(project));
    const untilMended = `for n in $(seq 400); do grep -q project ${project}/file && break; sleep 0.05; done`;
    const running = runOn(
      node,
      project,
      `${gate.line}; cat file; ${untilMended}; cat ${project}/file`,
    );
    await gate.reached();
    asOwner(node, cloneAnew(project));
    gate.open();
    expect((await running).stdout.toString()).toBe('project\nproject\n');
  },
);

it.each([
  [
    'builder',
    (path: string) =>
      `rm -r ${path} && mkdir ${path}.own && echo own > ${path}.own/file && ln -s ${path}.own ${path}`,
  ],
  ['mac', cloneAnew],
])(
  'a command on %s is refused if its path is taken while its dependencies are installed',
  async (node, replace) => {
    const gate = newGate();
    const project = newProject(`[prepare]\nrun = "${gate.line}"\n`);
    writeTree(project, { 'build.sh': `rm ${project}/file\n` });
    const running = runOn(node, project, 'sh build.sh');
    await gate.reached();
    asOwner(node, replace(project));
    gate.open();
    const { code, stderr } = await running;
    expect(code, stderr.toString()).toBe(125);
    expect(stderr.toString()).toMatch(/no longer leads to .* Nothing was run/);
    expect(asOwner(node, `cat ${project}/file`)).toBe('own\n');
  },
);

it("a node without views leaves a link that its owner has put at the project's path", async () => {
  const project = newProject();
  await runOn('mac', project, 'true');
  asOwner(
    'mac',
    `rm ${project} && ${cloneAnew(`${project}.own`)} && ln -s ${project}.own ${project}`,
  );
  expect((await runOn('mac', project, `cat ${project}/file`)).stdout.toString()).toBe('project\n');
  // A node tidies up when it goes down. This descriptor keeps its disk in sight.
  const namespace = openSync(`/proc/${mesh.node('mac').pid}/ns/mnt`, 'r');
  onTestFinished(() => closeSync(namespace));
  await mesh.node('mac').down();
  const read = [`--mount=/proc/${process.pid}/fd/${namespace}`, 'cat', `${project}/file`];
  expect(execFileSync('nsenter', read, { encoding: 'utf8' })).toBe('own\n');
});
