/** Unless a command is a check, its exit code of 0 says that its changes to sources are here. */
import { describe, expect, it } from 'vitest';
import { lacks } from '../../fixtures/needs.ts';
import { BUILD, type JobOptions, LIVE } from '../../fixtures/played-project.ts';
import { RoundsInProcess } from '../../fixtures/rounds-mesh.ts';
import { Sqlite } from '../../fixtures/small-projects.ts';

const nodes = new RoundsInProcess();

const WORKFLOW = '.github/workflows/ci.yml';
const FILES = {
  '.gitignore': '*.tmp\n*.db\n',
  'gen.ts': 'old\n',
  check: 'eval "$LINE"\n',
  [WORKFLOW]: 'v1\n',
  'bump.sh': `echo v2 > ${WORKFLOW}\n`,
};

it('a generator whose version of a source loses fails, and is told how to apply it', async () => {
  const p = await nodes.project(FILES);
  const job = await p.start('n1');
  await job.only('echo generated > gen.ts');
  await p.here.only('echo edited > gen.ts');
  expect(await job.end()).toMatchObject({
    return_code: 0,
    success: false,
    error: { code: 'incomplete', message: expect.stringContaining(`apply ${job.id} gen.ts`) },
  });
});

const CHECK: JobOptions = { through: './check' };
const NAMES_IT: JobOptions = { through: ': --out=gen.ts; eval "$LINE"' };

it.each([
  { how: 'beside a check', own: {}, other: CHECK, fails: true },
  { how: 'beside a live job', own: {}, other: LIVE, fails: true },
  { how: 'that names it, beside a script', own: NAMES_IT, other: {}, fails: true },
  { how: 'beside a script, which may as well have written it', own: {}, other: {}, fails: false },
])('a source loses, and a generator $how fails: $fails', async ({ own, other, fails }) => {
  const p = await nodes.project(FILES);
  await p.here.only('chmod +x check');
  const bystander = await p.start('n1', other);
  const job = await p.start('n1', own);
  // No round may bring the node's version home before the edit.
  await job.appendAndKeepOpen('gen.ts', '');
  await job.only('echo generated > gen.ts');
  await p.here.only('echo edited > gen.ts');
  await job.close('gen.ts');
  expect([await job.end(), await bystander.end()]).toMatchObject([
    { success: !fails },
    { success: true },
  ]);
});

const MAKES_DATABASE = String.raw`printf 'SQLite format 3\0' > dev.db`;

it('a script fails while its rows wait for a database that is open here', async () => {
  const p = await nodes.project(FILES);
  await p.here.only(MAKES_DATABASE);
  await p.here.appendAndKeepOpen('dev.db', '');
  const { error } = await p.play('n1', 'echo row >> dev.db');
  expect(error?.message).toContain('a program here is writing to dev.db');
});

it('a script whose version of a database loses fails, and is told how to apply it', async () => {
  const p = await nodes.project(FILES);
  await p.here.only(MAKES_DATABASE);
  const job = await p.start('n1');
  await job.only('echo there >> dev.db');
  await p.here.only('echo here >> dev.db');
  expect((await job.end()).error?.message).toContain(`apply ${job.id} dev.db`);
});

