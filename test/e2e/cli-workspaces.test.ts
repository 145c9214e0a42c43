import {
  chmodSync,
  existsSync,
  mkdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { RunObject } from '../../src/client/types.ts';
import { lacks } from '../fixtures/needs.ts';
import { PATIENT_LIMIT_S, TestMesh, startProgram, type Ran } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { PRINT_MODE } from '../fixtures/portable-lines.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

/** A project's files go along and come back, at the command line. */
let mesh: TestMesh;
let root: string;
let projects = 0;

beforeAll(async () => {
  mesh = await TestMesh.start(['origin', 'peer']);
});

afterAll(() => mesh.stop());

/** A git project with an edit that is not committed. */
beforeEach(async () => {
  projects += 1;
  root = mesh.folder(`project-${projects}`);
  write('.gitignore', 'build/\n.env\n');
  write('src/a.txt', 'a\n');
  write('src/b.txt', 'b\n');
  await git('init', '-q');
  await git('add', '.');
  await git('-c', 'user.name=n', '-c', 'user.email=e@e', 'commit', '-qm', 'first');
  write('src/a.txt', 'edited\n');
  write('new.txt', 'new\n');
});

const at = (path: string): string => join(root, path);
const text = (path: string): string => readFileSync(at(path), 'utf8');
function write(path: string, content: string): void {
  mkdirSync(join(at(path), '..'), { recursive: true });
  writeFileSync(at(path), content);
}
async function git(...args: readonly string[]): Promise<void> {
  const ran = await startProgram('git', args, { cwd: root }).done;
  if (ran.code !== 0) throw new Error(`git ${args.join(' ')}: ${ran.stderr}`);
}

const cli = (args: readonly string[], cwd = root): Promise<Ran> =>
  mesh.node('origin').run(args, { cwd });
const onPeer = (line: string, ...flags: readonly string[]): Promise<Ran> =>
  cli(['run', '--on', 'peer', ...flags, '--', line]);
/** The run object, whatever its exit code. */
async function runObject(line: string, ...flags: readonly string[]): Promise<RunObject> {
  const ran = await onPeer(line, '--json', ...flags);
  return JSON.parse(ran.stdout.toString()) as RunObject;
}

describe('a command on another node', () => {
  it.skipIf(lacks('views'))(
    'a command on another node works on the files as they are now, at their own path',
    async () => {
      const ran = await onPeer(
        'pwd; cat src/a.txt src/b.txt new.txt; git status --short; git log --format=%s',
      );
      expect(ran.stderr.toString()).toBe('');
      const [where, ...lines] = ran.stdout.toString().trimEnd().split('\n');
      expect(where).toBe(at('.').replace(/\/\.?$/, ''));
      expect(lines).toEqual(['edited', 'b', 'new', ' M src/a.txt', '?? new.txt', 'first']);
      expect(ran.code).toBe(0);
    },
  );

  it('a command on another node runs in the same folder of the project', async () => {
    const ran = await mesh
      .node('origin')
      .run(['run', '--on', 'peer', '--', 'cat a.txt; basename "$PWD"'], {
        cwd: at('src'),
      });
    expect(ran.stdout.toString()).toBe('edited\nsrc\n');
  });

  it('a command on another node brings back what it changes, also where it fails', async () => {
    chmodSync(at('src/b.txt'), 0o644);
    symlinkSync('src/b.txt', at('link'));
    const run = await runObject(
      "echo more >> src/a.txt; rm new.txt; chmod +x src/b.txt; printf x > $'odd\\nname'; mkdir -p build; echo o > build/o; exit 3",
    );
    expect(run).toMatchObject({ return_code: 3, executed_on: 'peer', reason: 'exited' });
    expect(text('src/a.txt')).toBe('edited\nmore\n');
    expect(existsSync(at('new.txt'))).toBe(false);
    expect(statSync(at('src/b.txt')).mode & 0o111).toBe(0o111);
    expect(text('odd\nname')).toBe('x');
    expect(text('build/o')).toBe('o\n');
    expect([...run.changes.returned].sort()).toEqual([
      'build/o',
      'odd\nname',
      'src/a.txt',
      'src/b.txt',
    ]);
    expect(run.changes).toMatchObject({ deleted: ['new.txt'], conflicts: [], held_back: [] });
    expect(run.changes.left_there).toEqual([]);
    expect(run.sync_ms).toBeGreaterThan(0);
  });

  it('a command on another node says with --trace where the time went, after all that the command wrote', async () => {
    writeFileSync(at('src/a.txt'), 'traced\n');
    const ran = await onPeer('cat src/a.txt; echo said >&2; echo x > traced; exit 3', '--trace');
    expect({ code: ran.code, stdout: ran.stdout.toString() }).toEqual({
      code: 3,
      stdout: 'traced\n',
    });
    expect(ran.stderr.toString()).toMatch(
      /^said\n(?:.*\n)*meshwork: choosing a node .* peer\nmeshwork: sending files .* \d+ files?, .*B\n(?:.*\n)+.*changes back .* 1 file\nmeshwork: the whole .*\n$/,
    );
    expect(text('traced')).toBe('x\n');
  });

  it('a command on another node brings what git ignores, named by --out or not, but for caches of tools', async () => {
    const made = await onPeer(
      'mkdir -p build/deep build/.turbo; echo o | tee build/deep/o build/.turbo/x > build/p',
    );
    expect(made.stderr.toString()).toBe('');
    expect(text('build/p')).toEqual('o\n');
    expect(text('build/deep/o')).toEqual('o\n');
    expect(existsSync(at('build/.turbo'))).toBe(false);
    await onPeer('echo again > build/deep/o', '--out', 'build/**');
    expect(text('build/deep/o')).toBe('again\n');
  });

  it('a command on another node keeps products for the next one, unless --clean says otherwise', async () => {
    await onPeer('mkdir -p build; echo kept > build/p');
    expect((await onPeer('cat build/p')).stdout.toString()).toBe('kept\n');
    expect((await onPeer('ls build/p 2>/dev/null; true', '--clean')).stdout.toString()).toBe('');
  });

  it('a command on another node leaves all there with --no-return', async () => {
    expect(await runObject('echo x > src/a.txt', '--no-return')).toMatchObject({
      changes: { returned: [] },
    });
    expect(text('src/a.txt')).toBe('edited\n');
  });

  it('a command on another node runs in the folder of that path with --no-sync', async () => {
    const ran = await onPeer('pwd', '--no-sync');
    expect(ran.stdout.toString()).toBe(`${root}\n`);
  });

  it('a command on another node gets the files that --exclude and --include choose', async () => {
    write('build/o', 'o\n');
    const ran = await onPeer('ls; ls src build', '--exclude', 'src/b.txt', '--include', 'build/o');
    expect(ran.stdout.toString()).toBe('build\nnew.txt\nsrc\nbuild:\no\n\nsrc:\na.txt\n');
  });

  it('a command on another node keeps what changed here meanwhile, and the other version aside', async () => {
    const gate = join(mesh.root, `gate-${projects}`);
    const line = `touch begun; until [ -e ${gate} ]; do sleep 0.05; done; echo theirs > src/a.txt`;
    const job = cli(['run', '--on', 'peer', '--json', '--', line]);
    await until('it is running', async () => {
      const { jobs } = await mesh.node('origin').call('jobs', { all: false });
      return jobs.some(
        (one) => one.state === 'running' && one.cwd?.includes(`project-${projects}`),
      );
    });
    write('src/a.txt', 'mine\n');
    writeFileSync(gate, '');
    const run = JSON.parse((await job).stdout.toString()) as RunObject;
    expect(run).toMatchObject({
      return_code: 0,
      changes: { conflicts: ['src/a.txt'], returned: ['begun'] },
    });
    expect(text('src/a.txt')).toBe('mine\n');
    expect(run.notices.join('\n')).toContain('src/a.txt');
    const aside = join(mesh.node('origin').home, 'conflicts', run.job_id, 'src/a.txt');
    expect(readFileSync(aside, 'utf8')).toBe('theirs\n');
  });
});

describe('apply', () => {
  const heldAndApplied = sharedRun(async () => {
    const run = await runObject(
      'echo "{}" > .mcp.json; mkdir .vscode; echo 1 > .vscode/tasks.json; echo x > src/b.txt',
    );
    const before = { hasSettings: existsSync(at('.mcp.json')), source: text('src/b.txt') };
    const applied = await cli(['apply', run.job_id.slice(0, 20), '--json']);
    const settings = text('.mcp.json');
    const waited = await cli(['wait', run.job_id, '--json']);
    const again = await cli(['apply', run.job_id]);
    return { run, before, applied, settings, waited, again };
  });

  it('changes that other programs obey wait for `apply`', async () => {
    const { run, before } = await heldAndApplied();
    expect([...run.changes.held_back].sort()).toEqual(['.mcp.json', '.vscode/tasks.json']);
    expect(run.notices.join('\n')).toContain(`meshwork apply ${run.job_id}`);
    expect(before).toEqual({ hasSettings: false, source: 'x\n' });
  });

  it('`apply` brings the changes that were held back', async () => {
    const { run, applied, settings } = await heldAndApplied();
    expect(JSON.parse(applied.stdout.toString())).toMatchObject({
      job_id: run.job_id,
      changes: { held_back: [] },
    });
    expect(settings).toBe('{}\n');
  });

  it('`wait` names `apply` no more once the changes are here', async () => {
    const { waited } = await heldAndApplied();
    const { notices } = JSON.parse(waited.stdout.toString()) as RunObject;
    expect(notices.join()).not.toContain('apply');
  });

  it('`apply` succeeds for a job whose changes are here already, and says so', async () => {
    const { again } = await heldAndApplied();
    expect(again.code).toBe(0);
    expect(again.stdout.toString()).toContain('here already');
  });

  it('`apply` brings what a command changed before its time was over', async () => {
    const ran = await onPeer(
      'echo late > src/b.txt; sleep 97532',
      '--timeout',
      `${PATIENT_LIMIT_S}s`,
      '--json',
    );
    expect(ran.code).toBe(124);
    const run = JSON.parse(ran.stdout.toString()) as RunObject;
    expect(text('src/b.txt')).toBe('b\n');
    const applied = await cli(['apply', run.job_id]);
    expect(applied.stdout.toString()).toContain('applied     src/b.txt');
    expect(text('src/b.txt')).toBe('late\n');
  });

  it('`apply` refuses an id that no job has', async () => {
    const ran = await cli(['apply', '01ARZ3NDEKZZZZZZZZZZZZZZZZ']);
    expect(ran.code).toBe(125);
    expect(ran.stderr.toString()).toMatch(/\[(job_unknown|nothing_to_apply)\]/);
  });
});

it('a folder whose tracked files were all deleted is the same on both nodes, as commands refill and remove it', async () => {
  rmSync(at('src/a.txt'));
  rmSync(at('src/b.txt'));
  const ran = await onPeer('ls -dF *; git status --short');
  expect(ran.stdout.toString()).toBe('new.txt\nsrc/\n D src/a.txt\n D src/b.txt\n?? new.txt\n');
  await onPeer('git checkout -q -- src/a.txt');
  expect(text('src/a.txt')).toBe('a\n');
  rmSync(at('src/a.txt'));
  await onPeer('rmdir src');
  expect(existsSync(at('src'))).toBe(false);
});

describe('secrets', () => {
  const printed = async (args: readonly string[], cwd = root): Promise<string> =>
    (await cli(args, cwd)).stdout.toString();

  const undecidedSentAndSkipped = sharedRun(async () => {
    write('.env', 'TOKEN=1\n');
    const undecided = {
      project: root,
      listed: await printed(['secrets', '--json']),
      explained: await printed(['explain', '--json', '--', 'make']),
      routed: JSON.parse(await printed(['run', '--json', '--', 'make --version'])) as RunObject,
      named: await runObject('true'),
    };

    const sent = {
      said: await printed(['secrets', 'send', '.env']),
      there: (await onPeer(`cat .env; ${PRINT_MODE} .env`)).stdout.toString(),
    };

    write('src/deep/.env', 'TOKEN=2\n');
    const saidBelowRoot = await printed(['secrets', 'skip', 'src/deep/.env'], at('src'));
    await cli(['secrets', 'skip', '.env']);
    const skipped = { saidBelowRoot, filesThere: (await onPeer('ls -A')).stdout.toString() };
    return { undecided, sent, skipped };
  });

  it('`secrets` lists a secret that nobody decided about', async () => {
    const { project, listed } = (await undecidedSentAndSkipped()).undecided;
    expect(JSON.parse(listed)).toMatchObject({
      root: project,
      files: [{ path: '.env', decision: null }],
    });
  });

  it('a secret that nobody decided about keeps a command here', async () => {
    const { explained, routed } = (await undecidedSentAndSkipped()).undecided;
    expect(explained).toContain('.env');
    expect(routed.notices).toEqual([
      expect.stringMatching(/^ran here: nobody has decided about \.env .*secrets send \.env/),
    ]);
    expect(routed.notices[0]).toContain('secrets skip .env');
  });

  it('a light command on a named node says that it did not get a secret that nobody decided about', async () => {
    const { named } = (await undecidedSentAndSkipped()).undecided;
    expect(named.notices).toEqual([
      expect.stringMatching(/^\.env was not sent: .*secrets skip \.env/),
    ]);
  });

  it('`secrets send` lets a secret go along, for its owner alone to read', async () => {
    const { said, there } = (await undecidedSentAndSkipped()).sent;
    expect(said).toMatch(/sent +\.env/);
    expect(there).toBe('TOKEN=1\n600\n');
  });

  it('`secrets skip` takes a path as messages name it, also in a folder below the root', async () => {
    const { saidBelowRoot } = (await undecidedSentAndSkipped()).skipped;
    expect(saidBelowRoot).toMatch(/not sent +src\/deep\/\.env/);
  });

  it('`secrets skip` removes from the other node a secret that was sent before', async () => {
    const { filesThere } = (await undecidedSentAndSkipped()).skipped;
    expect(filesThere).not.toContain('.env\n');
  });

  it('`secrets send` points out a name that is not there, which may be a slip', async () => {
    expect(await printed(['secrets', 'send', '.evn'])).toMatch(
      /sent +\.evn\n[^]*! not there now: \.evn\n$/,
    );
  });

  it('secrets in an ignored folder are named to a command that misses them', async () => {
    write('build/.env', 'TOKEN=1\n');
    const { notices } = await runObject('cat build/.env');
    expect(notices).toEqual([
      expect.stringMatching(
        /^the command failed, and build\/\.env was not sent: `meshwork secrets send build\/\.env.*secrets skip build\/\.env/,
      ),
    ]);
    expect((await runObject('false')).notices).toEqual([]);
    await cli(['secrets', 'skip', 'build/.env']);
    expect((await runObject('cat build/.env')).notices).toEqual([]);
  });
});

describe('a folder of secrets', () => {
  it('a decision about a folder holds for all its untracked secrets, later ones too, unless a narrower one names them', async () => {
    write('conf/.env', 'TOKEN=1\n');
    write('conf/own/.env', 'TOKEN=2\n');
    expect((await cli(['secrets', 'send', 'conf'])).stdout.toString()).toMatch(
      /^\S+:\n {2}sent +conf\/\n$/,
    );
    const skipped = await cli(['secrets', 'skip', './own/'], at('conf'));
    expect(skipped.stdout.toString()).toMatch(
      /^\S+:\n {2}sent +conf\/\n {2}not sent +conf\/own\/\n {2}not sent +conf\/own\/\.env\n$/,
    );
    write('conf/later/.env', 'TOKEN=3\n');
    const ran = await onPeer('cat conf/.env conf/later/.env conf/own/.env');
    expect(ran.stdout.toString()).toBe('TOKEN=1\nTOKEN=3\n');
    await cli(['secrets', 'send', 'conf/own/.env']);
    expect((await onPeer('cat conf/own/.env')).stdout.toString()).toBe('TOKEN=2\n');
    const listed = JSON.parse((await cli(['secrets', '--json'])).stdout.toString());
    expect(listed.files).toEqual([
      { path: 'conf/', decision: 'send' },
      { path: 'conf/own/', decision: 'skip' },
      { path: 'conf/own/.env', decision: 'send' },
    ]);
    await git('add', '-f', 'conf/later/.env');
    expect((await cli(['secrets', 'skip', 'conf'])).stdout.toString()).toMatch(
      /not sent +conf\/\n[^]*! tracked, so git's version is sent whatever is decided: conf\/later\/\.env\n$/,
    );
  });

  it('a decision about secrets is refused for the whole project, a link and dependencies', async () => {
    write('build/out/x', 'x');
    write('.gitignore', 'build/\nnode_modules/\n');
    write('node_modules/x/a.js', 'x');
    symlinkSync('build', at('linked'));
    const refusals = [
      ['send', '.', /is the whole project: name files or folders in it; nothing was changed/],
      ['skip', 'linked', /linked is a link to a folder: name that folder; nothing was changed/],
      [
        'send',
        'node_modules/x',
        /node_modules\/x: dependencies.*nothing was changed.*\[ship\] ignored = \["node_modules\/x"\]/,
      ],
    ] as const;
    for (const [decision, name, message] of refusals) {
      const refused = await cli(['secrets', decision, name]);
      expect(refused.code).toBe(125);
      expect(refused.stderr.toString()).toMatch(message);
    }
    expect((await cli(['secrets'])).stdout.toString()).toMatch(/no untracked secrets\n$/);
  });
});

describe('a secret that is tracked', () => {
  beforeEach(async () => {
    write('conf/.env', 'TOKEN=1\n');
    await git('add', '-f', 'conf/.env');
  });

  it('`secrets skip` refuses a secret that is tracked', async () => {
    const skipped = await cli(['secrets', 'skip', 'conf/.env']);
    expect({ code: skipped.code, out: skipped.stdout.toString() }).toEqual({ code: 125, out: '' });
    expect(skipped.stderr.toString()).toMatch(
      /^meshwork: conf\/\.env: .*tracked.*nothing was changed.*\[bad_argument\]/,
    );
  });

  it('a secret that is tracked goes along, and needs no decision', async () => {
    const sent = await cli(['secrets', 'send', 'conf/.env']);
    expect(sent.stdout.toString()).toMatch(
      /no untracked secrets\n! tracked, so git's version is sent whatever is decided: conf\/\.env\n$/,
    );
    expect((await cli(['secrets', '--json'])).stdout.toString()).not.toContain('conf');
    expect((await onPeer('cat conf/.env')).stdout.toString()).toBe('TOKEN=1\n');
  });

  it('what was decided about a secret before it was tracked still holds', async () => {
    expect((await onPeer('ls conf/.env')).code).toBe(0);
    await git('rm', '-q', '--cached', 'conf/.env');
    expect((await cli(['secrets', 'skip', 'conf/.env'])).stdout.toString()).toMatch(
      /not sent +conf\/\.env/,
    );
    await git('add', '-f', 'conf/.env');
    expect((await cli(['secrets'])).stdout.toString()).toMatch(
      /not sent +conf\/\.env\n! tracked.*conf\/\.env/,
    );
    expect((await onPeer('ls conf/.env')).code).not.toBe(0);
  });
});

it('a command stays with ignored files that are too large to be sent unasked, and says so', async () => {
  write('build/image', '');
  truncateSync(at('build/image'), 300 * 2 ** 20);
  const ran = await cli([
    'run',
    '--json',
    '--',
    "make --version > /dev/null; wc -c < build/image | tr -d ' '",
  ]);
  expect(JSON.parse(ran.stdout.toString())).toMatchObject({
    executed_on: 'origin',
    stdout: `${300 * 2 ** 20}\n`,
    notices: [
      expect.stringMatching(/^ran here: build \(300\.0 MiB\) .* too large .*\.meshworkignore/),
    ],
  });
});

describe('a command that names files outside of its project', () => {
  beforeEach(() => writeFileSync(join(root, '../notes'), 'b\na\n'));

  it('`explain` names the file outside of the project that keeps a command here', async () => {
    const explained = JSON.parse(
      (await cli(['explain', '--json', '--', 'make > ../log'])).stdout.toString(),
    ) as {
      would_run_on: string;
      route: string;
      rejected: { name: string; reasons: unknown[] }[];
    };
    const reason = 'it writes ../log, outside the project';
    expect(explained.would_run_on).toBe('origin');
    expect(explained.route).toBe(
      `Runs locally: ${reason}. Only changes inside the project come back from another node`,
    );
    expect(explained.rejected).toMatchObject([
      { name: 'peer', reasons: [{ code: 'files', text: reason }] },
    ]);
  });

  it('a command that names files outside of its project works on those of this machine', async () => {
    const kept = await cli(['run', '--', 'sort ../notes > ../sorted && cat ../sorted']);
    expect(kept.stdout.toString()).toBe('a\nb\n');
    expect(kept.stderr.toString()).toBe('');
  });

  it('a named node says that files outside of the project are others there', async () => {
    const named = await runObject('ls ../notes; cat src/b.txt');
    expect(named).toMatchObject({ executed_on: 'peer', return_code: 0 });
    expect(named.notices).toContain(
      'it names ../notes, outside the project: on peer that is something else, or missing',
    );
  });
});

describe('workspaces', () => {
  const listedAndRemoved = sharedRun(async () => {
    await onPeer('true');
    const peer = mesh.node('peer');
    const { workspaces } = (await peer.json(['workspaces'])) as {
      workspaces: { name: string; root: string; in_use: number }[];
    };
    const kept = workspaces.find((one) => one.root === root);
    const table = await peer.must(['workspaces']);

    const removal = await peer.must(['workspaces', 'rm', kept?.name ?? '']);
    const secondRemoval = await peer.run(['workspaces', 'rm', kept?.name ?? '']);
    const nextCommand = await onPeer('cat src/a.txt');
    const removalOfAll = (await peer.json(['workspaces', 'rm'])) as { removed: string[] };
    rmSync(root, { recursive: true });
    return { kept, table, removal, secondRemoval, nextCommand, removalOfAll };
  });

  it('workspaces are listed where they are kept', async () => {
    const { kept, table } = await listedAndRemoved();
    expect(kept).toMatchObject({ origin: 'origin', in_use: 0 });
    expect(table).toContain(kept?.name);
  });

  it('`workspaces rm` removes a workspace by its name, once', async () => {
    const { kept, removal, secondRemoval } = await listedAndRemoved();
    expect(removal).toContain(`removed ${kept?.name}`);
    expect(secondRemoval).toMatchObject({ code: 1 });
    expect(secondRemoval.stdout.toString()).toContain('nothing was removed');
  });

  it('the next command makes a removed workspace anew', async () => {
    const { nextCommand } = await listedAndRemoved();
    expect(nextCommand.stdout.toString()).toBe('edited\n');
  });

  it('`workspaces rm` needs no name', async () => {
    const { removalOfAll } = await listedAndRemoved();
    expect(removalOfAll.removed.length).toBeGreaterThan(0);
  });
});
