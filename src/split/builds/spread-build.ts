// Spreads the compilations of a split run over the nodes. Begin here; docs/builds.md has the user's
// view. This lives in the run's first process, and asks the daemon nothing until a catcher calls.
// ARCHITECTURE.md follows a spread build through the files of this folder.
import { realpathSync } from 'node:fs';
import { basename } from 'node:path';
import { err, messageOf, type Result } from '../../util/index.ts';
import { ifThere, UNREADABLE } from '../../platform/files/if-there.ts';
import { limitsOf, ownLimits } from '../../platform/system/limits.ts';
import { connectNextDaemon } from '../../client/api-client.ts';
import type { ApiClient, Home, JobSpec } from '../../client/types.ts';
import { withoutCatchers } from '../catching.ts';
import { lineOf } from '../shell-lines.ts';
import type { SplitFacts } from '../split-facts.ts';
import {
  type BuildCatchers,
  COMPILER_NAME,
  installBuildCatchers,
} from './catching/build-catchers.ts';
import { BuildAdvice } from './build-advice.ts';
import { BuildLog } from './build-log.ts';
import { BuildNodes } from './build-nodes.ts';
import { planCcache, planTool } from './tools/build-tools.ts';
import {
  type CaughtProgram,
  CaughtPrograms,
  COMPILER_VARIABLES,
  type ProgramCall,
} from './catching/caught-programs.ts';
import { CompileQueue } from './compile-queue.ts';
import { type Compilation, readCompilation } from './compilers/compiler-arguments.ts';
import { CompilerSurveys } from './compilers/compiler-surveys.ts';
import type { KeptCause } from './kept-causes.ts';
import { LocalSteps } from './tools/local-steps.ts';
import { NodeProofs } from './compilers/node-proof.ts';
import { ProgramLookups } from './catching/program-lookups.ts';

