import { randomBytes } from 'node:crypto';
import { chmodSync, existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { RunObject, SecretsReport } from '../../src/protocol/control-reports.ts';
import { gitEnvironment, gitRunner } from '../fixtures/git-repositories.ts';
import { McpSession } from '../fixtures/mcp-client.ts';
import { CLI, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';
import { until } from '../fixtures/until.ts';

/** How the user decides about secrets. `desk` is busy, so whatever may leave runs on `tower`. */
let mesh: TestMesh;
let projects = 0;

beforeAll(async () => {
  const facts = { desk: { cpu_percent: 99 }, tower: { cpu_percent: 1, labels: { kind: 'big' } } };
  mesh = await TestMesh.start(['desk', 'tower'], { facts });
});
afterAll(() => mesh.stop());

type Texts = Readonly<Record<string, string>>;

const drawn = (): string => randomBytes(18).toString('base64url');
/** Only its file makes this value a secret. */
const DSN = 'errors-of-the-shop';
const BUILD = 'echo "built $$(test -e .env && echo with || echo without)" | tee built';

/** Its `.env` is undecided, and sets SHOP_DSN. */
function shop(env: Texts = {}, files: Texts = {}, nodes = mesh) {
  projects += 1;
  const cwd = nodes.folder(`shop${projects}`);
  const Makefile = `build:\n\t@${BUILD}\n`;
  writeTree(cwd, { '.meshwork.toml': '', Makefile, '.env': `SHOP_DSN=${DSN}\n`, ...files });
  gitRunner(gitEnvironment(cwd))(cwd, 'init', '-q');

  const desk = nodes.node('desk');
  return {
    cwd,
    hasBuilt: (): boolean => existsSync(join(cwd, 'built')),
    async meshwork(words: string, input?: string) {
      const { code, stdout, stderr } = await desk.run(words.split(' '), {
        cwd,
        env,
        ...(input !== undefined && { input }),
      });
      return { code, out: stdout.toString(), said: stderr.toString() };
    },
    async decisions() {
      const listed = (await desk.json(['secrets'], { cwd, env })) as SecretsReport;
      return Object.fromEntries([
        ...listed.files.map(({ path, decision }) => [path, decision]),
        ...listed.variables.map(({ name, decision }) => [name, decision]),
      ]);
    },
    /** @param answer null if no question is expected */
    async atTerminal(words: string, answer: string | null) {
      const line = `'${process.execPath}' '${CLI}' --home '${desk.home}' ${words}`;
      const options = { cwd, env: { TERM: 'xterm', ...env }, input: 'pipe' } as const;
      const running = startProgram('script', ['-qec', line, '/dev/null'], options);
      if (answer !== null) {
        await until('it asks', () => running.stdoutSoFar().includes('/STOP]'));
        running.child.stdin?.write(answer);
      }
      const { code, stdout } = await running.done;
      return { code, shown: stdout.toString() };
    },
  };
}

describe('with several undecided files and variables', () => {
  const withMany = () =>
    shop(
      { SHOP_DSN: DSN, MAPS_KEY: drawn() },
      {
        '.gitignore': 'db.conf\n',
        'db.conf': `url = postgres://app:Xk7${drawn()}q2@db.example.org/app\n`,
        'server.key': drawn(),
        'app.js': 'process.env.MAPS_KEY',
      },
    );

  const skippedAll = sharedRun(async () => {
    const project = withMany();
    const build = async () =>
      JSON.parse((await project.meshwork('run --json -- make build')).out) as RunObject;
    const before = await build();
    const { out: printed } = await project.meshwork('secrets skip --all');
    return { before, printed, after: await project.meshwork('explain -- make test') };
  });

  it('a job that can stay does so, and one notice names all with why each counts', async () => {
    expect((await skippedAll()).before).toMatchObject({
      executed_on: 'desk',
      notices: [
        expect.stringContaining(
          '.env, server.key, MAPS_KEY (named like a secret), db.conf (with a password in a URL), SHOP_DSN (set by such a file)',
        ),
      ],
    });
  });

  it('`secrets skip --all` prints what it has decided, with the variables that follow', async () => {
    const { printed } = await skippedAll();
    for (const name of ['.env', 'db.conf', 'server.key', '$MAPS_KEY', '$SHOP_DSN'])
      expect(printed).toContain(`not sent     ${name}\n`);
  });

  it('no further decision is needed after `secrets skip --all`', async () => {
    expect((await skippedAll()).after.out).toContain('Runs on tower');
  });

  it('`secrets send --all` leaves an earlier decision alone', async () => {
    const project = withMany();
    await project.meshwork('secrets skip server.key');
    await project.meshwork('secrets send --all');
    expect(await project.decisions()).toEqual({
      '.env': 'send',
      'db.conf': 'send',
      'server.key': 'skip',
      MAPS_KEY: 'send',
    });
  });

  it.each([
    { count: 1100, code: 0, decision: 'skip' },
    { count: 4100, code: 125, decision: null },
  ])('`secrets skip --all` decides all of $count files or none', async (row) => {
    const keys = Array.from({ length: row.count }, (_, at) => [`${at}.key`, 'made up']);
    const project = shop({}, Object.fromEntries(keys));
    const { code } = await project.meshwork('secrets skip --all');
    const decisions = [...new Set(Object.values(await project.decisions()))];
    expect({ code, decisions }).toEqual({ code: row.code, decisions: [row.decision] });
  });

  it.each(['secrets send', 'secrets skip --all .env'])('`%s` is refused', async (words) => {
    const { code, said } = await withMany().meshwork(words);
    expect({ code, said }).toEqual({
      code: 125,
      said: expect.stringContaining('either names, --all or'),
    });
  });
});

describe('with an ignored folder `secrets`, and a key in another ignored folder', () => {
  function withFolders() {
    const project = shop(
      { SHOP_DSN: DSN },
      {
        '.gitignore': 'secrets\nlocal\n',
        'secrets/app.env': `SHOP_DSN=${DSN}\n`,
        'local/server.key': drawn(),
        'local/notes': 'plain',
        Makefile: 'build:\n\t@find . -type f -path "./[ls]*"\n',
      },
    );
    rmSync(join(project.cwd, '.env'));
    return project;
  }

  it('a job that has to leave runs without them, and a notice names them', async () => {
    expect(await withFolders().meshwork('run --on tower -- make build')).toMatchObject({
      code: 0,
      out: './local/notes\n',
      said: expect.stringContaining('secrets send local/server.key secrets/ '),
    });
  });

  it('`init` asks about them', async () => {
    const { out, said } = await withFolders().meshwork('init');
    expect(out + said).toMatch(/1 +local\/server\.key\n +2 +secrets\/\n/);
  });

  it('`secrets send --all` sends them', async () => {
    const project = withFolders();
    await project.meshwork('secrets send --all');
    const { out } = await project.meshwork('run --on tower -- cat secrets/app.env');
    expect(out).toBe(`SHOP_DSN=${DSN}\n`);
  });
});

describe('a job that has to leave', () => {
  it.each([
    { words: 'run --on tower -- make build' },
    { words: 'run --need label:kind=big -- make build' },
    { words: 'run --on tower --background -- ./train.sh' },
    { words: 'run --on all -- make build' },
    { words: 'map --on tower -- make ::: build build' },
    { words: 'map --on tower -- make', input: 'build\n' },
  ])('`$words` is refused without a terminal', async ({ words, input }) => {
    const project = shop();
    const { code, said } = await project.meshwork(words, input);
    expect({ code, said, hasBuilt: project.hasBuilt() }).toEqual({
      code: 125,
      said: expect.stringContaining('secrets send .env'),
      hasBuilt: false,
    });
  });

  it('it is refused for a variable of a skipped file', async () => {
    const project = shop({ SHOP_DSN: DSN });
    await project.meshwork('secrets skip .env');
    expect(await project.meshwork('run --on tower -- make build')).toMatchObject({
      code: 125,
      said: expect.stringContaining('SHOP_DSN (set by a skipped file)'),
    });
  });

  it('a model is told to ask its user', async () => {
    const session = await McpSession.start(mesh.node('desk').home, shop().cwd);
    onTestFinished(() => session.close());
    const call = { node_id: 'tower', command: 'make build' };
    expect((await session.call('offload_to', call)).document['error']).toMatchObject({
      message: expect.stringMatching(/secrets send \.env.*ask your user/),
    });
  });

  it.each([
    { words: '--include .env -- make build', out: 'built with\n' },
    { words: '--exclude .env -- make build', out: 'built without\n' },
    { words: '-- ls Makefile', out: 'Makefile\n' },
    { words: '-- node --version', out: expect.stringMatching(/^v/) },
  ])('`$words` runs there, and decides nothing', async ({ words, out }) => {
    const project = shop();
    expect(await project.meshwork(`run --on tower ${words}`)).toMatchObject({ code: 0, out });
    expect(await project.decisions()).toEqual({ '.env': null });
  });

  it('`--exclude` withholds the variables that its file sets, too', async () => {
    const project = shop({ SHOP_DSN: DSN }, { Makefile: 'build:\n\t@echo "dsn=$$SHOP_DSN"\n' });
    const ran = await project.meshwork('run --on tower --exclude .env -- make build');
    expect(ran).toMatchObject({ code: 0, out: 'dsn=\n' });
  });

  it.each([
    { gets: 'no variable of an undecided file', words: '--', out: 'shop-theme\n' },
    { gets: 'the one that `--env` names', words: '--env SHOP_DSN --', out: `${DSN}\nshop-theme\n` },
    { gets: 'those of an included file', words: '--include .env --', out: `${DSN}\nshop-theme\n` },
  ])('a light command gets $gets', async ({ words, out }) => {
    const project = shop({ SHOP_DSN: DSN, THEME: 'shop-theme' });
    const ran = await project.meshwork(`run --on tower ${words} printenv SHOP_DSN THEME`);
    expect(ran).toMatchObject({ out });
  });

  it('a light command gets no variable of the 65th undecided file', async () => {
    const settings = `token = k3x9${drawn()}\n`;
    const files = Array.from({ length: 64 }, (_, at) => [`${at}.cfg`, settings]);
    const project = shop(
      { LATE_DSN: DSN },
      { ...Object.fromEntries(files), '.gitignore': '*.cfg', 'z.cfg': `${settings}LATE_DSN=a\n` },
    );
    expect((await project.meshwork('run --on tower -- printenv LATE_DSN')).out).toBe('');
  });

  const WITHOUT_FILES = 'run --on tower --no-sync -- printenv SHOP_DSN THEME';

  it('`--no-sync` sends no variable of an undecided file', async () => {
    const project = shop({ SHOP_DSN: DSN, THEME: 'shop-theme' });
    expect((await project.meshwork(WITHOUT_FILES)).out).toBe('shop-theme\n');
  });

  it('`--no-sync` sends the variables of a tracked `.envrc` and of a sent file', async () => {
    const files = { '.envrc': 'export THEME=shop-theme\n' };
    const project = shop({ SHOP_DSN: DSN, THEME: 'shop-theme' }, files);
    gitRunner(gitEnvironment(project.cwd))(project.cwd, 'add', '.envrc');
    await project.meshwork('secrets send .env');
    expect((await project.meshwork(WITHOUT_FILES)).out).toBe(`${DSN}\nshop-theme\n`);
  });

  function withDatabase() {
    const DATABASE_URL = `postgres://ada:${drawn()}@db.invalid/app`;
    const files = {
      'report.sh': 'echo "${DATABASE_URL:-default}"\n',
      'report.js': 'console.log(process.env.DATABASE_URL ?? "default");\n',
      'own.sh': 'export DATABASE_URL=sqlite:test.db\necho "$DATABASE_URL"\n',
      'unset.sh': 'unset DATABASE_URL\necho "${DATABASE_URL:-default}"\n',
      'comment.sh': '# This needs no DATABASE_URL.\necho needs none\n',
      'fallback.sh': 'DATABASE_URL=${DATABASE_URL:-default}\necho "$DATABASE_URL"\n',
    };
    const project = shop({ DATABASE_URL }, files);
    chmodSync(join(project.cwd, 'report.sh'), 0o755);
    return (words: string) => project.meshwork(`run --on tower --exclude .env ${words}`);
  }

  it.each([
    '-- ./report.sh',
    '-- sh report.sh',
    '-- node report.js',
    '-- sh fallback.sh',
    '-- printenv DATABASE_URL',
  ])('`%s` is refused, since it names an undecided URL with a password', async (words) => {
    expect(await withDatabase()(words)).toMatchObject({
      code: 125,
      said: expect.stringMatching(/DATABASE_URL.*secrets send --variables/),
    });
  });

  it.each([
    { words: '--env DATABASE_URL -- ./report.sh', out: 'db.invalid' },
    { words: '-- env DATABASE_URL=other ./report.sh', out: 'other' },
    { words: '-- sh own.sh', out: 'sqlite:test.db' },
    { words: '-- sh unset.sh', out: 'default' },
    { words: '-- env -u DATABASE_URL ./report.sh', out: 'default' },
    { words: '-- sh comment.sh', out: 'needs none' },
    { words: '-- make build', out: 'built' },
  ])('`$words` does not miss that URL, and runs', async ({ words, out }) => {
    expect(await withDatabase()(words)).toMatchObject({
      code: 0,
      out: expect.stringContaining(out),
    });
  });

  it('a secret variable that only the sources name does not stop it', async () => {
    const project = shop({ MAPS_KEY: drawn() }, { 'app.js': 'process.env.MAPS_KEY' });
    await project.meshwork('secrets skip .env');
    expect(await project.meshwork('run --on tower -- make build')).toMatchObject({ code: 0 });
  });
});

describe('at a terminal', () => {
  it.each([
    { words: 'run --on tower -- make build', answer: 'send', shown: 'built with\r' },
    { words: 'map --on tower -- make ::: build', answer: 'send', shown: 'built with\r' },
    { words: 'run --on tower --background -- make build', answer: 'send', shown: 'joins it' },
  ])('`$words` asks, keeps the answer and runs', async ({ words, answer, shown }) => {
    const project = shop();
    expect(await project.atTerminal(words, `${answer}\r`)).toEqual({
      code: 0,
      shown: expect.stringContaining(shown),
    });
    expect(await project.decisions()).toEqual({ '.env': answer });
    await until('it has built', project.hasBuilt);
  });

  it('one `skip` also decides about the variables of the file', async () => {
    const project = shop({ SHOP_DSN: DSN });
    const { shown } = await project.atTerminal('run --on tower -- make build', 'skip\r');
    expect(shown).toContain('built without');
    expect(await project.decisions()).toEqual({ '.env': 'skip', SHOP_DSN: 'skip' });
  });

  it.each([
    { what: 'stop', keys: 'stop\r' },
    { what: 'Ctrl-C', keys: '\x03' },
  ])('$what runs and decides nothing', async ({ keys }) => {
    const project = shop();
    const { code } = await project.atTerminal('run --on tower -- make build', keys);
    expect({ code, hasBuilt: project.hasBuilt() }).toEqual({ code: 125, hasBuilt: false });
    expect(await project.decisions()).toEqual({ '.env': null });
  });

  it('a coding agent is not asked', async () => {
    const project = shop({ CLAUDE_CODE_SESSION_ID: 'session' });
    expect((await project.atTerminal('run --on tower -- make build', null)).code).toBe(125);
  });

  it('a job that can stay asks nothing', async () => {
    expect((await shop().atTerminal('run -- make build', null)).code).toBe(0);
  });
});

describe('when `laptop` joins after `secrets send`', () => {
  const REPORT = { Makefile: `build:\n\t@${BUILD}; echo "key=$$MAPS_KEY"\n` };
  let grown: TestMesh;
  let sent: Record<'file' | 'variable' | 'asked' | 'deleted' | 'stored', ReturnType<typeof shop>>;

  beforeAll(async () => {
    const facts = { desk: { cpu_percent: 99 }, laptop: { cpu_percent: 1 } };
    grown = await TestMesh.start(['desk', 'tower', 'laptop'], { facts, pair: false });
    const desk = grown.node('desk');
    await grown.node('tower').enter(desk);
    const withFile = () => shop({ SHOP_DSN: DSN }, {}, grown);
    sent = {
      file: withFile(),
      variable: shop({ MAPS_KEY: 'hush' }, REPORT, grown),
      asked: withFile(),
      deleted: withFile(),
      stored: withFile(),
    };

    // An earlier release has left this decision.
    await desk.down();
    const decisions = { [sent.stored.cwd]: { '.env': 'send' } };
    writeTree(desk.home, { 'secrets.json': JSON.stringify(decisions) });
    await desk.begin();

    for (const project of [sent.file, sent.asked, sent.deleted])
      await project.meshwork('secrets send .env');
    await sent.variable.meshwork('secrets skip .env');
    await sent.variable.meshwork('secrets send MAPS_KEY');
    await grown.node('laptop').enter(desk);
    await grown.linked();
  });
  afterAll(() => grown.stop());

  const SECRETS = [
    { kind: 'file', name: '.env', out: 'built with\n' },
    { kind: 'stored', name: '.env', out: 'built with\n' },
    { kind: 'variable', name: 'MAPS_KEY', out: 'built without\nkey=hush\n' },
  ] as const;

  it.each(SECRETS)('an earlier member still gets the $kind secret', async ({ kind, out }) => {
    const ran = await sent[kind].meshwork('run --on tower -- make build');
    expect(ran).toMatchObject({ code: 0, out });
  });

  it.each(SECRETS)('routing avoids it for the $kind secret', async ({ kind, name }) => {
    const { out } = await sent[kind].meshwork('explain -- make test');
    expect(out).toContain('Runs on tower');
    expect(out).toContain(`joined after you allowed sending ${name}`);
  });

  it.each(SECRETS)('naming it is refused for the $kind secret', async ({ kind, name }) => {
    expect(await sent[kind].meshwork('run --on laptop -- make build')).toMatchObject({
      code: 125,
      said: expect.stringContaining(`secrets send ${name}`),
    });
  });

  it.each([
    { kind: 'file', words: '-- ls .env' },
    { kind: 'file', words: '-- printenv SHOP_DSN' },
    { kind: 'variable', words: '-- printenv MAPS_KEY' },
  ] as const)('`$words` runs there without the secret', async ({ kind, words }) => {
    const { code, out } = await sent[kind].meshwork(`run --on laptop ${words}`);
    expect(out).toBe('');
    expect(code).toBeOneOf([1, 2]);
  });

  it('`--exclude` lets a build run there', async () => {
    const ran = await sent.file.meshwork('run --on laptop --exclude .env -- make build');
    expect(ran).toMatchObject({ code: 0, out: 'built without\n' });
  });

  it('a secret that is gone keeps no command from it', async () => {
    rmSync(join(sent.deleted.cwd, '.env'));
    expect(await sent.deleted.meshwork('run --on laptop -- make build')).toMatchObject({ code: 0 });
  });

  it('`secrets` says who does not get a secret', async () => {
    const { out, said } = await sent.file.meshwork('secrets');
    expect(out + said).toContain('laptop joined after you allowed sending .env');
  });

  it('naming it asks at a terminal, and the answer is kept', async () => {
    const { shown } = await sent.asked.atTerminal('run --on laptop -- make build', 'send\r');
    expect(shown).toMatch(/laptop joined after[^]*built with\r/);
    expect(await sent.asked.meshwork('run --on laptop -- make build')).toMatchObject({ code: 0 });
  });
});
