import { existsSync, lstatSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { findExecutable } from '../../platform/machine/path-scan.ts';
import { messageOf, ownCommand } from '../../util/index.ts';
import { ifThere, UNSEEN } from '../../platform/if-there.ts';
import { tableOf } from '../../settings/toml-file.ts';
import { fault, type Finding, well } from './check.ts';

const NAME = 'Claude Code';
const ADD = 'claude mcp add meshwork -s user -- meshwork mcp';

/** Whether Claude Code can start its MCP server `meshwork`. Null without Claude Code, or if only the plugin has it. */
export async function claudeFinding(userHome: string, searchPath: string): Promise<Finding | null> {
  const file = join(userHome, '.claude.json');
  const text = ifThere(() => readFileSync(file, 'utf8'), UNSEEN);
  if (text === null) return null;
  let settings: unknown;
  try {
    settings = JSON.parse(text);
  } catch (error) {
    return fault(NAME, `${file} cannot be read, and so no MCP server is found: ${messageOf(error)}`);
  }
  const places = [settings, ...Object.values(tableOf(tableOf(settings)['projects']))];
  const servers = places.flatMap((place) => tableOf(tableOf(place)['mcpServers'])['meshwork'] ?? []);
  // The plugin brings its own MCP server, and is checked separately.
  const hasPlugin = lstatSync(join(userHome, '.claude/skills/meshwork'), { throwIfNoEntry: false }) !== undefined;
  if (servers.length === 0) {
    return hasPlugin ? null : well(NAME, `does not use meshwork; \`${ownCommand('setup claude')}\` sets that up`);
  }
  for (const server of servers) {
    const wrong = await missingToStart(tableOf(server), searchPath);
    if (wrong !== null)
      return fault(NAME, `cannot start its MCP server meshwork: ${wrong}`, `claude mcp remove meshwork; ${ADD}`);
  }
  return well(NAME, 'has the MCP server meshwork');
}

async function missingToStart(server: Record<string, unknown>, searchPath: string): Promise<string | null> {
  const { command, args } = server;
  if (typeof command !== 'string') return 'no command is given';
  if ((await findExecutable(command, searchPath)) === null) return `there is no program ${command}`;
  // As in `node /path/to/cli.js mcp`.
  const [script] = Array.isArray(args) ? (args as unknown[]) : [];
  const isGone = typeof script === 'string' && script.startsWith('/') && !existsSync(script);
  return isGone ? `there is no ${script}` : null;
}
