/** The real compose reads the projects. A script plays the engine, and shows the calls that pass. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { homeAt } from '../../../../src/settings/home-paths.ts';
import {
  ensureWrappers,
  whyNotByPath,
} from '../../../../src/sync/executor/compose/compose-wrappers.ts';
import type { NodeId } from '../../../../src/util/index.ts';
import { toolFolder } from '../../../fixtures/real-tools.ts';
import { folderOfRun } from '../../../fixtures/run-folder.ts';
import { writeTree } from '../../../fixtures/temporary-folder.ts';

const compose = toolFolder('docker compose');

const IDS = {
  builder: 'b'.repeat(51).concat('a') as NodeId,
  desk: 'd'.repeat(51).concat('a') as NodeId,
  laptop: 'l'.repeat(51).concat('a') as NodeId,
};
/** Ends a wrapper that calls itself for ever. */
const CALL_MS_MAX = 30_000;
type Mac = 'desk' | 'laptop';
type Files = Readonly<Record<string, string>>;

const SERVICE = 'services:\n  db:\n    image: base\n';
const PLAIN = { 'compose.yaml': SERVICE };
const WITH_VOLUME = `${SERVICE}    volumes: ['data:/data']\nvolumes:\n  data:\n`;
const BUILT = 'services:\n  web:\n    build: .\n';
/** `config` fails for this file, but `down` works. */
const UNREADABLE = `${SERVICE}    env_file: missing\n`;
const ENGINE = `#!/bin/sh
echo "$*" >> "$ENGINE/calls"
case " $* " in
  *' config '*) [ "$1" != compose ] || shift; exec "${compose}/docker-compose" "$@" ;;
  *' ls '*)
    [ ! -e "$ENGINE/away" ] || { echo 'no engine' >&2; exit 1; }
    for filter do :; done
    case \${filter##*=} in app | *old*) [ ! -e "$ENGINE/$1" ] || echo id ;; esac ;;
  *' inspect '*) cat "$ENGINE/$1" ;;
  *) echo "$*"; cat ;;
esac`;

/** A builder at which these Macs have a tree with these files. */
function builderWith(files: Files = PLAIN, macs: readonly Mac[] = ['desk', 'laptop']) {
  const root = folderOfRun('compose-');
  const home = homeAt(join(root, 'my home'));
  const bin = join(root, 'bin');
  const treeOf = (mac: Mac, name = 'app'): string =>
    join(home.trees, mac === 'desk' ? 'pd000' : 'pe000', '1', name);
  for (const mac of macs) {
    writeTree(treeOf(mac), files);
    mkdirSync(join(home.trees, IDS[mac]));
  }

  mkdirSync(bin);
  const scripts = {
    docker: ENGINE,
    'docker-compose': ENGINE,
    sudo: '#!/bin/sh\n[ "$1" != -u ] || shift 2\nPATH=$BARE exec "$@"',
  };
  for (const [name, text] of Object.entries(scripts))
    writeFileSync(join(bin, name), text, { mode: 0o755 });

  const node = {
    home,
    login: { env: { PATH: bin }, home: root, user: 'a', warning: null },
    user: null,
    name: 'builder',
    self: () => IDS.builder,
    nameIfKnown: (id: NodeId) => (id === IDS.desk ? 'desk' : 'laptop'),
  };
  const run = (mac: Mac, line: string) => {
    const bare = `${bin}:/usr/bin:/bin`;
    const path = [...ensureWrappers(node, IDS[mac], Object.keys(scripts)), bare].join(':');
    const env = { PATH: path, BARE: bare, ENGINE: root, HOME: root };
    const options = { cwd: treeOf(mac), env, input: '', timeout: CALL_MS_MAX };
    return spawnSync('sh', ['-c', line], { ...options, encoding: 'utf8' });
  };
  const has = (kind: string, thing: object): void =>
    writeTree(root, { [kind]: JSON.stringify([thing], null, 4) });

  /** Writes the audit log. Each job has the minutes of its start and its end. */
  const hasRun = (jobs: readonly Job[]): void => {
    const lines = jobs.flatMap(({ by, from, to, command = 'make', project }, job) => [
      {
        at: timeAt(from),
        event: 'start',
        job: `${job}`,
        by: IDS[by],
        command,
        cwd: treeOf(by, project),
      },
      { at: timeAt(to), event: 'end', job: `${job}`, by: IDS[by] },
    ]);
    mkdirSync(dirname(home.auditLog), { recursive: true });
    writeFileSync(home.auditLog, lines.map((line) => `${JSON.stringify(line)}\n`).join(''));
  };
  return { root, node, run, has, hasRun };
}

