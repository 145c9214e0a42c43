import { readlinkSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { findExecutable } from '../../platform/machine/path-scan.ts';
import { cliCommand, MeshError, messageOf } from '../../util/index.ts';
import { ifThere } from '../../platform/files/if-there.ts';
import type { Check } from '../../client/types.ts';
import { claudeClient } from './claude.ts';
import type { AgentClient, Change, Sandbox } from './agent-interface.ts';
import { codexClient } from './codex.ts';
import { realFolder } from '../agent-files.ts';
import { installFinding } from './install-finding.ts';
import { shimsFinding } from './shims-finding.ts';

export { missingClaudeNotice } from './claude.ts';

/**
 * A test command that the built-in lists call heavy, and that nobody's permission rules mention.
 */
const TRIAL_COMMAND = 'ninja -C planted-by-meshwork';

interface SetupOptions {
  readonly env: NodeJS.ProcessEnv;
  readonly packageFolder: string;
  readonly serverArgs?: readonly string[];
  /** Whether Claude Code's status line shows the slots of this machine. */
  readonly wantsStatusLine?: boolean;
}

export async function agentClients(options: SetupOptions) {
  const { env, packageFolder, serverArgs = ['mcp'], wantsStatusLine = false } = options;
  // Agents start it by this name.
  const program = await findExecutable('meshwork', env['PATH'] ?? '');
  const folder = program === null ? packageFolder : stablePath(program, packageFolder);
  return {
    program,
    clients: {
      claude: claudeClient(env, join(folder, 'integrations/claude'), wantsStatusLine),
      codex: codexClient(env, folder, serverArgs),
    },
  };
}

/**
 * The package's path that survives upgrades: via the symlink `program` if that leads here, else
 * `packageFolder`.
 */
function stablePath(program: string, packageFolder: string): string {
  const target = ifThere(() => readlinkSync(program), ['ENOENT', 'EINVAL']);
  const linkedPackage =
    target === null ? null : dirname(dirname(resolve(dirname(program), target)));
  return linkedPackage !== null && realFolder(linkedPackage) === realFolder(packageFolder)
    ? linkedPackage
    : packageFolder;
}

/**
 * Makes all changes. If one fails, undoes the others.
 * @throws MeshError `io` then, which names what can't be undone
 */
export function makeChanges(changes: readonly Change[]): void {
  const made: Change[] = [];
  for (const change of changes) {
    try {
      change.make();
      made.push(change);
    } catch (error) {
      const undoFailures = made.toReversed().flatMap(tryUndo);
      const rest = 'All else is as it was. Correct this and call the same command again';
      const state =
        undoFailures.length === 0 ? 'Nothing was changed' : [...undoFailures, rest].join('. ');
      throw new MeshError(
        'io',
        `${change.path} can't be written: ${messageOf(error)}. ${state}`,
        error,
      );
    }
  }
}

/**
 * Undoes a change.
 * @returns a message for the user if that failed; else an empty list
 */
function tryUndo({ path, undo }: Change): string[] {
  try {
    undo();
    return [];
  } catch (error) {
    return [`${path} is changed, and can't be put back: ${messageOf(error)}`];
  }
}

interface HookFault {
  readonly why: string;
  /** Whether running `meshwork setup` again should mend it. */
  readonly needsSetupAgain: boolean;
}

/** Tests an agent's hook with a heavy command; null if it works. */
export async function testHook({ name, intercepts, todo }: AgentClient): Promise<HookFault | null> {
  try {
    if (await intercepts(TRIAL_COMMAND)) return null;
    const reason = todo() ?? `settings of ${name} or of its shell keep them`;
    return {
      why: `a test shows that heavy commands still run without meshwork: ${reason}`,
      needsSetupAgain: false,
    };
  } catch (error) {
    return {
      why: `its hook does not answer: ${messageOf(error)}`,
      needsSetupAgain: !(error instanceof MeshError),
    };
  }
}

/** Says how the heavy commands of an agent with a sandbox reach meshwork. */
export function describeSandbox({ exempt }: Sandbox): string {
  const tool = 'the MCP tool cluster_bash, which runs them outside of the sandbox';
  if (exempt.length === 0)
    return `keeps its shell's commands in a sandbox, so its model is told to give heavy ones to ${tool}`;
  const lines = `lines that its sandbox exempts (${exempt.join(', ')})`;
  return `has heavy commands wait for a slot only in ${lines}, so its model is told to give them to ${tool}`;
}

/**
 * For `doctor`: whether the hook of each agent that is set up still works, whether this shell has
 * the shims, and whether the package that they lead to lies in a good place.
 */
export async function agentFindings(
  options: SetupOptions,
  hasDaemon: boolean,
): Promise<Omit<Check, 'node'>[]> {
  const { clients } = await agentClients(options);
  const setUp = Object.entries(clients).filter(([, client]) => client.isSetUp());
  const findings = await Promise.all(setUp.map(([word, client]) => agentFinding(word, client)));
  const install = installFinding(options.packageFolder, [
    cliCommand(hasDaemon ? 'restart' : 'up'),
    ...setUp.map(([word]) => `meshwork setup ${word} --yes`),
  ]);
  return [...findings, shimsFinding(options.env), install].filter((one) => one !== null);
}

/** @param word how `meshwork setup` names the agent */
async function agentFinding(word: string, client: AgentClient): Promise<Omit<Check, 'node'>> {
  const fault = await testHook(client);
  const why = fault?.why ?? client.todo();
  const remedy = fault?.needsSetupAgain === true ? `meshwork setup ${word}` : null;

  const sandbox = client.sandbox();
  const howItWorks =
    sandbox === null ? 'has its heavy commands wait for a slot' : describeSandbox(sandbox);
  return { name: client.name, ok: why === null, found: why ?? howItWorks, remedy };
}
