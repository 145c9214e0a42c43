import {
  existsSync,
  lstatSync,
  mkdirSync,
  readlinkSync,
  renameSync,
  rmSync,
  symlinkSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { isTable, MeshError, nothingChanged, ok, withoutBom } from '../../util/index.ts';
import { ifThere, NO_ACCESS } from '../../platform/files/if-there.ts';
import { findExecutable } from '../../platform/machine/path-scan.ts';
import { claudePaths } from '../claude-settings.ts';
import type { AgentClient, Change, Sandbox, Plan } from './agent-interface.ts';
import { type Entry, fileChange, unreadable } from './settings-file.ts';
import { readObject, whyIgnored, withoutValue, withValue } from './json-text.ts';
import { realFolder, textOrEmpty } from '../agent-files.ts';
import { hitsShim } from './claude-trial.ts';

const STATUS_LINE = { type: 'command', command: 'meshwork status --short' };

/** Claude Code has only one status line, so one that the user has set is left alone. */
const statusLineEntry: Entry = {
  add: (text) => {
    const read = readObject(text);
    if (!read.ok) return read;
    const hasOne = read.value['statusLine'] !== undefined;
    return ok(hasOne ? text : withValue(text, ['statusLine'], STATUS_LINE));
  },
  remove: (text) => {
    if (!text.includes(STATUS_LINE.command)) return ok(text);
    const read = readObject(text);
    if (!read.ok) return read;
    const isOurs = isDeepStrictEqual(read.value['statusLine'], STATUS_LINE);
    return ok(isOurs ? withoutValue(text, ['statusLine']) : text);
  },
};

/**
 * Sets up Claude Code, which loads every plugin in the `skills` folder of its settings. Setup puts
 * a symlink to the installed package there, so the plugin always has the same version as the
 * program that it calls.
 * @param plugin the plugin's folder, as a path that stays valid after an upgrade of the package
 */
export function claudeClient(
  env: NodeJS.ProcessEnv,
  plugin: string,
  wantsStatusLine: boolean,
): AgentClient {
  const { config, state } = claudePaths(env, '/');
  const link = join(config, 'skills', 'meshwork');
  const settings = join(config, 'settings.json');
  const files = { link, settings, state };
  return {
    name: 'Claude Code',
    isSetUp: () => isPlugin(targetOf(link)),
    plan: (isRemoval) =>
      isRemoval ? planRemoval(files) : planSetup(files, plugin, wantsStatusLine),
    sandbox: () => sandboxIn(settings),
    todo: () => whyIgnored(settings, textOf(settings), 'Claude Code') ?? whyWithoutHooks(settings),
    intercepts: (command) => hitsShim(command, link, config, env),
  };
}

/**
 * What to tell a user who seems to have no Claude Code; null if it is there. One that only an editor
 * starts is in no PATH, but has written its file of state.
 */
export async function missingClaudeNotice(env: NodeJS.ProcessEnv): Promise<string | null> {
  const hasRun = existsSync(claudePaths(env, '/').state);
  if (hasRun || (await findExecutable('claude', env['PATH'] ?? '')) !== null) return null;
  return 'Claude Code was not found on this machine. Once you install it, it uses these settings';
}

interface ClaudeFiles {
  /** Where the link to the plugin belongs. */
  readonly link: string;
  readonly settings: string;
  /** The file that lists the MCP servers which the user has added. */
  readonly state: string;
}

function planSetup(files: ClaudeFiles, plugin: string, wantsStatusLine: boolean): Plan {
  const { link, settings } = files;
  const oldTarget = targetOf(link);
  const mayTakeLink =
    oldTarget === null
      ? lstatSync(link, { throwIfNoEntry: false }) === undefined
      : isPlugin(oldTarget);
  if (!mayTakeLink) {
    const text = `${link} is there already, and setup did not make it`;
    const remedy = 'Move it away if it is another copy of this plugin, and try again';
    throw nothingChanged('refused', text, remedy);
  }

  const read = readObject(textOf(settings));
  if (!read.ok) throw new MeshError('bad_config', unreadable(settings, read.error));

  const isLinked = oldTarget !== null && realFolder(oldTarget) === realFolder(plugin);
  const isRemoval = false;
  const changes = [
    isLinked ? null : planLink(link, oldTarget, plugin),
    wantsStatusLine ? fileChange(settings, statusLineEntry, isRemoval) : null,
  ].filter((change) => change !== null);
  return { changes, notices: conflictNotices(files, wantsStatusLine) };
}

function planRemoval({ link, settings }: ClaudeFiles): Plan {
  const oldTarget = targetOf(link);
  const isRemoval = true;
  const changes = [
    isPlugin(oldTarget) ? planLink(link, oldTarget, null) : null,
    fileChange(settings, statusLineEntry, isRemoval),
  ].filter((change) => change !== null);
  return { changes, notices: [] };
}

/** Null if there is no link. */
const targetOf = (link: string): string | null =>
  ifThere(() => readlinkSync(link), [...NO_ACCESS, 'EINVAL']);

/** The settings in a file; empty if the file can't be read. */
function settingsIn(file: string): Readonly<Record<string, unknown>> {
  const read = readObject(textOf(file));
  return read.ok ? read.value : {};
}

function sandboxIn(settingsFile: string): Sandbox | null {
  const { sandbox } = settingsIn(settingsFile);
  if (!isTable(sandbox) || sandbox['enabled'] !== true) return null;
  const { excludedCommands } = sandbox;
  return { exempt: Array.isArray(excludedCommands) ? excludedCommands.map(String) : [] };
}

function whyWithoutHooks(file: string): string | null {
  return settingsIn(file)['disableAllHooks'] === true
    ? `disableAllHooks in ${file} switches its hooks off`
    : null;
}

/** Reads a file without its byte order mark, since Claude Code accepts files that have one. */
const textOf = (file: string): string => withoutBom(textOrEmpty(file));

/**
 * Whether a symlink's target is this plugin. Only the path is checked, since the package may have
 * been deleted.
 */
const isPlugin = (target: string | null): target is string =>
  target?.endsWith('/integrations/claude') === true;

function planLink(link: string, before: string | null, after: string | null): Change {
  const put = (target: string | null): void => {
    if (target === null) return rmSync(link, { force: true });
    mkdirSync(dirname(link), { recursive: true });
    const next = `${link}.${process.pid}`;
    symlinkSync(target, next);
    renameSync(next, link);
  };
  return {
    path: link,
    diff: [
      ...(before === null ? [] : [`-link to ${before}`]),
      ...(after === null ? [] : [`+link to ${after}`]),
    ],
    make: () => put(after),
    undo: () => put(before),
  };
}

function conflictNotices({ settings, state }: ClaudeFiles, wantsStatusLine: boolean): string[] {
  const { statusLine } = settingsIn(settings);
  const { mcpServers } = settingsIn(state);

  const notices: string[] = [];
  if (isTable(mcpServers) && mcpServers['meshwork'] !== undefined)
    notices.push(
      'the plugin brings the MCP server meshwork: `claude mcp remove meshwork` takes out the one that is there',
    );
  if (wantsStatusLine && statusLine !== undefined && !isDeepStrictEqual(statusLine, STATUS_LINE))
    notices.push(`${settings} has a status line already: it stays`);
  return notices;
}
