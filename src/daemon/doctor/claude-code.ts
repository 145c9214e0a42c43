import { existsSync, lstatSync } from 'node:fs';
import { join } from 'node:path';
import { cliCommand, messageOf } from '../../util/index.ts';
import { NO_ACCESS, textIn } from '../../platform/files/if-there.ts';
import { findExecutable } from '../../platform/machine/path-scan.ts';
import { tableOf } from '../../settings/toml-file.ts';
import { fault, type Finding, pass } from './check.ts';

const NAME = 'Claude Code';
const ADD = 'claude mcp add meshwork -s user -- meshwork mcp';

/**
 * Whether Claude Code can start its MCP server `meshwork`. Null without Claude Code, or if only the
 * plugin has it.
 */
export async function claudeFinding(userHome: string, searchPath: string): Promise<Finding | null> {
  const file = join(userHome, '.claude.json');
  const text = textIn(file, NO_ACCESS);
  if (text === null) return null;
  let settings: unknown;
  try {
    settings = JSON.parse(text);
  } catch (error) {
    return fault(
      NAME,
      `${file} cannot be read, and so no MCP server is found: ${messageOf(error)}`,
    );
  }

  const servers = meshworkServersIn(settings);
  if (servers.length === 0) {
    // The plugin brings its own MCP server, and is checked separately.
    if (hasPlugin(userHome)) return null;
    return pass(NAME, `does not use meshwork; \`${cliCommand('setup claude')}\` sets that up`);
  }

  for (const server of servers) {
    const problem = await missingToStart(tableOf(server), searchPath);
    if (problem !== null)
      return fault(
        NAME,
        `cannot start its MCP server meshwork: ${problem}`,
        `claude mcp remove meshwork; ${ADD}`,
      );
  }
  return pass(NAME, 'has the MCP server meshwork');
}

/** The entries for the user, and for single projects. */
function meshworkServersIn(settings: unknown): unknown[] {
  const places = [settings, ...Object.values(tableOf(tableOf(settings)['projects']))];
  return places.flatMap((place) => tableOf(tableOf(place)['mcpServers'])['meshwork'] ?? []);
}

const hasPlugin = (userHome: string): boolean =>
  lstatSync(join(userHome, '.claude/skills/meshwork'), { throwIfNoEntry: false }) !== undefined;

async function missingToStart(
  server: Record<string, unknown>,
  searchPath: string,
): Promise<string | null> {
  const { command, args } = server;
  if (typeof command !== 'string') return 'no command is given';
  if ((await findExecutable(command, searchPath)) === null) return `there is no program ${command}`;
  // As in `node /path/to/cli.js mcp`.
  const [script] = Array.isArray(args) ? (args as unknown[]) : [];
  const isGone = typeof script === 'string' && script.startsWith('/') && !existsSync(script);
  return isGone ? `there is no ${script}` : null;
}