/** A compiler that is a link to one of these is already spread as the user wants it. */
const OTHER_SPREADERS: readonly string[] = ['distcc', 'icecc', 'sccache'];
/** A compiler may fail by these options of `ulimit`, and would not on another node. */
const COMPILER_LIMITS: readonly string[] = ['d', 'f', 's', 't', 'v'];
const CMAKE_BY_PATH = /\/bin\/cmake['"]?\s/;
const BUILDER_BY_PATH = /\/bin\/(?:g?make|ninja)\b/;

interface CommandEnd {
  readonly tookMs: number;
  readonly isCancelled: boolean;
  /** What to say if a build tool ran and compiled nothing; null if that needs no notice. */
  readonly noticeIfInVain: string | null;
}

interface Spreading {
  readonly nodes: BuildNodes;
  readonly surveys: CompilerSurveys;
  readonly proofs: NodeProofs;
  readonly queue: CompileQueue;
}

export class SpreadBuild {
  readonly #home: Home;
  readonly #run: JobSpec;
  readonly #project: string;
  readonly #catchers: BuildCatchers;
  readonly #programs: CaughtPrograms;
  readonly #localSteps: LocalSteps;
  readonly #lookups: ProgramLookups;
  readonly #log = new BuildLog();
  readonly #advice = new BuildAdvice();
  #api: ApiClient | null = null;
  /** A text says why the build runs whole. Null until the first call. */
  #spreading: Promise<Spreading | string> | null = null;

  /**
   * @param run the user's job, with its batch
   * @param project the path of its root
   */
  constructor(home: Home, run: JobSpec, project: string, session: string) {
    this.#home = home;
    this.#run = run;
    this.#project = project;
    this.#catchers = installBuildCatchers(home, withoutCatchers(process.env));
    this.#localSteps = new LocalSteps(session, this.#catchers.stepShell);
    this.#lookups = new ProgramLookups(this.#catchers.lookups);
    this.#programs = new CaughtPrograms(session, (program) => {
      this.#onCall(program).catch((error: unknown) => {
        this.#log.note(`${basename(program.call.program)} ran uncaught: ${messageOf(error)}`);
        program.runUncaught();
      });
    });
  }

  /** What comes first in the command's PATH. A CMake that is not caught would note the catchers. */
  get pathFolders(): string[] {
    const { compilers, tools, launcher, which } = this.#catchers;
    const line = lineOf(this.#run.command);
    if (CMAKE_BY_PATH.test(line)) return [which, launcher];
    // Otherwise the catcher of the build tool adds the launcher, so that no other `env` is caught.
    return [which, ...compilers, tools, ...(BUILDER_BY_PATH.test(line) ? [launcher] : [])];
  }

  /**
   * Gives all slots back, once the command has ended.
   * @returns null if the command has called neither a compiler nor a build tool
   */
  async end({ tookMs, isCancelled, noticeIfInVain }: CommandEnd): Promise<SplitFacts | null> {
    this.#programs.close();
    const spreading = await this.#spreading;
    if (spreading === null) return null;

    if (typeof spreading === 'string') this.#noteAll(this.#advice.withoutNodes(spreading));
    else await this.#endSpreading(spreading, isCancelled);
    if (!isCancelled) this.#noteAll(this.#advice.onFailure());
    if (this.#advice.wasInVain && !isCancelled && noticeIfInVain !== null)
      this.#log.note(noticeIfInVain);

    this.#api?.close();
    return this.#log.facts(tookMs);
  }

  async #endSpreading(
    { nodes, surveys, proofs, queue }: Spreading,
    isCancelled: boolean,
  ): Promise<void> {
    await queue.close();
    if (!isCancelled) await surveys.ended();
    await proofs.save().catch((error: unknown) => {
      this.#log.note(`the compared objects could not be noted: ${messageOf(error)}`);
    });
    this.#noteAll(this.#advice.withNodes(nodes));
  }

  #noteAll(notices: readonly string[]): void {
    for (const notice of notices) this.#log.note(notice);
  }

  #begin(): Promise<Spreading | string> {
    this.#spreading ??= this.#findNodes().catch(messageOf);
    return this.#spreading;
  }

  async #findNodes(): Promise<Spreading | string> {
    const api = await connectNextDaemon(this.#home);
    this.#api = api;
    const nodes = await BuildNodes.find(api, this.#run);
    const { others, refusals } = nodes;
    if (others.length === 0) return ['no other node can take part', ...refusals].join('; ');

    const shared = { api, run: this.#run, log: this.#log };
    const proofs = new NodeProofs(this.#home, this.#project);
    const queue = new CompileQueue({ ...shared, nodes });
    const surveys = new CompilerSurveys({ ...shared, others, proofs }, () => queue.advance());
    return { nodes, surveys, proofs, queue };
  }

  async #onCall(program: CaughtProgram): Promise<void> {
    switch (program.call.kind) {
      case 'tool':
        return this.#onTool(program);
      case 'step':
        return this.#localSteps.run(program);
      case 'which':
        return this.#onWhich(program);
      default:
        return this.#onCompiler(program);
    }
  }

  #onWhich(which: CaughtProgram): void {
    const path = this.#lookups.answer(which.call.args[0] ?? '', which.call.env);
    if (path === null) which.runUncaught();
    else which.printPath(path);
  }

  async #onTool(tool: CaughtProgram): Promise<void> {
    const spreading = await this.#begin();
    const nodes = typeof spreading === 'string' ? null : spreading.nodes;
    const plan = planTool(tool.call, {
      catchers: this.#catchers,
      canSpread: nodes !== null,
      commandFolder: this.#run.cwd,
    });
    this.#advice.noteTool(plan);

    const { builder = null } = plan;
    if (nodes === null || builder === null) return tool.start(plan);

    await nodes.waitForFreshLoad();
    // Only make would be serial without meshwork, so only its failure may come from the added jobs.
    const becomesParallel = builder.kind === 'make' && nodes.freeSlots > 1;
    const options = await this.#localSteps.optionsFor(tool, plan, builder, nodes);
    const start = options.length === 0 ? plan : { ...plan, ...builder.place(options) };
    if (becomesParallel) this.#advice.noteEndWithAddedJobs(await tool.run(start));
    else tool.start(start);
  }

  async #onCompiler(file: CaughtProgram): Promise<void> {
    const { call } = file;
    const linkedTo = basename(ifThere(() => realpathSync.native(call.program), UNREADABLE) ?? '');
    if (linkedTo === 'ccache') return file.start(planCcache(call, this.#catchers));
    if (OTHER_SPREADERS.includes(linkedTo) || !isFileOfBuild(call)) return file.runUncaught();

    const spreading = await this.#begin();
    // Only after that wait is the last file's end known, if both reports have come in one read.
    this.#advice.noteFile(file);
    if (typeof spreading === 'string') return file.runUncaught();
    await this.#enqueue(file, spreading);
  }

  async #enqueue(file: CaughtProgram, { surveys, queue }: Spreading): Promise<void> {
    const compilation = compilationOf(file.call);
    if (!compilation.ok) this.#log.countKept(compilation.error);
    // A file that can begin here does not wait for what the nodes say of their compilers.
    if (!compilation.ok || queue.hasRoomHere) return queue.addForHere(file, null);

    const survey = await surveys.surveyFor(file, compilation.value);
    if (survey !== null) return queue.add(file, { ...survey, compilation: compilation.value });
    queue.addForHere(file, { kind: 'unknown compiler', subject: basename(file.call.program) });
  }
}

function compilationOf(call: ProgramCall): Result<Compilation, KeptCause> {
  const variable = COMPILER_VARIABLES.find((name) => call.env[name] !== '');
  if (variable !== undefined) return err({ kind: 'variable', subject: variable });
  const limit = loweredLimitOf(call);
  if (limit !== undefined) return err({ kind: 'limit', subject: limit });
  return readCompilation(call);
}

/** A limit that the command has lowered for this call. Only Linux tells that. */
function loweredLimitOf({ pid }: ProgramCall): string | undefined {
  const limits = limitsOf(pid);
  return COMPILER_LIMITS.find(
    (option) => (limits?.[option]?.soft ?? Infinity) < (ownLimits()[option]?.soft ?? 0),
  );
}

/** What configure tries out is about this machine, and is no file of the build. */
const isFileOfBuild = ({ program, args }: ProgramCall): boolean =>
  COMPILER_NAME.test(basename(program)) &&
  !args.some((word) => word === '/dev/null' || basename(word).startsWith('conftest'));
