import {
  lstatSync,
  mkdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  symlinkSync,
  mkdtempSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, basename } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { execa } from 'execa';
import { isShimFolder, isTable, MeshError, ok, quoteWord, withoutBom } from '../../util/index.ts';
import { ifThere, NO_ACCESS } from '../../platform/if-there.ts';
import { claudePaths, realFolder, textOrEmpty } from '../claude-settings.ts';
import { type AgentClient, type Change, type Sandbox, TRIAL } from './agent-interface.ts';
import { type Entry, fileChange, unreadable } from './settings-file.ts';
import { readObject, whyIgnored, withoutValue, withValue } from './json-text.ts';

const STATUS_LINE = { type: 'command', command: 'meshwork status --short' };

/** Claude Code has only one status line, so one that the user has set is left alone. */
const statusLineEntry: Entry = {
  add: (text) => {
    const read = readObject(text);
    if (!read.ok || read.value['statusLine'] !== undefined) return read.ok ? ok(text) : read;
    return ok(withValue(text, ['statusLine'], STATUS_LINE));
  },
  remove: (text) => {
    if (!text.includes(STATUS_LINE.command)) return ok(text);
    const read = readObject(text);
    const isOurs = read.ok && isDeepStrictEqual(read.value['statusLine'], STATUS_LINE);
    return read.ok ? ok(isOurs ? withoutValue(text, ['statusLine']) : text) : read;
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
  const target = (): string | null => ifThere(() => readlinkSync(link), [...NO_ACCESS, 'EINVAL']);
  return {
    name: 'Claude Code',
    isSetUp: () => isPlugin(target()),
    plan: (isRemoval) => {
      const before = target();
      const isFree =
        before === null
          ? lstatSync(link, { throwIfNoEntry: false }) === undefined
          : isPlugin(before);
      if (!isFree && !isRemoval) {
        const text = `${link} is there already, and setup did not make it; nothing was changed`;
        throw new MeshError(
          'refused',
          `${text}. Move it away if it is another copy of this plugin, and try again`,
        );
      }
      const read = readObject(textOf(settings));
      if (!isRemoval && !read.ok)
        throw new MeshError('bad_config', unreadable(settings, read.error));
      const after = isRemoval ? null : plugin;
      const isDone =
        !isFree ||
        (before === null || after === null
          ? before === after
          : realFolder(before) === realFolder(after));
      const statusLine =
        isRemoval || wantsStatusLine ? fileChange(settings, statusLineEntry, isRemoval) : null;
      return {
        changes: [
          ...(isDone ? [] : [planLink(link, before, after)]),
          ...(statusLine === null ? [] : [statusLine]),
        ],
        notices: isRemoval ? [] : conflictNotices(settings, state, wantsStatusLine),
      };
    },
    sandbox: () => sandboxIn(settings),
    todo: () => whyIgnored(settings, textOf(settings), 'Claude Code') ?? whyWithoutHooks(settings),
    intercepts: (command) => hitsShim(command, link, config, env),
  };
}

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
const readJson = (file: string): unknown => JSON.parse(withoutBom(readFileSync(file, 'utf8')));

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

function conflictNotices(
  settingsFile: string,
  stateFile: string,
  wantsStatusLine: boolean,
): string[] {
  const { statusLine } = settingsIn(settingsFile);
  const state = ifThere(() => readJson(stateFile), NO_ACCESS) as {
    mcpServers?: { meshwork?: object };
  } | null;
  return [
    ...(state?.mcpServers?.meshwork === undefined
      ? []
      : [
          'the plugin brings the MCP server meshwork: `claude mcp remove meshwork` takes out the one that is there',
        ]),
    ...(wantsStatusLine && statusLine !== undefined && !isDeepStrictEqual(statusLine, STATUS_LINE)
      ? [`${settingsFile} has a status line already: it stays`]
      : []),
  ];
}

/**
 * Prints $MESHWORK and $PATH on a line with a prefix that tells it apart from the output of startup
 * files.
 */
const PRINT_ENV = String.raw`printf '\nplanted %s %s\n' "$MESHWORK" "$PATH"`;
const PRINTED_LINE = /^planted (\S*) (.*)$/gm;

/**
 * Tests the shims as Claude Code would use them: runs the plugin's hook, then a login shell that
 * reads the user's start file and what the hook wrote. The program is a stand-in and the home is
 * empty, so no job is started.
 * @param config Claude Code's settings folder. The test's files go there, since /tmp may forbid
 *   running programs.
 * @returns whether the command reached its program through a shim
 */
async function hitsShim(
  command: string,
  plugin: string,
  config: string,
  given: NodeJS.ProcessEnv,
): Promise<boolean> {
  const { hooks } = JSON.parse(readFileSync(join(plugin, 'hooks/hooks.json'), 'utf8')) as {
    hooks: { SessionStart?: [{ hooks: [{ command: string }] }] };
  };
  const hook = hooks.SessionStart?.[0].hooks[0].command;
  if (hook === undefined) throw new Error(`${plugin} is the plugin of an older meshwork`);
  const folder = mkdtempSync(join(config, 'meshwork-trial-'));
  try {
    const written = join(folder, 'session.sh');
    writeFileSync(written, '');
    writeFileSync(join(folder, command.split(' ')[0] ?? ''), `#!/bin/sh\n${PRINT_ENV}\n`, {
      mode: 0o700,
    });
    const env = {
      ...given,
      PATH: `${folder}:${given['PATH']}`,
      MESHWORK_HOME: folder,
      MESHWORK_JOB_ID: undefined,
      CLAUDE_PLUGIN_ROOT: plugin,
      CLAUDE_ENV_FILE: written,
    };
    const options = { ...TRIAL, env, cwd: folder };
    const input = JSON.stringify({ hook_event_name: 'SessionStart', cwd: folder });
    const { exitCode, stderr } = await execa('/bin/sh', ['-c', hook], { ...options, input });
    if (exitCode !== 0)
      throw new MeshError(
        'refused',
        `it ended with ${exitCode ?? 'no exit code'}: ${stderr.trim()}`,
      );
    const shell =
      [given['CLAUDE_CODE_SHELL'], given['SHELL']].find((path) => /(?:ba|z)sh$/.test(path ?? '')) ??
      'bash';
    const start = basename(shell).endsWith('zsh') ? '"${ZDOTDIR:-$HOME}/.zshrc"' : '~/.bashrc';
    const lines = [
      `[ ! -f ${start} ] || . ${start}`,
      `PATH=${quoteWord(folder)}:$PATH`,
      `. ${quoteWord(written)}`,
    ];
    const { stdout = '' } = await execa(shell, ['-lc', [...lines, PRINT_ENV, command].join('\n')], {
      ...options,
      stdin: 'ignore',
    });
    const [before, within] = stdout.matchAll(PRINTED_LINE);
    if (within?.[1] === 'off')
      throw new MeshError('refused', `MESHWORK=off is set in ${shell}, or in its start files`);
    // A shim removes its folder from the PATH, and nothing else does. So this shows that the call
    // went through a shim.
    return (
      isShimFolder(before?.[2] ?? '') && within !== undefined && !isShimFolder(within[2] ?? '')
    );
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
