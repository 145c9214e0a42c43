// Stores what a release leaves on the disk, for `test/mesh/old-home.test.ts`:
//
//   node scripts/store-homes.mjs PATH/dist/cli.js test/fixtures/stored-homes/VERSION.json
//
// Two nodes of that release do a little of everything. They run in namespaces of their own, so this
// needs Linux. That keeps this machine's name and paths out of the result, and ends all processes.
import { execFileSync, spawnSync } from 'node:child_process';
import { isUtf8 } from 'node:buffer';
import { createPublicKey, webcrypto } from 'node:crypto';
import {
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { loadSources } from './load-sources.mjs';
import { runProgram } from './loopback-mesh.mjs';

const ROOT = '/mnt/stored';
const PROJECT = `${ROOT}/work/project`;
const SPARE = `${ROOT}/work/spare`;
const LOGGING = `${ROOT}/work/logging`;
const PORTS = { desk: 7001, tower: 7002 };
const NAMESPACES = ['--map-root-user', '--uts', '--net', '--pid', '--fork', '--mount-proc'];
const WAIT_MS_MAX = 60_000;
const POLL_MS = 100;
const SETTINGS = '[jobs]\nkeep_max = 77\n';
const FACTS = { cpu_percent: 1, memory_percent: 10, load_1m: 0.1, cores: 4, tools: { git: '2' } };
const ENV = {
  PATH: '/mnt/bin:/usr/bin:/bin',
  HOME: '/mnt/account',
  GIT_TEMPLATE_DIR: '',
  MESHWORK_SHARE_ON_BATTERY: 'true',
  MESHWORK_FACTS_FILE: '/mnt/facts.json',
};
const LEFT_OUT = [
  /\/(key\.pem|runner\.key)$/,
  // These describe this machine and its processes.
  /\/((daemon|runner)\.(log|lock.*)|runner-groups|core-speed\.json|jobs\/load)$/,
  // These are large, and programs write them anew.
  /\/(docker\/docker|hooks\/.*\.sample)$/,
];

const [cli, target] = process.argv.slice(2);

const meshwork = (node, args, cwd = PROJECT) =>
  runProgram(process.execPath, [resolve(cli), '--home', join(ROOT, node), ...args], {
    cwd,
    env: ENV,
  });

async function must(node, args, cwd) {
  const { code, stdout, stderr } = await meshwork(node, args, cwd);
  if (code !== 0) throw new Error(`${node}: ${args.join(' ')} ended with ${code}: ${stderr}`);
  return stdout;
}

const json = async (node, args, cwd) => JSON.parse(await must(node, ['--json', ...args], cwd));

async function until(what, holds) {
  const endMs = performance.now() + WAIT_MS_MAX;
  while (!(await holds())) {
    if (performance.now() > endMs) throw new Error(`it did not happen that ${what}`);
    await delay(POLL_MS);
  }
}

function write(path, text) {
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  writeFileSync(path, text, { mode: 0o600 });
}

function prepareMachine() {
  const isolate = `hostname stored; ip link set lo up
    for folder in /mnt /sys/fs/cgroup; do mount -t tmpfs -o mode=755 none $folder; done`;
  execFileSync('sh', ['-ec', isolate]);
  write(ENV.MESHWORK_FACTS_FILE, JSON.stringify(FACTS));
  for (const folder of [ENV.HOME, '/mnt/bin', PROJECT, SPARE, LOGGING])
    mkdirSync(folder, { recursive: true });
  symlinkSync(process.execPath, '/mnt/bin/node');

  const makeProjects = `
    echo first | tee mine.txt other.txt undone.txt ${SPARE}/a.txt
    echo logs | tee .meshworkignore ${SPARE}/.meshworkignore ${LOGGING}/.meshworkignore
    echo COLOUR=blue | tee .env .env.local
    printf '.env\\n.env.local\\n' > .gitignore
    git init -q -b main; git add .; git -c user.name=n -c user.email=n@example.com commit -qm first`;
  execFileSync('sh', ['-ec', makeProjects], { cwd: PROJECT, env: ENV });
}

/** Gives a home the key that the test can derive again, with a certificate. */
async function writeIdentity(node) {
  const { keyOfStoredNode, nodeIdOf } = await loadSources(
    'test/fixtures/stored-keys.ts',
    'src/mesh/identity/signatures.ts',
  );
  await import('reflect-metadata');
  const { X509CertificateGenerator } = await import('@peculiar/x509');

  const key = keyOfStoredNode(node);
  const spki = createPublicKey(key).export({ type: 'spki', format: 'der' });
  const pkcs8 = key.export({ type: 'pkcs8', format: 'der' });
  const name = `CN=${nodeIdOf(spki)}`;
  const signingKey = await webcrypto.subtle.importKey('pkcs8', pkcs8, 'Ed25519', false, ['sign']);
  const validity = { notBefore: new Date('2020-01-01'), notAfter: new Date('2049-01-01') };
  const certificate = await X509CertificateGenerator.create(
    { subject: name, issuer: name, publicKey: spki, signingKey, ...validity },
    webcrypto,
  );
  write(join(ROOT, node, 'identity/key.pem'), key.export({ type: 'pkcs8', format: 'pem' }));
  write(join(ROOT, node, 'identity/cert.pem'), `${certificate.toString('pem')}\n`);
}

function up(node) {
  const onLoopback = ['--listen', `127.0.0.1:${PORTS[node]}`, '--no-mdns'];
  return must(node, ['up', '--name', node, '--slots', '4', ...onLoopback]);
}

async function startMesh() {
  for (const node of Object.keys(PORTS)) {
    await writeIdentity(node);
    write(join(ROOT, node, 'config.toml'), SETTINGS);
    // Without a journal, a release takes the key for a file of the user, and does not start.
    write(join(ROOT, node, 'jobs/origin.journal'), '');
    await up(node);
  }
  await must('tower', ['join', (await must('desk', ['invite'])).trim()]);
  await linked();
}

async function linked() {
  for (const node of Object.keys(PORTS)) {
    await until(`${node} is linked`, async () => {
      const { nodes } = await json(node, ['status']);
      return nodes.filter((one) => one.reachable && one.cpu_percent !== null).length === 2;
    });
  }
}

async function run(line, { from = 'desk', on = 'tower', cwd = PROJECT } = {}) {
  const { stdout } = await meshwork(from, ['run', '--json', '--on', on, '--', line], cwd);
  return JSON.parse(stdout).job_id;
}

/** Starts a job on `tower` that runs its first line, and its second once `finish` was called. */
async function begin(name, first, second) {
  const begun = `/mnt/${name}.begun`;
  const gate = `/mnt/${name}.gate`;
  const line = `${first}; touch ${begun}; until [ -e ${gate} ]; do sleep 0.05; done; ${second}`;
  const job = (await must('desk', ['run', '--background', '--on', 'tower', '--', line])).trim();
  await until(`${name} has begun`, () => existsSync(begun));
  return { job, finish: () => write(gate, '') };
}

/** @returns the ids of the jobs, by the names under which the test knows them */
async function runJobs() {
  await must('desk', ['secrets', 'send', '.env']);
  await must('desk', ['secrets', 'skip', '.env.local']);
  await run('true', { cwd: SPARE });
  await run('mkdir logs; echo only > logs/run.log', { cwd: LOGGING });
  const jobs = {
    ended: await run('echo out; echo err >&2', { on: 'desk' }),
    undone: await run('echo second > undone.txt'),
    ofTower: await run('echo "{}" > .mcp.json', { from: 'tower', on: 'desk', cwd: SPARE }),
  };

  const conflict = await begin('conflict', 'true', 'echo theirs > mine.txt');
  writeFileSync(join(PROJECT, 'mine.txt'), 'mine\n');
  conflict.finish();
  await meshwork('desk', ['wait', conflict.job]);

  const held = await run('echo "export A=1" > .envrc');

  const late = `echo begun; echo late > late.txt; rm other.txt; ln -s late.txt link; mkdir -p bin
    echo true > bin/tool; chmod +x bin/tool; seq 400 > numbers.txt`;
  const cancelled = await begin('cancelled', late, 'true');
  await must('desk', ['cancel', cancelled.job]);
  await meshwork('desk', ['wait', cancelled.job]);
  return { ...jobs, held, conflict: conflict.job, cancelled: cancelled.job };
}

/** What the release says of its homes. A later one must say the same. */
async function askRelease(jobs) {
  const { mesh_id, local_node, nodes } = await json('desk', ['status']);
  const explained = await json('desk', ['explain', '--', 'echo out; echo err >&2']);
  return {
    status: {
      mesh_id,
      local_node,
      nodes: nodes.map(({ id, name, roles }) => ({ id, name, roles })),
    },
    secrets: (await json('desk', ['secrets'])).files,
    jobs: (await json('desk', ['jobs', '--all'])).jobs,
    expected: explained.expected,
    output: await must('desk', ['logs', jobs.cancelled]),
  };
}

/** Ends both nodes, with a job whose origin was gone when it ended. */
async function stopMesh() {
  // A daemon writes some files only when it ends in good order.
  await must('desk', ['down']);
  await up('desk');
  await linked();

  const { job, finish } = await begin('uncollected', 'true', 'echo made > made.txt; echo over');
  process.kill((await json('desk', ['status'])).daemon_pid, 'SIGKILL');
  finish();
  await until('the last job has ended', async () => {
    const { jobs } = await json('tower', ['jobs', '--all']);
    return jobs.some((one) => one.job_id === job && one.state === 'finished');
  });
  await must('tower', ['down']);
  return job;
}

/** Each round appends all its facts to one file, of which only the last line counts. */
function textOf(path, bytes) {
  const text = bytes.toString();
  return path.endsWith('/facts') ? `${text.trimEnd().split('\n').at(-1)}\n` : text;
}

/** The folders that the stored files know by their inodes, which a copy does not keep. */
async function identitiesIn(entries) {
  const { identityOf } = await loadSources('src/sync/scan/disk-facts.ts');
  const folders = new Set(entries.map(({ path }) => dirname(path)));
  const all = [...folders].map((folder) => [folder, identityOf(lstatSync(join(ROOT, folder)))]);
  const isNamed = ([, identity]) => entries.some(({ text }) => text?.includes(`"${identity}"`));
  return Object.fromEntries(all.filter(isNamed));
}

/** One entry for each file, link and empty folder. */
function entriesIn(folder) {
  return readdirSync(join(ROOT, folder))
    .toSorted()
    .flatMap((name) => {
      const path = join(folder, name);
      const stats = lstatSync(join(ROOT, path));
      if (stats.isSocket() || LEFT_OUT.some((form) => form.test(path))) return [];
      if (stats.isSymbolicLink()) return [{ path, link: readlinkSync(join(ROOT, path)) }];
      if (stats.isDirectory()) {
        const entries = entriesIn(path);
        return entries.length === 0 ? [{ path }] : entries;
      }

      const bytes = readFileSync(join(ROOT, path));
      const isText = isUtf8(bytes) && !bytes.includes(0);
      const content = isText ? { text: textOf(path, bytes) } : { base64: bytes.toString('base64') };
      return [{ path, mode: (stats.mode & 0o777).toString(8), mtimeMs: stats.mtimeMs, ...content }];
    });
}

async function storeHomes() {
  prepareMachine();
  await startMesh();
  const jobs = await runJobs();
  const said = await askRelease(jobs);
  const uncollected = await stopMesh();

  const entries = entriesIn('');
  const identities = await identitiesIn(entries);
  const head = { root: ROOT, jobs: { ...jobs, uncollected }, said, identities };
  const fields = Object.entries(head).map(([name, value]) => `"${name}": ${JSON.stringify(value)}`);
  const lines = entries.map((entry) => JSON.stringify(entry));
  writeFileSync(target, `{\n${fields.join(',\n')},\n"entries": [\n${lines.join(',\n')}\n]}\n`);
}

if (target === undefined) {
  console.error('usage: node scripts/store-homes.mjs PATH/dist/cli.js TARGET.json');
  process.exitCode = 2;
} else if (process.pid === 1) {
  await storeHomes();
} else {
  const again = [process.execPath, ...process.argv.slice(1)];
  process.exitCode =
    spawnSync('unshare', [...NAMESPACES, ...again], { stdio: 'inherit' }).status ?? 1;
}
