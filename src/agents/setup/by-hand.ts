import { basename } from 'node:path';
import { stablePath } from '../../platform/service/lasting-path.ts';

/**
 * The agents for which `setup` changes nothing and only prints instructions, with the place of
 * their MCP servers.
 */
const BY_HAND = {
  cursor: { name: 'Cursor', file: '~/.cursor/mcp.json' },
  gemini: { name: 'Gemini CLI', file: '~/.gemini/settings.json' },
  antigravity: { name: 'Antigravity CLI', file: '~/.gemini/config/mcp_config.json' },
  opencode: { name: 'opencode', file: '~/.config/opencode/opencode.json' },
} as const;

const GEMINI_NOTE =
  'Gemini CLI keeps variables whose names look secret from a server. If a command needs one, add "env":{"NAME":"$NAME"} beside "args".';

export type AgentByHand = keyof typeof BY_HAND;
export const AGENTS_BY_HAND = Object.keys(BY_HAND) as AgentByHand[];

/**
 * Files in the user's home to which users add meshwork by hand: startup files of shells, and
 * settings of agents.
 */
export const FILES_BY_HAND = [
  '.bashrc',
  '.bash_profile',
  '.profile',
  '.zshrc',
  '.zprofile',
  '.config/fish/config.fish',
  '.claude.json',
  ...Object.values(BY_HAND).map(({ file }) => file.slice('~/'.length)),
];

/**
 * The line that puts the shims first in the user's `shell`, and the start file that it belongs
 * into.
 */
export function startLine(shell: string | undefined): {
  readonly line: string;
  readonly file: string;
} {
  const name = basename(shell ?? '');
  if (name === 'fish')
    return { line: 'meshwork shims fish | source', file: '~/.config/fish/config.fish' };
  const bashOrZsh = name === 'zsh' ? name : 'bash';
  return { line: `eval "$(meshwork shims ${bashOrZsh})"`, file: `~/.${bashOrZsh}rc` };
}

interface StepsOptions {
  readonly shell: string | undefined;
  readonly cliPath: string;
  /** The arguments of `meshwork` that start the MCP server. */
  readonly serverArgs: readonly string[];
  readonly isRemoval: boolean;
}

/**
 * Instructions for adding meshwork to an agent by hand, or removing it. Each is followed by the
 * text to copy.
 */
export function stepsByHand(
  agent: AgentByHand,
  { shell, cliPath, serverArgs, isRemoval }: StepsOptions,
): string[] {
  const { name, file } = BY_HAND[agent];
  const start = startLine(shell);
  // A desktop app's PATH may have neither `meshwork` nor `node`. This path survives an upgrade.
  const entry = serverLines(agent, [stablePath(cliPath), ...serverArgs]);
  const introduction = `setup changes no settings of ${name}: please do this yourself.`;

  if (isRemoval)
    return [
      introduction,
      `Take this line out of ${start.file}, unless you want it for your own terminal:`,
      `  ${start.line}`,
      `Take this out of ${file}:`,
      ...entry,
    ];

  return [
    introduction,
    `To have heavy commands wait for a slot, end ${start.file} with this line, and start ${name} from a new terminal:`,
    `  ${start.line}`,
    `For the MCP tools, add this to ${file}:`,
    ...entry,
    ...(agent === 'gemini' ? [GEMINI_NOTE] : []),
    `Then have ${name} run \`meshwork doctor\`: it says whether the shims come first in its PATH.`,
  ];
}

function serverLines(agent: AgentByHand, words: readonly string[]): string[] {
  const [command, ...args] = words;
  const toCopy = (settings: object): string => `  ${JSON.stringify(settings)}`;
  if (agent !== 'opencode') return [toCopy({ mcpServers: { meshwork: { command, args } } })];

  const servers = { meshwork: { type: 'local', command: words } };
  return [
    toCopy({ mcp: { servers } }),
    'If your opencode does not know `servers`, it is:',
    toCopy({ mcp: servers }),
  ];
}
