import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { StoredMap } from '../../../../src/sync/files/stored-map.ts';
import { type GitAgreed, GitRound } from '../../../../src/sync/repository/git-round.ts';
import { type GitChange, prepareGitChange } from '../../../../src/sync/repository/git-shelf.ts';
import { GitEndpoint } from '../../../../src/sync/repository/git-endpoint.ts';
import type { GitCall } from '../../../../src/sync/repository/git-link.ts';
import { GIT_PIECE_BYTES, gitFingerprintsSchema } from '../../../../src/protocol/sync/git-calls.ts';
import { KeyedQueue } from '../../../../src/util/keyed-queue.ts';
import { NO_GIT_MAINTENANCE } from '../../../fixtures/round-trips.ts';

export const START = 'git init -q -b main; seq 9 > a; echo 1 > b; git add .; git commit -qm start';
const ASK = `git status --porcelain -b; git for-each-ref refs/heads refs/tags refs/remotes refs/notes; git ls-files -s -v
  git stash list --format='%H %gs'; git rev-parse -q --verify HEAD || true`;

interface RoundOptions {
  /** Whose files are copied over those of the other side. */
  readonly files?: 'here' | 'there' | 'none';
  readonly mode?: 'full' | 'outward' | 'overwrite';
  readonly isHeld?: boolean;
  readonly bytesMax?: number;
  /** Runs where a round decides about files. */
  readonly deciding?: (round: GitRound) => unknown;
  /** Runs in the place of the files' part. */
  readonly between?: (round: GitRound) => unknown;
}

const throughJson = <T>(value: T): T => JSON.parse(JSON.stringify(value)) as T;

/**
 * A folder and a node's tree of it in one process. `tar` stands in for the files' part of a round.
 */
export class TwoFolders {
  readonly top = realpathSync(mkdtempSync(join(tmpdir(), 'git-round-')));
  readonly told: string[] = [];
  readonly shelf: { change: GitChange; waits: string | null }[] = [];
  readonly calls: string[] = [];
  readonly env = { PATH: process.env['PATH'] ?? '', HOME: join(this.top, 'home') };
  repositories = [''];
  sides = { here: this.side('here'), there: this.side('there') };
  /** Stands between the origin and the node. */
  wrap: (call: GitCall) => GitCall = (call) => call;

  constructor() {
    for (const name of ['here', 'there', 'home']) mkdirSync(join(this.top, name));
    writeFileSync(join(this.top, 'home/.gitconfig'), '[protocol "file"]\nallow = always\n');
    onTestFinished(() => rmSync(this.top, { recursive: true, force: true }));
  }

  static async after(line = START): Promise<TwoFolders> {
    const two = new TwoFolders();
    two.here(line);
    await two.round({ files: 'here' });
    return two;
  }

  side(side: 'here' | 'there', env: Record<string, string> = this.env): GitEndpoint {
    return new GitEndpoint({
      root: join(this.top, side),
      scratch: join(this.top, `scratch-${side}`),
      env,
      side,
    });
  }

  readonly here = (line: string): string => this.sh('here', line);
  readonly there = (line: string): string => this.sh('there', line);

  sh(folder: string, line: string): string {
    const who = {
      GIT_AUTHOR_NAME: 'A',
      GIT_AUTHOR_EMAIL: 'a@b',
      GIT_COMMITTER_NAME: 'A',
      GIT_COMMITTER_EMAIL: 'a@b',
    };
    const env = { ...this.env, ...who, ...NO_GIT_MAINTENANCE, GIT_EDITOR: 'true' };
    return execFileSync('sh', ['-ec', line], {
      cwd: join(this.top, folder),
      env,
      encoding: 'utf8',
      stdio: 'pipe',
    });
  }

  copy(from: 'here' | 'there'): void {
    const to = from === 'here' ? 'there' : 'here';
    this.sh(
      to,
      `find . -name .git -prune -o ! -type d -exec rm {} +; tar -C ../${from} --exclude=.git -cf - . | tar -xf -`,
    );
  }

  async round({
    files = 'none',
    mode = 'full',
    isHeld = false,
    bytesMax = 1e9,
    deciding,
    between,
  }: RoundOptions = {}): ReturnType<GitRound['afterPlacing']> {
    const { here, there } = this.sides;
    // An executor serves the calls for one tree in their order.
    const calls = new KeyedQueue();
    const call: GitCall = async (args, body = new Uint8Array(0)) => {
      this.calls.push((args as { request: { kind: string } }).request.kind);
      const answer = await calls.run('tree', () => there.serve(throughJson(args), body));
      expect(Math.max(body.length, answer.body.length)).toBeLessThanOrEqual(GIT_PIECE_BYTES);
      return { value: throughJson(answer.value), body: answer.body };
    };
    this.calls.length = 0;
    const round = await GitRound.open({
      withheld: () => new Map(),
      mayBeSecret: () => false,
      here,
      there: this.wrap(call),
      fingerprints: {
        here: here.fingerprints(this.repositories),
        there: gitFingerprintsSchema.parse(throughJson(there.fingerprints(this.repositories))),
      },
      agreed: new StoredMap<GitAgreed>(join(this.top, 'agreed')),
      nodeName: 'n1',
      mode,
      bytesMax,
      notify: (_kind, notice) => this.told.push(notice),
      shelve: (change, waits) => this.shelf.push({ change: throughJson(change), waits }),
    });
    await deciding?.(round);
    await round.beforePlacing({ isHeld, isOnOtherBranch: round.isOnOtherBranch(false) });
    if (files !== 'none') this.copy(files);
    await between?.(round);
    return round.afterPlacing();
  }

  /** Runs a line there, as a job, and brings it home. */
  async job(line: string): ReturnType<GitRound['afterPlacing']> {
    this.there(line);
    return this.round({ files: 'there' });
  }

  async take(
    change: GitChange | undefined,
    direction: 'apply' | 'undo',
  ): Promise<GitChange | string | null> {
    if (change === undefined) throw new Error('the shelf has no such change');
    const prepared = await prepareGitChange(this.sides.here, change, direction, (notice) =>
      this.told.push(notice),
    );
    return prepared.ok ? prepared.value.carryOut() : prepared.error;
  }

  log(ref = 'HEAD'): string[] {
    return this.here(`git log --format=%s ${ref} --`).trimEnd().split('\n');
  }

  /** Also checks that both repositories are sound, and that rounds have come to rest. */
  async expectAlike(notices: readonly RegExp[] = []): Promise<void> {
    expect(this.told).toEqual(notices.map((notice) => expect.stringMatching(notice)));
    for (const folder of this.repositories) {
      const [here, there] = ['here', 'there'].map((side) =>
        this.sh(join(side, folder), `git fsck --no-dangling >&2; ${ASK}`),
      );
      expect(there).toBe(here);
    }
    expect(await this.round()).toEqual({ isSettled: true, hasMovedHere: false });
    await this.round();
    expect(this.calls).toEqual([]);
  }
}
