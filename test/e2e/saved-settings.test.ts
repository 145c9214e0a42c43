/** Settings as people save them mean the same to the daemon, to the shims and to `rename`. */
import { mkdirSync, readFileSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { cleanEnv, CLI, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { lineSpec } from '../fixtures/plain-spec.ts';

let mesh: TestMesh;
let projectCount = 0;

beforeAll(async () => {
  mesh = await TestMesh.start(['desk']);
  for (const name of ['migrate', 'seed']) {
    const script = `#!/bin/sh\nif [ "$MESHWORK_JOB_ID" ]; then echo ${name} as a job; else echo ${name} in place; fi\n`;
    writeFileSync(join(mesh.folder('bin'), name), script, { mode: 0o755 });
  }
});
afterAll(() => mesh.stop());

const PLAIN = '[locks]\ndb = ["migrate"]\n';

function projectWith(settings: string | Buffer): string {
  const root = mesh.folder(`app ${++projectCount}`);
  writeFileSync(join(root, '.meshwork.toml'), settings);
  return root;
}

/** Types a line in a new shell with shims. */
async function typed(line: string, cwd: string) {
  const env = {
    MESHWORK_HOME: mesh.node('desk').home,
    PATH: `${mesh.folder('bin')}:${cleanEnv()['PATH']}`,
  };
  const start = `eval "$('${process.execPath}' '${CLI}' shims bash)"`;
  const { stdout, stderr } = await startProgram('bash', ['-c', `${start}\n${line}`], { cwd, env })
    .done;
  return { out: stdout.toString(), said: stderr.toString() };
}

it.each<readonly [string, string | Buffer]>([
  ['UTF-16', Buffer.from(`\uFEFF${PLAIN}`, 'utf16le')],
  ['a byte-order mark', `\uFEFF${PLAIN}`],
  ['an indented header', '  [ locks ]\n  db = ["migrate"]\n'],
  ['a dotted key', 'locks.db = ["migrate"]\n'],
  ['a comment in the list', '[locks]\ndb = [ # not "seed"\n  "migrate",\n]\n'],
  ['an inline table', "outputs = []\rlocks = { db = ['migrate'] }\r"],
  ['escapes', '["\\u006cocks"]\r\ndb = ["\\u006digrate"]\r\n'],
])('the daemon and the shims find the locks of settings with %s', async (_, settings) => {
  const cwd = projectWith(settings);
  const spec = lineSpec('migrate', { cwd });
  expect((await mesh.node('desk').ask((api) => api.call('classify', { spec }))).locks).toEqual([
    'db',
  ]);
  expect((await typed('migrate; seed', cwd)).out).toBe('migrate as a job\nseed in place\n');
});

it('a shim follows a change of the settings, also if the new file is older and as long', async () => {
  const cwd = projectWith('[locks]\ndb = ["migrate", "seed"]\n');
  const versions = { first: '[locks]\ndb = ["migrate"]\n', second: '[locks]\ndb = ["seed"   ]\n' };
  for (const [name, text] of Object.entries(versions)) {
    writeFileSync(join(cwd, name), text);
    utimesSync(join(cwd, name), 1000, 1000);
  }
  mkdirSync(join(cwd, 'sub'));
  const line =
    'cd sub; for name in first second; do mv ../$name ../.meshwork.toml; migrate; seed; done';
  expect((await typed(line, cwd)).out).toBe(
    'migrate as a job\nseed in place\nmigrate in place\nseed as a job\n',
  );
});

it.each([
  ['a missing bracket', '[locks\ndb = ["migrate"]\n', 'line 1'],
  ['locks that are no list', '[locks]\ndb = "migrate"\n', 'must be a table'],
  ['UTF-16 without its mark', Buffer.from(PLAIN, 'utf16le'), 'is not saved as UTF-8'],
])(
  'settings with %s are an error for a job, and a notice for a shim',
  async (_, settings, fault) => {
    const cwd = projectWith(`# Before the edit.\n${PLAIN}`);
    writeFileSync(join(cwd, 'broken'), settings);
    const { out, said } = await typed('mv broken .meshwork.toml; migrate', cwd);
    expect(out).toBe('migrate in place\n');
    expect(said).toContain(fault);
    expect(said).toContain('No command gets a lock of this project');
    const { code, stderr } = await mesh.node('desk').run(['run', '--local', '--', 'true'], { cwd });
    expect(code, stderr.toString()).toBe(125);
    expect(stderr.toString()).toContain(fault);
  },
);

it.each([
  ['a misspelt header', '[lock]\ndb = ["migrate"]\n', 'did you mean locks?'],
  ['a wrong value', '# No locks yet.\n[ship]\ngit = 3\n', 'must be true or false'],
  ['a missing bracket', '[ship\n', 'line 1'],
])(
  'settings without locks that have %s let a job run here, and it is told',
  async (_, settings, fault) => {
    const cwd = projectWith(settings);
    for (const flags of [['--local'], ['--auto'], []]) {
      const { code, stdout, stderr } = await mesh
        .node('desk')
        .run(['run', ...flags, '--', 'echo ran'], { cwd });
      expect(code).toBe(0);
      expect(stdout.toString()).toBe('ran\n');
      expect(stderr.toString()).toContain(fault);
    }
  },
);

it('rename keeps the other settings of a config.toml in UTF-16', async () => {
  const desk = mesh.node('desk');
  const file = join(desk.home, 'config.toml');
  writeFileSync(
    file,
    Buffer.from('\uFEFF"name" = "old"\r\n[labels]\r\nroom = "attic"\r\n', 'utf16le'),
  );
  await desk.must(['rename', 'desk']);
  expect(readFileSync(file, 'utf8')).toBe('"name" = "desk"\r\n[labels]\r\nroom = "attic"\r\n');
});
