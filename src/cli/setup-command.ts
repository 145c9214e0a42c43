import { dirname } from 'node:path';
import { Argument } from 'commander';
import { escapeControls, MeshError, cliCommand, nothingChanged } from '../util/index.ts';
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
import { colourWanted, marked, printAnswer, printLine } from './output/print.ts';
import { painter } from './output/text-table.ts';
import { requireConsent } from './output/questions.ts';
import { settleVariables } from './project/variable-answers.ts';
import { offerIfLacking } from './second-try-offer.ts';
import type { AgentClient, Change } from '../agents/setup/agent-interface.ts';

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
      "route heavy commands of a coding agent through meshwork, to the best node; asks before it changes the agent's settings",
    )
    .addArgument(
      new Argument(
        '<agent>',
        'except for Claude Code and Codex, setup only prints instructions',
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

async function setupCommand(
  context: CliContext,
  agent: Agent,
  options: SetupCommandOptions,
): Promise<void> {
  await setUpOrRemove(context, agent, options);
  if (options.yes === true || options.remove === true) return;
  await offerIfLacking(context);
  await settleVariables(context, {});
}

async function setUpOrRemove(
  context: CliContext,
  agent: Agent,
  { yes = false, remove = false, statusLine = false }: SetupCommandOptions,
): Promise<void> {
  const { agentClients } = await loadSetup();
  if (statusLine && agent !== 'claude') {
    throw nothingChanged('bad_argument', '--status-line is for Claude Code alone');
  }
  if (agent !== 'claude' && agent !== 'codex') return printStepsByHand(context, agent, remove);

  const options = { ...setupOptions(context), wantsStatusLine: statusLine };
  const { program, clients } = await agentClients(options);
  const client = clients[agent];
  if (remove) return removeSetup(context, agent, client, yes);

  requireHomeOfHooks(context, client.name, agent);
  if (program === null) throw notOnPath(client.name);
  return setUp(context, agent, client, yes);
}

/** This code has parsers of settings files, which other commands should not have to load. */
const loadSetup = () => import('../agents/setup/setup.ts');

function printStepsByHand(context: CliContext, agent: AgentByHand, isRemoval: boolean): void {
  const { serverArgs } = setupOptions(context);
  const { cliPath } = context;
  const steps = stepsByHand(agent, { cliPath, serverArgs, shell: process.env['SHELL'], isRemoval });
  printAnswer(context, { agent, changed: [], notices: steps }, steps);
}

async function setUp(
  context: CliContext,
  agent: Agent,
  client: AgentClient,
  hasAgreed: boolean,
): Promise<void> {
  const { describeSandbox, missingClaudeNotice, testHook } = await loadSetup();
  const isRemoval = false;
  const { changes, notices } = client.plan(isRemoval);
  const effect = `${client.name} then runs builds, tests and other heavy commands through meshwork, where they wait for a free slot.`;
  await changeWithConsent(context, changes, { effect, hasAgreed });

  const fault = await testHook(client);
  if (fault !== null) {
    if (!context.json) for (const notice of notices) printLine(`! ${escapeControls(notice)}`);
    const undo = `\`${cliCommand(`setup ${agent} --remove`)}\` takes it out again`;
    throw new MeshError('refused', `${client.name} is set up, but ${fault.why}. ${undo}`);
  }

  const todo =
    client.todo() ?? (agent === 'claude' ? await missingClaudeNotice(process.env) : null);
  const sandbox = client.sandbox();
  const state = changes.length > 0 ? 'is set up' : 'is set up already';
  const summary = `${client.name} ${state}${whatWorks(todo, sandbox && describeSandbox(sandbox))}`;
  const allNotices = todo === null ? notices : [...notices, todo];
  printOutcome(context, { agent, changes, notices: allNotices, summary });
}

async function removeSetup(
  context: CliContext,
  agent: Agent,
  client: AgentClient,
  hasAgreed: boolean,
): Promise<void> {
  const isRemoval = true;
  const { changes, notices } = client.plan(isRemoval);
  const effect = `${client.name} then runs all commands without meshwork.`;
  await changeWithConsent(context, changes, { effect, hasAgreed });

  const state =
    changes.length > 0 ? 'no longer has anything of meshwork' : 'had no meshwork entries';
  const summary = `${client.name} ${state} in its settings`;
  printOutcome(context, { agent, changes, notices, summary });
}

/** Shows the changes, asks unless the user has agreed by `--yes`, and makes them. */
async function changeWithConsent(
  { home, json }: CliContext,
  changes: readonly Change[],
  { effect, hasAgreed }: { readonly effect: string; readonly hasAgreed: boolean },
): Promise<void> {
  if (changes.length === 0) return;
  const { makeChanges } = await loadSetup();

  if (!json) for (const { path, diff } of changes) printDiff(path, diff);
  if (!hasAgreed) await requireConsent(json, `${effect}\nMake these changes?`);
  recordingFolders(home, changes, () => makeChanges(changes));
}

interface Outcome {
  readonly agent: Agent;
  readonly changes: readonly Change[];
  readonly notices: readonly string[];
  readonly summary: string;
}

function printOutcome(context: CliContext, { agent, changes, notices, summary }: Outcome): void {
  const changed = changes.map(({ path }) => path);
  const lines = [summary, ...marked(notices)];
  printAnswer(context, { agent, changed, notices }, lines);
}

function notOnPath(agentName: string): MeshError {
  const text = `there is no \`meshwork\` on your PATH, which ${agentName} would start`;
  const remedy =
    'Install it with `npm install -g --prefix ~/.local`, and add ~/.local/bin to your PATH';
  return nothingChanged('refused', text, remedy);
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
    // The record lies in MESHWORK_HOME, which may have to be made, too.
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
function requireHomeOfHooks({ home }: CliContext, agentName: string, agent: Agent): void {
  const homeOfHooks = resolveHome(undefined, process.env);
  if (homeOfHooks.path === home.path) return;

  const text = `${agentName} calls \`meshwork\` without --home, so it would use the node at ${homeOfHooks.path}`;
  const remedy = `Set MESHWORK_HOME=${home.path} in your login environment, then call \`meshwork setup ${agent}\``;
  throw nothingChanged('refused', text, remedy);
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
