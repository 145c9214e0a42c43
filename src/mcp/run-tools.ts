// The MCP tools that run commands, one at a time or as a batch.
import { assert } from '../util/index.ts';
import { parseHalt } from '../client/batch/halt.ts';
import { batchDocument } from './batch-report.ts';
import { runCommands, type CommandsAsked } from './command-batch.ts';
import { batchSchema, runSchema } from './result-schemas.ts';
import { meshworkFailed, runDocument } from './run-report.ts';
import { bashArguments, batchArguments, offloadArguments, shellLineOf } from './tool-arguments.ts';
import { type ToolResult, toolOf, type ToolCall } from './tool.ts';

export const clusterBash = toolOf({
  name: 'cluster_bash',
  title: 'Run a command on the best machine',
  description: `Runs a shell command on the least-loaded capable machine of the user's own mesh, which may be this one. Use it for builds, tests and linters over about 5 seconds; use the plain shell for git, docker, servers, installs and quick commands. With split true, a long test suite runs on all machines at once. The project's files go along, and changes come back. Every call is a new shell with empty stdin, and what it leaves running is ended.

Read \`notices\` first. If state is not "finished", the command goes on: follow \`next\`, and do not start it again. If it fails on another machine for missing tools, variables, files or localhost, run it with auto_route false before you edit code.`,
  arguments: bashArguments,
  outputSchema: runSchema,
  readOnly: false,
  alwaysLoad: true,
  answer: ({ command, auto_route, split, ...placement }, call) =>
    runOne(call, command, { target: { kind: auto_route ? 'bash' : 'local' }, placement, one: { split } }),
});

export const offloadTo = toolOf({
  name: 'offload_to',
  title: 'Run a command on a named machine',
  description: `As cluster_bash, but on the machine that node_id names, or it refuses with the reason. Use it where the user names a machine.`,
  arguments: offloadArguments,
  outputSchema: runSchema,
  readOnly: false,
  answer: ({ command, node_id, ...placement }, call) =>
    runOne(call, command, { target: { kind: 'node', node: node_id }, placement, one: {} }),
});

function runOne(call: ToolCall, command: string, asked: Omit<CommandsAsked, 'commands' | 'halt'>): Promise<ToolResult> {
  // Checked first, so that a bad command is refused before any directory is looked at.
  shellLineOf(command);
  return runCommands(call, { ...asked, commands: [command], halt: null }, ({ entries: [entry], waitS }) => {
    assert(entry !== undefined, 'every command has an entry');
    const { run } = entry.outcome;
    const result = { document: runDocument(entry.outcome, waitS), isError: meshworkFailed(run) };
    return run.state === 'finished' || run.job_id === null ? result : { ...result, job: run.job_id };
  });
}

export const parallelExecute = toolOf({
  name: 'parallel_execute',
  title: 'Run many commands across the machines',
  description: `As cluster_bash for up to 2,000 commands at once, spread over the machines. They must not depend on each other or write the same files. Results come in the order given. Those unfinished after wait_s go on: follow each by job_output, and do not start them again.`,
  arguments: batchArguments,
  outputSchema: batchSchema,
  readOnly: false,
  alwaysLoad: true,
  none: { notices: [], succeeded: 0, failed: 0, wall_ms: 0, ran_on: {}, results: [] },
  answer: ({ commands, halt: haltText = 'never', ...placement }, call) => {
    const halt = parseHalt(haltText);
    const asked = { commands, target: { kind: 'any' }, placement, halt: halt.ok ? halt.value : null } as const;
    return runCommands(call, asked, ({ entries, ...facts }) => {
      const openFile = () => call.files.create(`batch-${Date.now().toString(36)}-${process.pid}-${++batches}.jsonl`);
      const nothingRan = entries.every(({ outcome }) => meshworkFailed(outcome.run));
      return { document: batchDocument(entries, { ...facts, openFile }), isError: nothingRan };
    });
  },
});

/** Makes the file names of this server's batches unique. */
let batches = 0;