describe.skipIf(lacks('sqlite3'))('a database in WAL mode that a server here keeps open', () => {
  const IGNORES_DATABASE = { '.gitignore': 'dev.db*\n' };
  const READS = `sqlite3 dev.db 'select count(*) from t'`;
  const ADDS = `sqlite3 dev.db 'insert into t values (1)'`;
  const SCRIPTS = [
    { does: 'reads it', line: READS, success: true },
    { does: 'opens it read-only', line: `${READS} -readonly`, success: true },
    { does: 'adds a row', line: ADDS, success: false },
    { does: 'changes rows in place', line: `sqlite3 dev.db 'update t set x = 1'`, success: false },
    {
      does: 'leaves its row in the log',
      line: `sqlite3 dev.db '.dbconfig no_ckpt_on_close on' 'insert into t values (1)'`,
      success: false,
    },
  ];

  it.each(SCRIPTS)('a script that $does succeeds: $success', async ({ line, success }) => {
    const p = await nodes.project(IGNORES_DATABASE);
    const server = await (await Sqlite.open(p.here)).add(5);
    const ran = await p.play('n1', line);
    await server.close();
    expect(ran).toMatchObject({ return_code: 0, success });
  });

  it.each([
    { does: 'adds a row after a read', lines: [READS, ADDS], success: false },
    { does: 'reads after a read', lines: [READS, READS], success: true },
    { does: "follows another's row", lines: [ADDS, 'true'], success: true },
  ])('a second script that $does succeeds: $success', async ({ lines, success }) => {
    const p = await nodes.project(IGNORES_DATABASE);
    const server = await (await Sqlite.open(p.here)).add(5);
    for (const line of lines) await p.play('n1', line);
    await server.close();
    expect(p.results.at(-1)).toMatchObject({ return_code: 0, success });
  });

  it.each(SCRIPTS)(
    'while the server adds rows, a script that $does succeeds: $success',
    async ({ line, success }) => {
      const p = await nodes.project(IGNORES_DATABASE);
      const server = await (await Sqlite.open(p.here)).add(5);
      const job = await p.start('n1');
      await job.only(line);
      await server.add(2);
      const ran = await job.end();
      await server.close();
      expect(ran).toMatchObject({ return_code: 0, success });
    },
  );
});

it.each([
  { who: 'a check', path: 'dev.db', options: CHECK },
  { who: 'a build', path: 'dev.db', options: BUILD },
  { who: 'a script', path: 'trace.tmp', options: {} },
])('$who succeeds although its $path is open here', async ({ path, options }) => {
  const p = await nodes.project(FILES);
  await p.here.only(`chmod +x check; ${MAKES_DATABASE}`);
  await p.here.appendAndKeepOpen(path, 'here');
  expect(await p.play('n1', `echo there >> ${path}`, options)).toMatchObject({ success: true });
});

it('a bump whose change of a tracked workflow is held fails, and is told how to apply it', async () => {
  const p = await nodes.project(FILES);
  const { error, job_id: job } = await p.play('n1', 'sh bump.sh');
  expect(error?.message).toContain(`apply ${job}`);
});

it('a failure keeps its own exit code although its change is held', async () => {
  const p = await nodes.project(FILES);
  const { return_code: code, error } = await p.play('n1', 'sh bump.sh; exit 3');
  expect({ code, error }).toEqual({ code: 3, error: undefined });
});

it('a command that unpacks a new .vscode succeeds', async () => {
  const p = await nodes.project(FILES);
  const unpacks = 'mkdir -p lib/.vscode; echo {} > lib/.vscode/tasks.json';
  expect(await p.play('n1', unpacks)).toMatchObject({ success: true });
});

it('a command whose ignored file loses succeeds', async () => {
  const p = await nodes.project(FILES);
  const job = await p.start('n1');
  await job.only('echo there > a.tmp');
  await p.here.only('echo here > a.tmp');
  expect(await job.end()).toMatchObject({ success: true });
});

it("a job does not fail for another's held change in the same tree", async () => {
  const p = await nodes.project(FILES);
  const bystander = await p.start('n1');
  await p.play('n1', 'sh bump.sh');
  expect(await bystander.end()).toMatchObject({ success: true });
});

it('a live job keeps its exit code although its change is held', async () => {
  const p = await nodes.project(FILES);
  expect(await p.play('n1', 'sh bump.sh', { sync: { live: true } })).toMatchObject({
    success: true,
    changes: { held_back: [WORKFLOW] },
  });
});

it('a command whose edit is held since the branch is another now fails', async () => {
  const p = await nodes.project(FILES);
  const job = await p.start('n1');
  await job.only('echo generated > gen.ts');
  await p.here.only('git switch -qc other; touch b; git add b; git commit -qm b');
  expect((await job.end()).error?.message).toContain('since you are on another branch now');
});

it('a command whose tag has to take another name here fails', async () => {
  const p = await nodes.project(FILES);
  const job = await p.start('n1');
  await job.only('git tag v2');
  await p.here.only('git commit -q --allow-empty -m later; git tag v2');
  expect((await job.end()).error?.message).toContain("since v2 here can't take them");
});
