// A build that gets enough jobs to keep the whole mesh busy may use them only for compilations.
// Links and all other steps run here, so no more of them may run at once than this machine has
// slots. For that, ninja gets a pool, and make a shell that waits for its turn.
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { withoutJobServer } from '../../../protocol/jobs/inherited-variables.ts';
import type { BuildNodes } from '../build-nodes.ts';
import { FILES_PER_SLOT } from '../compile-queue.ts';
import { kindOfStep } from './build-steps.ts';
import type { Builder, NinjaBuilder } from './builders.ts';
import type { CaughtProgram, StartChanges } from '../catching/caught-programs.ts';
import { copyWithPool } from './ninja-manifest.ts';

/**
 * An object that waits for its node's proof takes up one of the build's jobs, and the proof waits
 * for a slot here. With this many spare jobs, the node goes on compiling meanwhile.
 */
const JOBS_FOR_HELD_OBJECTS = 8;

type Slots = Pick<BuildNodes, 'freeSlots' | 'slotsHere'>;

export class LocalSteps {
  readonly #session: string;
  readonly #stepShell: string;
  /** The steps of make that wait for their turn. The build's number of jobs bounds them. */
  readonly #waiting: (() => void)[] = [];
  #runningCount = 0;
  #runningMax = 1;

  constructor(session: string, stepShell: string) {
    this.#session = session;
    this.#stepShell = stepShell;
  }

  /**
   * The options that give a builder its number of jobs.
   * @param start how the tool will start, apart from these
   * @returns none if its local steps can't be held back
   */
  async optionsFor(
    tool: CaughtProgram,
    start: StartChanges,
    builder: Builder,
    { freeSlots, slotsHere }: Slots,
  ): Promise<string[]> {
    if (freeSlots <= slotsHere) return [`-j${freeSlots}`];

    const slotsThere = freeSlots - slotsHere;
    const jobs = `-j${slotsHere + FILES_PER_SLOT * slotsThere + JOBS_FOR_HELD_OBJECTS}`;
    if (builder.kind === 'make') {
      this.#runningMax = slotsHere;
      return [jobs, `SHELL=${this.#stepShell}`];
    }
    // ninja renews only the manifest that it reads, which will be the copy.
    if (!(await tool.renewManifest(start.env, builder))) return [];
    const copy = this.#copyManifest(builder, slotsHere);
    return copy === null ? [] : [jobs, '-f', copy];
  }

  /** Runs a line that make has given to its shell, once its turn has come. */
  async run(step: CaughtProgram): Promise<void> {
    const { args, env } = step.call;
    const line = args.at(-1) ?? '';
    const catchesByName = false;
    if (kindOfStep(line, catchesByName) !== 'work') return step.startStep();

    if (this.#runningCount < this.#runningMax) this.#runningCount += 1;
    else await new Promise<void>((begin) => this.#waiting.push(begin));
    try {
      await step.runStep({
        MAKEFLAGS: this.#withoutAddedOptions(env.MAKEFLAGS),
        MFLAGS: this.#withoutAddedOptions(env.MFLAGS),
      });
    } finally {
      this.#passTurnOn();
    }
  }

  #passTurnOn(): void {
    const next = this.#waiting.shift();
    if (next === undefined) this.#runningCount -= 1;
    else next();
  }

  /** A step may start the make of another project, which has its own shell and may be serial. */
  #withoutAddedOptions(flags: string): string {
    return withoutJobServer({ MAKEFLAGS: flags }, () => 1)
      .MAKEFLAGS.replace(/(?:^| )-j\d*(?= |$)/, '')
      .replace(` SHELL=${this.#stepShell}`, '')
      .replace(/ --$/, '');
  }

  #copyManifest({ tree, manifest, catchesByName }: NinjaBuilder, depth: number): string | null {
    return copyWithPool(manifest, {
      tree,
      folder: mkdtempSync(join(this.#session, 'ninja-')),
      depth,
      isSpread: (command) => kindOfStep(command, catchesByName) === 'compilation',
    });
  }
}
