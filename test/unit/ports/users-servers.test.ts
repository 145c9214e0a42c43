import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { defaultClassLists } from '../../../src/commands/rules/classes/class-lists.ts';
import { system } from '../../../src/platform/system/this-system.ts';
import { type Holder, PortHolders } from '../../../src/ports/port-holders.ts';
import { UsersServers } from '../../../src/ports/users-servers.ts';
import type { JobId } from '../../../src/util/ids.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const HOLDER = 'holder' as JobId;
const PORT = 3000;

async function listeningProcess(): Promise<{ readonly pid: number; readonly port: number }> {
  const program = `const server = net.createServer().listen(0, '127.0.0.1', () =>
    process.stdout.write(String(server.address().port)))`;
  const child = spawn(process.execPath, ['-e', program]);
  onTestFinished(() => void child.kill());
  return { pid: child.pid ?? 0, port: Number(await once(child.stdout, 'data')) };
}

it('the port of a job is told from that of another process', async () => {
  const [ofJob, other] = await Promise.all([listeningProcess(), listeningProcess()]);
  const running = () => [{ job: HOLDER, attempt: 1, leaderPid: ofJob.pid }];
  const holders = new PortHolders({ running, tunnelAt: () => null });

  expect(Object.fromEntries(await holders.of([ofJob.port, other.port]))).toEqual({
    [ofJob.port]: { kind: 'jobs', jobs: [HOLDER] },
    [other.port]: { kind: 'no job' },
  });
});

it('a port that is opened anew during the search for its process is taken for no server', async () => {
  onTestFinished(() => void vi.restoreAllMocks());
  vi.spyOn(system, 'listeningPorts')
    .mockResolvedValueOnce(new Map([[PORT, 'first']]))
    .mockResolvedValueOnce(new Map([[PORT, 'second']]));
  const running = () => [{ job: HOLDER, attempt: 1, leaderPid: null }];

  expect((await new PortHolders({ running, tunnelAt: () => null }).of([PORT])).size).toBe(0);
});

// The holder has the port itself (`jobs`), or it leads back to the holder's origin (`way back`).
// `second` is a work tree of the repository `main`, and `other` is another repository.
it.each([
  { kind: 'jobs', cwd: 'main/api', isNestedInHolder: false, isServer: false },
  { kind: 'jobs', cwd: 'second/api', isNestedInHolder: false, isServer: false },
  { kind: 'jobs', cwd: 'main/client', isNestedInHolder: false, isServer: true },
  { kind: 'jobs', cwd: 'other/api', isNestedInHolder: false, isServer: true },
  { kind: 'jobs', cwd: 'main/api', isNestedInHolder: true, isServer: true },
  { kind: 'way back', cwd: 'other/api', isNestedInHolder: false, isServer: false },
  { kind: 'way back', cwd: 'other/api', isNestedInHolder: true, isServer: true },
] as const)(
  'a port that `cargo run` in main/api holds may be a server for another `cargo run`: %j',
  async ({ kind, cwd, isNestedInHolder, isServer }) => {
    const root = folder();
    writeTree(root, {
      'main/.git/worktrees/second/commondir': '../..\n',
      'second/.git': `gitdir: ${root}/main/.git/worktrees/second\n`,
      'other/.git/HEAD': '',
      'main/api/Cargo.toml': '',
      [`${cwd}/Cargo.toml`]: '',
    });
    const line = 'cargo run';
    const known = { command: line, cwd: join(root, 'main/api') };
    const options = {
      machineLists: defaultClassLists,
      knownJob: () => ({ ...known, isSlotless: false, isInBatch: false }),
      shownCommand: () => line,
      ancestorsOf: () => (isNestedInHolder ? [HOLDER] : []),
    };
    const holder: Holder = { kind, jobs: [HOLDER] };
    const servers = new UsersServers(options, { of: async () => new Map([[PORT, holder]]) });

    const spec = { command: { kind: 'line', line }, cwd: join(root, cwd) } as const;
    const found = await servers.among([PORT], { job: 'asking' as JobId, spec });
    expect(found.has(PORT)).toBe(isServer);
  },
);
