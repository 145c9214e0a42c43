// The MCP tools that run commands, one at a time or as a batch.
import { assert } from '../util/assert.ts';
import type { Target } from '../client/types.ts';
import { parseHalt } from '../client/batch/halt.ts';
import { batchDocument } from './batch-report.ts';
import { runCommands } from './command-batch.ts';
import { batchSchema, runSchema } from './result-schemas.ts';
import { meshworkFailed, runDocument } from './run-report.ts';
import {
  bashArguments,
  batchArguments,
  offloadArguments,
  shellLineOf,
  toolOf,
  type PlacementArguments,
  type WaitArguments,
} from './tool-arguments.ts';
import type { Tool, ToolContext, ToolParts, ToolResult } from './tool.ts';

const RESULT_HELP = `The result is the command's own: return_code, stdout, stderr; executed_on and route say where it ran and why. Read \`notices\` first: they say what could mislead. \`changes\` lists what came back, what is held back and what was left there. Long output keeps its beginning and end, and a notice says how to read the rest.

A command that takes longer than wait_s goes on: state is then not "finished", return_code is null, and \`next\` says how to follow it by job_output. Do not start it again.`;

export function clusterBash(parts: ToolParts): Tool {
  return toolOf({
    name: 'cluster_bash',
    title: 'Run a command on the best machine',
    description: `Runs a shell command on the least-loaded capable machine of the user's own mesh, which may be this one. Use it for builds, test suites, compilers, linters, type checks and bulk file work that take more than about 5 seconds. With split true, a long test suite runs on all machines at once. Use the plain shell for git, docker, dev servers, package installs and quick commands.

Commands that act on this machine's state, and quick ones, stay here by themselves. A command leaves only for a machine that has the same platform and the same tool versions; otherwise it runs here and \`route\` says why. Within a project (a git work tree) its files go along as they are now, uncommitted edits included, and what the command changes comes back. Builds stay on the machine that made them if that has another platform or path; of these and of large git-ignored folders, what \`left_there\` names stays there unless \`outputs\` names it.

Pass an absolute cwd inside the project. Every call is a new shell: cd, variables and functions do not persist. stdin is empty. What the command leaves running when it exits is ended.

${RESULT_HELP} A failure on another machine that is about missing tools, variables, files or localhost: run it again with auto_route false before you edit code. reason "unknown" or "lost": it may have run.`,
    arguments: bashArguments,
    outputSchema: runSchema,
    readOnly: false,
    alwaysLoad: true,
    answer: ({ command, auto_route, split, ...placement }, context) =>
      runOne(parts, context, command, { kind: auto_route ? 'bash' : 'local' }, placement, split),
  });
}

export function offloadTo(parts: ToolParts): Tool {
  return toolOf({
    name: 'offload_to',
    title: 'Run a command on a named machine',
    description: `Runs a shell command on the machine that node_id names (its name, or the start of its id: see cluster_status), or refuses with the reason before anything runs. Use it where the user names a machine, or a command must run on that one.

cwd is an absolute directory here; within a project (a git work tree) its files go along, uncommitted edits included, and what the command changes comes back. Outside of one, the same path must exist there. Every call is a new shell; stdin is empty.

${RESULT_HELP}`,
    arguments: offloadArguments,
    outputSchema: runSchema,
    readOnly: false,
    alwaysLoad: false,
    answer: ({ command, node_id, ...placement }, context) =>
      runOne(parts, context, command, { kind: 'node', node: node_id }, placement),
  });
}

async function runOne(
  parts: ToolParts,
  context: ToolContext,
  command: string,
  target: Target,
  placement: PlacementArguments & WaitArguments,
  split?: boolean,
): Promise<ToolResult> {
  // Checked first, so that a bad command is refused before any directory is looked at.
  shellLineOf(command);
  const asked = { commands: [command], target, placement, halt: null, one: { split } };
  return runCommands(parts, context, asked, ({ entries: [entry], waitS }) => {
    assert(entry !== undefined, 'every command has an entry');
    const { run } = entry.outcome;
    const result = { document: runDocument(entry.outcome, waitS), isError: meshworkFailed(run) };
    return run.state === 'finished' || run.job_id === null ? result : { ...result, job: run.job_id };
  });
}

export function parallelExecute(parts: ToolParts): Tool {
  return toolOf({
    name: 'parallel_execute',
    title: 'Run many commands across the machines',
    description: `Runs independent shell commands (up to 2,000) at the same time, each on the least-loaded capable machine of the user's own mesh. Use it for test files one by one, shards, builds of several packages, or the same check over many inputs. The commands must not depend on each other or write the same files: their order is not fixed, and one does not see another's changes.

cwd, env, timeout_s, outputs and requirements count for every command. Pass an absolute cwd inside the project: its files go along as they are now, and changed ones come back. A command that is invalid or fails spoils only its own entry.

The results come in the order of the commands, each with its command, return_code, stdout and stderr. \`succeeded\` and \`failed\` count them. Where the whole is too long, failures keep their output first, and a notice names the file that holds every result. Read \`notices\` first.

What is not done after wait_s goes on in the background: \`unfinished\` counts those commands, their entries have a job_id and a state but no return_code, and job_output follows each. Do not start them again. halt ends or stops the batch after failures.`,
    arguments: batchArguments,
    outputSchema: batchSchema,
    readOnly: false,
    alwaysLoad: true,
    none: { notices: [], succeeded: 0, failed: 0, wall_ms: 0, ran_on: {}, results: [] },
    answer: ({ commands, halt: haltText = 'never', ...placement }, context) => {
      const halt = parseHalt(haltText);
      const asked = { commands, target: { kind: 'any' }, placement, halt: halt.ok ? halt.value : null } as const;
      return runCommands(parts, context, asked, ({ entries, ...facts }) => {
        const openFile = () => parts.files.create(`batch-${Date.now().toString(36)}-${process.pid}-${++batches}.jsonl`);
        const nothingRan = entries.every(({ outcome }) => meshworkFailed(outcome.run));
        return { document: batchDocument(entries, { ...facts, openFile }), isError: nothingRan };
      });
    },
  });
}

/** Makes the file names of this server's batches unique. */
let batches = 0;
