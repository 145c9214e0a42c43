// An agent's session in a new work tree: what its first command takes, and what the copy that is
// sent ahead of that costs a command that runs here meanwhile.
import { readFileSync, rmSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import {
  addWorkTree,
  bySsh,
  checkDependenciesArrived,
  editAndRun,
  onSettledDisk,
  settleDisk,
} from './checkout.mjs';
import { byMeshwork } from './daily-work.mjs';
import { check, inTurns } from './programs.mjs';
import { writeFiles } from './projects.mjs';
import { mean, median, sum } from './report.mjs';
import { meshwork, ONLY_THERE, openSession, settle, whileBusy } from './testbed.mjs';
import { handOver } from './turns.mjs';

/** How long an agent reads before its first command. */
export const READING_MS = 30_000;
const TRIES_OF_CHOICE = 5;
const BUSY_LOOPS = 3;
/** A copy rests while commands run here, so it may take many times as long as usual. */
const COPY_MS_MAX = 300_000;
const COMMANDS_ALONE = 3;

const CHECK_FILE = 'hashes.test.mjs';
const CHECK = ['node', '--test', CHECK_FILE];
/** A fixed amount of work, of about a second. */
const CHECK_TEXT = `import { pbkdf2Sync } from 'node:crypto';
import { test } from 'node:test';
test('hashes', () => void pbkdf2Sync('a', 'b', 1_500_000, 64, 'sha512'));
`;

/** As on a user's day: this machine is busy, so meshwork itself sends a check to the other node. */
async function letMeshworkChoose(bed, project) {
  const words = meshwork('run', '--auto', '--json', '--', ...CHECK);
  await whileBusy(bed.here, BUSY_LOOPS, async () => {
    let run;
    for (let tries = 0; tries < TRIES_OF_CHOICE && run?.executed_on !== 'there'; tries++) {
      await settle();
      run = JSON.parse(await bed.here.run(words, { cwd: project }));
    }
    check(run.executed_on === 'there', `meshwork has not chosen the other node: ${run.route}`);
  });
}

const loggedLines = ({ path }, message) =>
  readFileSync(path('here', 'daemon.log'), 'utf8')
    .split('\n')
    .filter((line) => line.includes(message));

/** It asks the log, since a copy would work with no command beside it while its files were counted. */
const wasSentAhead = (bed, root) =>
  loggedLines(bed, 'project sent ahead').some((line) => line.includes(`"${root}"`));

export class SessionTimer {
  /** Whether a copy has been sent ahead of a first command. Older builds send none. */
  sendsAhead = false;
  #workTrees = 0;

  constructor(bed, project) {
    this.bed = bed;
    this.project = project;
  }

  /** Gives the other node the project itself, by meshwork and by rsync. */
  static async prepare(bed, project) {
    writeFiles(project, [[CHECK_FILE, CHECK_TEXT]]);
    for (const by of [byMeshwork, bySsh]) await by(bed, project, 'true');
    await letMeshworkChoose(bed, project);
    await handOver();
    return new SessionTimer(bed, project);
  }

  whyNoCopy() {
    return loggedLines(this.bed, 'project not sent ahead').at(-1) ?? 'no copy has arrived ahead';
  }

  async #addWorkTree() {
    const root = await addWorkTree(this.bed, this.project, `session-${++this.#workTrees}`);
    await settleDisk(this.bed, root);
    return root;
  }

  /**
   * The wait keeps the turn: a copy may be under way in it, so nothing else may be timed.
   * @returns the median times of the first command, by `cluster_bash` and by ssh
   */
  timeFirstCommands(rounds, waitMs) {
    const { bed, project } = this;
    let root, session;
    const byClusterBash = async (_bed, cwd, command) =>
      (await session.call('cluster_bash', { command, cwd, requires: ONLY_THERE })).stdout;
    const [ours, theirs] = editAndRun(bed, () => root, project, byClusterBash);

    const prepare = async () => {
      root = await this.#addWorkTree();
      session = await openSession(bed, root);
      await delay(waitMs);
      this.sendsAhead ||= wasSentAhead(bed, root);
      ours.prepare();
    };
    const verify = async (round, printed) => {
      ours.verify(round, printed);
      await checkDependenciesArrived(bed, root);
      await session.close();
    };
    const verifyAndMakeRoom = (round, printed) => {
      theirs.verify(round, printed);
      rmSync(`${root}.copy`, { recursive: true });
    };
    return inTurns({ rounds }, [
      { ...ours, prepare, verify },
      ...onSettledDisk(bed, () => root, [{ ...theirs, verify: verifyAndMakeRoom }]),
    ]);
  }

  async #timeCheckHere() {
    const began = performance.now();
    await this.bed.here.run(meshwork('run', '--local', '--', ...CHECK), { cwd: this.project });
    return performance.now() - began;
  }

  async #timeChecksAlone() {
    const times = [];
    while (times.length < COMMANDS_ALONE) times.push(await this.#timeCheckHere());
    return times;
  }

  /**
   * Checks run back to back from the opening of the session until its copy has arrived, so all of
   * the copy's work lies beside one of them. No command runs in the work tree itself.
   */
  async #timeChecksBesideCopy(root) {
    const { bed } = this;
    const session = await openSession(bed, root);
    const times = [];
    while (!wasSentAhead(bed, root)) {
      check(sum(times) < COPY_MS_MAX, 'no copy has arrived while commands ran here');
      times.push(await this.#timeCheckHere());
    }
    check(times.length > 0, 'the copy had arrived before a command began');
    await checkDependenciesArrived(bed, root);
    await session.close();
    return times;
  }

  /** @returns the medians of the rounds' mean times, and how many `commands` ran beside a copy */
  async timeBesideCopies(rounds) {
    const alone = [];
    const beside = [];
    for (let round = 0; round < rounds; round++) {
      const root = await this.#addWorkTree();
      alone.push(await this.#timeChecksAlone());
      beside.push(await this.#timeChecksBesideCopy(root));
      await handOver();
    }
    const [aloneMs, besideMs] = [alone, beside].map((times) => median(times.map(mean)));
    return { aloneMs, besideMs, commands: beside.flat().length };
  }
}
