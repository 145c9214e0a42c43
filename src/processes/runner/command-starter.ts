import { attemptName, type Logger } from '../../util/index.ts';
import { reportIfBlocked, throughShell } from '../../platform/files/user-files.ts';
import type { TerminalSize } from '../../protocol/jobs/job-spec.ts';
import type { ControlGroup } from '../control-group.ts';
import type { ControlGroups } from '../control-groups.ts';
import type { ForkWrapper, ProcessOrder, StartRequest } from '../launch-description.ts';
import { closeQuietly, type PipePool } from '../pipe-pool.ts';
import {
  failed,
  isNotStarted,
  type NotStarted,
  type Program,
  ProgramFinder,
} from '../program-search.ts';
import { pipesNeeded, spawnCommand, type Spawned } from '../spawn.ts';
import { spawnTerminal } from '../terminal.ts';
import type { ClusterLaunch } from './cluster/launch.ts';

export interface StartResources {
  readonly pool: PipePool;
  readonly groups: ControlGroups;
  readonly log: Logger;
}

/** A command that waits for its process. It may be resized or ended meanwhile. */
interface WaitingCommand {
  readonly order: ProcessOrder;
  /** Null if the command gets pipes. */
  readonly terminalSize: () => TerminalSize | null;
  readonly isEnded: () => boolean;
  /** The search for the program waits for a folder that does not answer; `text` says which. */
  readonly onSearchHangs: (text: string) => void;
  readonly onSearchOver: () => void;
}

export class CommandStarter {
  readonly #resources: StartResources;
  readonly #launch: ClusterLaunch | null;
  readonly #programs = new ProgramFinder();
  #cgroup: ControlGroup | null = null;
  #giveUpSearch: (() => void) | null = null;

  constructor(resources: StartResources, launch: ClusterLaunch | null) {
    this.#resources = resources;
    this.#launch = launch;
  }

  /** The control group of the attempt's processes; null if they have none. */
  get cgroup(): ControlGroup | null {
    return this.#cgroup;
  }

  /** Makes `start` return null, if it is searching for a program now. */
  giveUpSearch(): void {
    this.#giveUpSearch?.();
  }

  /** @returns null if the command was ended before it had a process */
  async start(command: WaitingCommand): Promise<Spawned | null> {
    const mayBeStale = this.#programs.remembersPrograms;
    const program = await this.#findProgram(command);
    if (program === null) return null;
    if (isNotStarted(program)) return this.#launch === null ? program : blamingLauncher(program);

    const fault = this.#launch === null ? null : await this.#launch.prepare();
    if (fault !== null) return failed(fault);

    const request = { order: command.order, program, wrapFork: this.#chooseCgroup(command.order) };
    const size = command.terminalSize();
    if (size !== null) return spawnTerminal(request, size, this.#resources.log);

    const spawned = await this.#spawnWithPipes(request, command.isEnded);
    if (spawned === null || spawned.kind === 'spawned' || !mayBeStale) return spawned;

    // An earlier item may have removed the program or the directory that was found for it.
    this.#programs.forget();
    return this.start(command);
  }

  async #findProgram(command: WaitingCommand): Promise<Program | NotStarted | null> {
    const { order } = command;
    const givenUp = new Promise<null>((resolve) => (this.#giveUpSearch = () => resolve(null)));
    const search = () => Promise.race([this.#programs.find(order), givenUp]);
    let hasHung = false as boolean;
    const onHang = (text: string): void => {
      hasHung = true;
      command.onSearchHangs(text);
    };
    const found = await reportIfBlocked(search, order.cwd, onHang).finally(command.onSearchOver);
    if (found === null || isNotStarted(found)) return found;

    // A folder that hung once may hang again, so a shell enters it instead of `spawn`, which would
    // block this thread. Starting a command on a terminal does not block anyway.
    const needsShell = hasHung && order.terminal === null;
    if (!needsShell) return found;
    return { ...throughShell(order.cwd, found.file, found.args), argv0: '/bin/sh' };
  }

  /** @returns what puts the new process into the control group, if the attempt gets one */
  #chooseCgroup(order: ProcessOrder): ForkWrapper {
    const { groups } = this.#resources;
    const cgroup = order.contain ? groups.groupOf(attemptName(order)) : null;
    this.#cgroup = cgroup;
    if (cgroup === null) return (fork) => fork();
    return (fork) => groups.forkInside(cgroup, fork, () => (this.#cgroup = null));
  }

  async #spawnWithPipes(request: StartRequest, isEnded: () => boolean): Promise<Spawned | null> {
    const { pool, log } = this.#resources;
    const pipes = await pool.take(pipesNeeded(request.order));
    if (!isEnded()) return spawnCommand(request, pipes, log);

    for (const { readFd, writeFd } of pipes ?? []) {
      closeQuietly(readFd, log);
      closeQuietly(writeFd, log);
    }
    return null;
  }
}

/** With exit code 127, a missing launcher would look as if the user's own program were missing. */
function blamingLauncher(why: NotStarted): NotStarted {
  if (why.kind !== 'not_executable') return why;
  return failed(`exec.launcher cannot be started (${why.message}). Nothing was run.`);
}