interface Job {
  readonly by: Mac;
  readonly from: number;
  readonly to: number;
  readonly command?: string;
  readonly project?: string;
}

const timeAt = (minute: number): string => `2026-03-01T10:${minute}:00.000Z`;
/** The minute 30, in another time zone. */
const OLD_VOLUME = { CreatedAt: '2026-03-01T12:30:00+02:00' };
const DESK_MADE_IT: Job = { by: 'desk', from: 29, to: 31 };
const containerFrom = (folder: string): object => ({
  Labels: { 'com.docker.compose.project.working_dir': folder },
});
const LOCAL_CONTAINER = containerFrom('/home/bo/app');
const refusal = (text: string) => ({
  status: 125,
  stdout: '',
  stderr: expect.stringContaining(text),
});

describe.skipIf(compose === null)('compose on a builder of two Macs', () => {
  it.each<[string, string, Files]>([
    ['docker compose down -v', 'compose -p app-laptop down -v', PLAIN],
    ['docker-compose logs -f db', '-p app-laptop logs -f db', PLAIN],
    ['sudo docker compose up', 'compose -p app-laptop up', PLAIN],
    ['sudo -u root docker compose up', 'compose -p app-laptop up', PLAIN],
    ['docker compose build', 'compose -p app-laptop build', { 'compose.yaml': BUILT }],
    ['cd src; docker compose up', 'compose -p app-laptop up', { ...PLAIN, 'src/a': '' }],
    ['docker compose up', 'compose -p app-laptop up', { 'compose.yaml': WITH_VOLUME }],
    [
      "docker compose -f 'My Ops/x.yml' --profile a up",
      'compose -f My Ops/x.yml --profile a -p myops-laptop up',
      { 'My Ops/x.yml': SERVICE },
    ],
    [
      'docker compose up',
      'compose -p ops-laptop up',
      { 'ops/x.yml': SERVICE, '.env': 'COMPOSE_FILE=ops/x.yml' },
    ],
    ['echo text | docker compose -f - up', 'compose -f - -p app-laptop up\ntext', PLAIN],
  ])("the second Mac's `%s` becomes `%s`", (line, passed, files) => {
    const { run } = builderWith(files);

    expect(run('desk', line).stdout).not.toContain('-p ');
    expect(run('laptop', line).stdout).toBe(`${passed}\n`);
  });

  it.each<[string, string, Files]>([
    ['project shop', 'docker compose', { 'compose.yaml': `name: shop\n${SERVICE}` }],
    ['project app', 'docker compose', { 'compose.yaml': `name: app\n${SERVICE}` }],
    ['project app', 'docker compose -p app', PLAIN],
    ['project shop', 'docker compose --project-name=shop', { a: '' }],
    ['project app', 'COMPOSE_PROJECT_NAME=app docker compose', PLAIN],
    ['project shop', 'docker compose', { ...PLAIN, '.env': 'COMPOSE_PROJECT_NAME=shop' }],
    ['project shop', 'docker compose --env-file e', { ...PLAIN, e: 'COMPOSE_PROJECT_NAME=shop' }],
    ['container pg', 'docker compose', { 'compose.yaml': `${SERVICE}    container_name: pg\n` }],
    ['volume app_data', 'docker compose', { 'compose.yaml': `${WITH_VOLUME}    name: app_data\n` }],
    ['volume data', 'docker compose', { 'compose.yaml': `${WITH_VOLUME}    external: true\n` }],
    ['image a/b:latest', 'docker compose', { 'compose.yaml': `${BUILT}    image: a/b\n` }],
    [
      'image app-web:latest',
      'docker compose',
      { 'compose.yaml': `${BUILT}  worker:\n    image: app-web\n` },
    ],
    ['network n', 'docker compose', { 'compose.yaml': `${SERVICE}networks: {default: {name: n}}` }],
    [
      'project shop',
      'docker compose',
      { 'compose.yaml': `name: other\n${UNREADABLE}`, '.env': 'COMPOSE_PROJECT_NAME=shop' },
    ],
  ])('the second Mac is refused the fixed %s: `%s`, %j', (what, call, files) => {
    const { run } = builderWith(files);

    expect(run('desk', `${call} up`).status).toBe(0);
    expect(run('laptop', `${call} down -v`)).toMatchObject(refusal(`${what} belongs to desk`));
  });

  it('the second Mac is refused a name with a variable that compose does not fill in', () => {
    const { run } = builderWith({ 'compose.yaml': `name: \${A:-shop}\n${UNREADABLE}` });

    expect(run('desk', 'docker compose up').status).toBe(0);
    expect(run('laptop', 'docker compose down -v')).toMatchObject(refusal('does not tell'));
  });

  it('an external network is open to both Macs, whoever has made it', () => {
    const networks = '    networks: [app, own]\nnetworks:\n  app: {external: true}\n  own:\n';
    const { run, has } = builderWith({ 'compose.yaml': `${SERVICE}${networks}` });
    has('network', OLD_VOLUME);

    expect(run('desk', 'docker compose up').stdout).toBe('compose up\n');
    expect(run('laptop', 'docker compose up').stdout).toBe('compose -p app-laptop up\n');
  });

  it('a fixed network beside an external one is refused to the second Mac', () => {
    const networks = '    networks: [a, b]\nnetworks:\n  a: {name: n}\n  b: {external: true}\n';
    const { run } = builderWith({ 'compose.yaml': `${SERVICE}${networks}` });
    run('desk', 'docker compose up');

    expect(run('laptop', 'docker compose up')).toMatchObject(refusal('network n belongs to desk'));
  });

  it('a lone Mac that repeats a call has compose asked only once', () => {
    const { run } = builderWith();
    run('desk', 'docker compose up');

    const again = run(
      'desk',
      'cd "$ENGINE"; rm calls; cd - >&2; docker compose ps >&2; cat "$ENGINE/calls"',
    );

    expect(again.stdout).toBe('compose ps\n');
  });

  it('other calls of docker pass unchanged', () => {
    const { run } = builderWith();
    run('desk', 'docker compose up');

    expect(run('laptop', 'docker run base compose up').stdout).toBe('run base compose up\n');
  });

  it.each<[string, Job[]]>([
    ['the laptop has run nothing', [DESK_MADE_IT]],
    ['the laptop has run tests before', [{ by: 'laptop', from: 10, to: 11 }, DESK_MADE_IT]],
    [
      'the laptop has used it since',
      [DESK_MADE_IT, { by: 'laptop', from: 40, to: 41, command: 'docker compose up' }],
    ],
  ])('an old volume stays with the desk if %s', (_, jobs) => {
    const { run, has, hasRun } = builderWith();
    has('volume', OLD_VOLUME);
    hasRun(jobs);

    expect(run('laptop', 'docker compose down -v').stdout).toContain('-p app-laptop');
    expect(run('desk', 'docker compose up').stdout).toBe('compose up\n');
  });

  it.each<[string, Job[]]>([
    ['the log has no job', []],
    ['only a job of another project ran', [{ by: 'laptop', from: 29, to: 31, project: 'blog' }]],
    ['jobs of both Macs ran', [DESK_MADE_IT, { by: 'laptop', from: 20, to: 40 }]],
    [
      'the laptop may only have changed it',
      [
        { by: 'desk', from: 10, to: 11, command: 'docker compose up' },
        { by: 'laptop', from: 29, to: 31 },
      ],
    ],
  ])('an old volume is refused if %s', (_, jobs) => {
    const { run, has, hasRun } = builderWith();
    has('volume', OLD_VOLUME);
    hasRun(jobs);

    expect(run('laptop', 'docker compose down -v')).toMatchObject(refusal('is not known'));
  });

  it("an old image keeps the project's name with the desk", () => {
    const { run, has, hasRun } = builderWith({ 'compose.yaml': BUILT });
    has('image', { Created: timeAt(30) });
    hasRun([DESK_MADE_IT]);

    expect(run('laptop', 'docker compose up').stdout).toBe('compose -p app-laptop up\n');
  });

  it('an old volume stays with the desk, whose trees have expired', () => {
    const { run, has, hasRun } = builderWith(PLAIN, ['laptop']);
    has('volume', OLD_VOLUME);
    hasRun([DESK_MADE_IT]);

    expect(run('laptop', 'docker compose down -v').stdout).toContain('-p app-laptop');
  });

  it("containers that a Mac has started outside of its tree don't stop its next call there", () => {
    const { root, run, has } = builderWith();
    writeTree(join(root, 'stack'), PLAIN);
    const line = 'cd "$ENGINE/stack"; docker compose -p app up';
    run('desk', line);
    has('container', containerFrom(join(root, 'stack')));

    expect(run('desk', line).stdout).toBe('compose -p app up\n');
  });

  it("a builder that is a Mac keeps its own user's project from the only other Mac", () => {
    const { root, run, has } = builderWith(PLAIN, ['desk']);
    writeFileSync(join(root, 'bin/uname'), '#!/bin/sh\necho Darwin', { mode: 0o755 });
    has('container', LOCAL_CONTAINER);

    expect(run('desk', 'docker compose down -v').stdout).toContain('-p app-desk');
  });

  it('a claim gives a name to the Mac that makes it', () => {
    const { run } = builderWith({ 'compose.yaml': `name: app\n${WITH_VOLUME}` });
    run('laptop', 'docker compose up');

    run('desk', 'MW_CLAIM=app docker compose ps');

    expect(run('desk', 'docker compose up').stdout).toBe('compose up\n');
    expect(run('laptop', 'docker compose up')).toMatchObject(refusal('belongs to desk'));
  });

  it('a Mac that was set up anew is told how it gets its project back', () => {
    const { node, run } = builderWith();
    node.nameIfKnown = () => 'desk';
    run('desk', 'docker compose up');

    expect(run('laptop', 'docker compose up').stderr).toContain('`MW_CLAIM=app docker compose ps`');
  });

  it('a claim does not count for a command that changes something', () => {
    const { run } = builderWith();
    run('desk', 'docker compose up');

    expect(run('laptop', 'MW_CLAIM=app docker compose down -v').stdout).toContain('-p app-laptop');
  });

  it("a project of the builder's own user keeps its name", () => {
    const { run, has } = builderWith();
    has('container', LOCAL_CONTAINER);

    expect(run('desk', 'docker compose down -v').stdout).toBe('compose -p app-desk down -v\n');
  });

  it("a Mac is refused its name once the builder's own user has containers of it", () => {
    const { run, has } = builderWith();
    run('desk', 'docker compose up');
    has('container', LOCAL_CONTAINER);

    expect(run('desk', 'docker compose up')).toMatchObject(refusal('were started there'));
  });

  it('no name is taken while the engine is away', () => {
    const { root, run } = builderWith();
    writeTree(root, { away: '' });

    expect(run('laptop', 'docker compose up')).toMatchObject({ status: 1, stderr: 'no engine\n' });
    expect(run('desk', 'rm "$ENGINE/away"; docker compose up').stdout).toBe('compose up\n');
  });

  it("a call by path is refused only where the project's name is another Mac's", () => {
    const { node, run } = builderWith();
    run('desk', 'docker compose up');

    expect(whyNotByPath(node, IDS.laptop, 'docker', 'app')).toContain('by its name');
    expect(whyNotByPath(node, IDS.desk, 'docker', 'app')).toBeNull();
  });
});

describe.skipIf(compose === null)('compose on a builder of one Mac runs as typed', () => {
  const AS_TYPED = { status: 0, stdout: 'compose up\n', stderr: '' };
  const EXTERNAL = { 'compose.yaml': `${WITH_VOLUME}    name: old\n    external: true\n` };

  it.each<[string, string, object, Files]>([
    ['a volume of which the log knows nothing', 'volume', OLD_VOLUME, PLAIN],
    ['an external volume that was made by hand', 'volume', OLD_VOLUME, EXTERNAL],
    ['a container that was started by ssh', 'container', LOCAL_CONTAINER, PLAIN],
    ['an engine that does not answer', 'away', {}, PLAIN],
  ])('with %s', (_, kind, thing, files) => {
    const { run, has } = builderWith(files, ['desk']);
    has(kind, thing);

    expect(run('desk', 'docker compose up')).toMatchObject(AS_TYPED);
  });

  it("with a PATH that has only the wrapper's folder", () => {
    const { run } = builderWith(PLAIN, ['desk']);

    const { stdout } = run('desk', 'docker=$(command -v docker); PATH=${docker%/*} docker ps');

    expect(stdout).toBe('ps\n');
  });
});
