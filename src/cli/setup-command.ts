import { dirname } from 'node:path';
import { Argument } from 'commander';
import { escapeControls, MeshError, cliCommand } from '../util/index.ts';
import {
  ensureHome,
  type Home,
  missingFolders,
  noteMadeFolders,
  resolveHome,
  tidyMadeFolders,
} from '../client/home-paths.ts';
import { type AgentByHand, AGENTS_BY_HAND, stepsByHand } from '../agents/setup/by-hand.ts';
import type { CliCommand, CliContext } from './command-context.ts';
import { colourWanted, printAnswer, printLine } from './output/print.ts';
import { painter } from './output/text-table.ts';
import { requireConsent } from './output/questions.ts';

type Agent = 'claude' | 'codex' | AgentByHand;
const AGENTS: readonly Agent[] = ['claude', 'codex', ...AGENTS_BY_HAND];

interface SetupCommandOptions {
  readonly yes?: boolean;
  readonly remove?: boolean;
  readonly statusLine?: boolean;
}

export function addSetupCommand(program: CliCommand): void {
  program
    .subcommand(
      'setup',
      "have heavy commands of a coding agent wait for a slot, here or on the best node; asks before it changes the agent's settings",
    )
    .addArgument(
      new Argument(
        '<agent>',
        'for others than Claude Code and Codex, it only says what to put where',
      ).choices(AGENTS),
    )
    .option('--yes', 'ask nothing: for scripts')
    .option('--remove', 'take out what setup added')
    .option(
      '--status-line',
      "have Claude Code's status line show the slots of this machine, if it has none",
    )
    .example('meshwork setup claude')
    .runs(setupCommand);
}

/**
 * `setup`: makes the changes that the user agrees to, then tests the agent's hook. `--remove` tests
 * nothing.
 */
async function setupCommand(
  context: CliContext,
  agent: Agent,
  options: SetupCommandOptions,
): Promise<void> {
  const { agentClients, describeSandbox, makeChanges, testHook } =
    await import('../agents/setup/setup.ts');
  const { remove: isRemoval = false, statusLine: wantsStatusLine = false } = options;
  if (wantsStatusLine && agent !== 'claude') {
    throw new MeshError(
      'bad_argument',
      '--status-line is for Claude Code alone; nothing was changed',
    );
  }
  if (agent !== 'claude' && agent !== 'codex') {
    const steps = stepsByHand(agent, {
      ...setupOptions(context),
      shell: process.env['SHELL'],
      isRemoval,
    });
    return printAnswer(context, { agent, changed: [], notices: steps }, steps);
  }
  const { program, clients } = await agentClients({ ...setupOptions(context), wantsStatusLine });
  const client = clients[agent];
  if (!isRemoval) requireHomeOfHooks(context, client.name, agent);
  if (program === null && !isRemoval) {
    const text = `there is no \`meshwork\` on your PATH, which ${client.name} would start; nothing was changed`;
    throw new MeshError(
      'refused',
      `${text}. Install it with \`npm install -g\`, or add its folder to your PATH`,
    );
  }
  const { changes, notices } = client.plan(isRemoval);
  if (changes.length > 0) {
    if (!context.json) for (const { path, diff } of changes) printDiff(path, diff);
    const effect = isRemoval
      ? `${client.name} then runs all commands without meshwork.`
      : `${client.name} then runs builds, tests and other heavy commands through meshwork, where they wait for a free slot.`;
    if (options.yes !== true) await requireConsent(context.json, `${effect}\nMake these changes?`);
    recordingFolders(context.home, changes, () => makeChanges(changes));
  }
  const fault = isRemoval ? null : await testHook(client);
  if (fault !== null) {
    if (!context.json) for (const notice of notices) printLine(`! ${escapeControls(notice)}`);
    const undo = `\`${cliCommand(`setup ${agent} --remove`)}\` takes it out again`;
    throw new MeshError('refused', `${client.name} is set up, but ${fault.why}. ${undo}`);
  }
  const todo = isRemoval ? null : client.todo();
  const sandbox = client.sandbox();
  const state = isRemoval
    ? `${changes.length > 0 ? 'no longer has anything of meshwork' : 'had nothing of setup'} in its settings`
    : `is set up${changes.length > 0 ? '' : ' already'}${whatWorks(todo, sandbox && describeSandbox(sandbox))}`;
  const all = [...notices, ...(todo === null ? [] : [todo])];
  printAnswer(context, { agent, changed: changes.map(({ path }) => path), notices: all }, [
    `${client.name} ${state}`,
    ...all.map((notice) => `! ${notice}`),
  ]);
}

/** The end of the sentence that an agent is set up. */
function whatWorks(todo: string | null, underSandbox: string | null): string {
  if (todo !== null) return ', but a step is left before its heavy commands wait for a slot';
  if (underSandbox !== null) return `. It ${underSandbox}`;
  return ', and a test shows that it works: heavy commands wait for a slot';
}

/**
 * Runs `change`, records the folders that it makes for these files, and removes recorded ones that
 * it leaves empty.
 */
function recordingFolders(
  home: Home,
  files: readonly { readonly path: string }[],
  change: () => void,
): void {
  const missing = files.flatMap(({ path }) => missingFolders(dirname(path)));
  if (missing.length > 0) {
    missing.push(...missingFolders(home.path));
    ensureHome(home);
  }
  try {
    change();
  } finally {
    noteMadeFolders(home, missing);
    tidyMadeFolders(home);
  }
}

/**
 * Hooks call `meshwork` without `--home`.
 * @throws MeshError `refused` if the environment then leads to another node
 */
function requireHomeOfHooks({ home }: CliContext, name: string, agent: Agent): void {
  const plain = resolveHome(undefined, process.env);
  if (plain.path === home.path) return;
  const text = `${name} calls \`meshwork\` without --home, so it would use the node at ${plain.path}; nothing was changed`;
  const remedy = `Set MESHWORK_HOME=${home.path} in your login environment, then call \`meshwork setup ${agent}\``;
  throw new MeshError('refused', `${text}. ${remedy}`);
}

/**
 * What `agentClients` needs. An unusual home is passed as an argument, since most agents pass few
 * variables on.
 */
function setupOptions({ home, cliPath }: CliContext) {
  const isUsual = home.path === resolveHome(undefined, {}).path;
  return {
    env: process.env,
    packageFolder: dirname(dirname(cliPath)),
    serverArgs: isUsual ? ['mcp'] : ['--home', home.path, 'mcp'],
  };
}

function printDiff(path: string, diff: readonly string[]): void {
  const paint = painter(colourWanted());
  printLine(paint('bold', path));
  for (const text of diff) {
    const line = escapeControls(text.replace(/\r$/, ''), '\t');
    if (line.startsWith('+')) printLine(paint('green', line));
    else if (line.startsWith('-')) printLine(paint('red', line));
    else printLine(line);
  }
  printLine('');
}
