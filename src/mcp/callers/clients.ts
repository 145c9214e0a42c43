// What the server knows of the programs that call it: how long each waits for a result, and how
// much of one it shows to its model. test/agents holds these facts against the real programs.
import { join } from 'node:path';
import { MS_PER_SECOND } from '../../util/index.ts';
import { codexHome } from '../../agents/codex-hook.ts';
import { readSettingsFile, tableOf } from '../../client/settings/settings-file.ts';

export interface Client {
  /**
   * It shows a result to a model as it is, so it gets the short form. Any other client may be a
   * program that reads each field.
   */
  readonly showsResultsToModel: boolean;
  /** The size of the longest result that it gets, as JSON. */
  readonly resultCharsMax: number;
  /** How long a call waits if neither its arguments nor the settings say so. */
  readonly usualWaitS: number;
  /** No call waits longer, since the client would give it up. */
  readonly waitSMax: number;
  /** All of its agents work in the folder in which it starts the server. */
  readonly worksInOneFolder: boolean;
  /** Null if it starts the server with all of the user's variables. */
  readonly withholding: Withholding | null;
}

/** How a notice speaks of a client that keeps variables from the server. */
export interface Withholding {
  readonly clientName: string;
  /** How the user makes it pass them on in later sessions. */
  readonly remedy: string;
}

/** The size that docs/reference/limits.md promises to every client. */
export const RESULT_CHARS_MAX = 45_000;

/** Claude Desktop and the official client libraries give up a call after 60 s. */
export const UNKNOWN_CLIENT: Client = {
  showsResultsToModel: false,
  resultCharsMax: RESULT_CHARS_MAX,
  usualWaitS: 45,
  waitSMax: Infinity,
  worksInOneFolder: false,
  withholding: null,
};

const CODING_AGENT: Client = {
  ...UNKNOWN_CLIENT,
  showsResultsToModel: true,
  // A character may cost three. Codex and Gemini CLI cut at 40,000 characters, and at times show the
  // text, escaped once more, beside the structured content. opencode cuts at 51,200 bytes.
  resultCharsMax: 13_000,
};

const CODEX_LIMIT_S = 300;
const GEMINI_LIMIT_S = 600;
/** The time that a call keeps in hand, to leave its commands in the background and to answer. */
const MARGIN_S = 20;

/** @param name the name that the client gave itself */
export function clientNamed(name: string, env: NodeJS.ProcessEnv): Client {
  if (/^claude[- ]code/i.test(name)) return claudeCode(env);
  if (name === 'codex-mcp-client') return codex(env);
  if (name === 'gemini-cli-mcp-client') return gemini();
  if (name === 'opencode') return { ...CODING_AGENT, worksInOneFolder: true };
  return UNKNOWN_CLIENT;
}

function claudeCode(env: NodeJS.ProcessEnv): Client {
  const limitS = Number(env['MCP_TOOL_TIMEOUT']) / MS_PER_SECOND;
  return {
    ...CODING_AGENT,
    // It takes 25,000 tokens, and a character of some scripts is a token.
    resultCharsMax: 24_000,
    // After 120 s, Claude Code moves a call into the background itself.
    usualWaitS: 110,
    waitSMax: limitS > 0 ? waitWithin(limitS) : Infinity,
  };
}

/**
 * Codex gives the same reason whether its time is up or its user has cancelled the call. So a call
 * that reached its limit would end the commands.
 */
function codex(env: NodeJS.ProcessEnv): Client {
  return {
    ...CODING_AGENT,
    // For a model that it does not know, it cuts at 12,000 bytes.
    resultCharsMax: 11_000,
    waitSMax: waitWithin(codexLimitS(env)),
    withholding: { clientName: 'Codex', remedy: '`meshwork setup codex` adds them' },
  };
}

function codexLimitS(env: NodeJS.ProcessEnv): number {
  // Codex does not start with settings that can't be read, so a faulty file is not the one in force.
  const settings = readSettingsFile(join(codexHome(env), 'config.toml'));
  const servers = tableOf(settings.ok ? settings.value?.['mcp_servers'] : null);
  const limitS = tableOf(servers['meshwork'])['tool_timeout_sec'];
  return typeof limitS === 'number' && limitS > 0 ? limitS : CODEX_LIMIT_S;
}

const gemini = (): Client => ({
  ...CODING_AGENT,
  waitSMax: waitWithin(GEMINI_LIMIT_S),
  worksInOneFolder: true,
  withholding: { clientName: 'Gemini CLI', remedy: "`env` in the server's settings adds them" },
});

const waitWithin = (limitS: number): number => Math.floor(Math.max(limitS - MARGIN_S, limitS / 2));
