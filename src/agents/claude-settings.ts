import { readFileSync, statSync, existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { withoutBom } from '../util/index.ts';
import { ifThere, namesIn, textIn } from '../platform/files/if-there.ts';
import { withParents } from '../platform/files/with-parents.ts';

export type ClaudePaths = ReturnType<typeof claudePaths>;

/** Settings that an organization's macOS profile installs. They are not JSON. */
const PROFILE = '/Library/Managed Preferences/com.anthropic.claudecode.plist';

export function claudePaths(env: NodeJS.ProcessEnv, cwd: string) {
  const home = env['HOME'] ?? '/';
  const configDir = env['CLAUDE_CONFIG_DIR'];
  return {
    config: configDir ?? join(home, '.claude'),
    /** The file in which Claude Code records which projects the user trusts. */
    state: join(configDir ?? home, '.claude.json'),
    project: env['CLAUDE_PROJECT_DIR'] ?? cwd,
    /** Folders with settings of an organization. */
    managed: ['/etc/claude-code', '/Library/Application Support/ClaudeCode'],
  };
}

/**
 * Permission rules of Claude Code, such as `Bash(npm test *)`, from all of its settings that count.
 */
export interface ClaudeRules {
  readonly allow: readonly string[];
  /** The rules that deny a call, and those that make Claude Code ask the user. */
  readonly stop: readonly string[];
}

interface Settings {
  readonly permissions?: {
    readonly allow?: string[];
    readonly ask?: string[];
    readonly deny?: string[];
  };
  readonly sandbox?: { readonly enabled?: boolean };
  readonly allowManagedPermissionRulesOnly?: boolean;
}

interface AllSettings {
  readonly ofUser: readonly Settings[];
  readonly ofProject: readonly Settings[];
  readonly ofOrganization: readonly Settings[];
  /** The main work tree of the project's repository. */
  readonly checkout: string;
}

/**
 * A project's permission rules; null if they can't be known, as when Claude Code's sandbox applies
 * other rules.
 */
export function readClaudeRules(paths: ClaudePaths): ClaudeRules | null {
  try {
    const settings = readAllSettings(paths);
    if (settings === null) return null;

    const all = [...settings.ofUser, ...settings.ofProject, ...settings.ofOrganization];
    if (all.some(({ sandbox }) => sandbox?.enabled === true)) return null;

    const allowing = settingsThatMayAllow(settings, paths);
    return {
      allow: allowing.flatMap(({ permissions }) => permissions?.allow ?? []),
      stop: all.flatMap(({ permissions }) => [
        ...(permissions?.deny ?? []),
        ...(permissions?.ask ?? []),
      ]),
    };
  } catch {
    return null;
  }
}

function settingsThatMayAllow(
  { ofUser, ofProject, ofOrganization, checkout }: AllSettings,
  { state, project }: ClaudePaths,
): readonly Settings[] {
  const isManagedOnly = ofOrganization.some(
    (settings) => settings.allowManagedPermissionRulesOnly === true,
  );
  if (isManagedOnly) return ofOrganization;

  // A project's `allow` rules apply only after the user has marked the project as trusted.
  const isTrusted = trustsAnyOf(state, [project, checkout]);
  return [...ofUser, ...ofOrganization, ...(isTrusted ? ofProject : [])];
}

/** Whether the settings files switch Claude Code's sandbox on; null if they can't be read. */
export function hasClaudeSandbox(paths: ClaudePaths): boolean | null {
  try {
    const settings = readAllSettings(paths);
    if (settings === null) return null;
    const switches = [...settings.ofUser, ...settings.ofProject, ...settings.ofOrganization].map(
      ({ sandbox }) => sandbox?.enabled,
    );
    return switches.findLast((enabled) => enabled !== undefined) === true;
  } catch {
    return null;
  }
}

/**
 * Reads each file of settings. Later ones override earlier ones. Null if a profile of macOS has
 * settings, too.
 * @throws if a file can't be read, or is no JSON
 */
function readAllSettings({ config, project, managed }: ClaudePaths): AllSettings | null {
  if (ifThere(() => statSync(PROFILE)) !== null) return null;

  const checkout = mainCheckout(project);
  const ofUser = [readSettings(join(config, 'settings.json'))];
  const ofProject = ['settings.json', 'settings.local.json'].map((name) =>
    readSettings(join(project, '.claude', name)),
  );
  // Claude Code stores the user's permanent approvals in the main work tree of the repository.
  if (checkout !== project)
    ofProject.push(readSettings(join(checkout, '.claude/settings.local.json')));

  const ofOrganization = [
    join(config, 'remote-settings.json'),
    ...managed.flatMap(managedSettingsFiles),
  ].map(readSettings);
  return { ofUser, ofProject, ofOrganization, checkout };
}

const readJson = (file: string): unknown => JSON.parse(withoutBom(textIn(file) ?? '{}'));
const readSettings = (file: string): Settings => readJson(file) as Settings;

const managedSettingsFiles = (folder: string): string[] => [
  join(folder, 'managed-settings.json'),
  ...namesIn(join(folder, 'managed-settings.d'))
    .filter((name) => name.endsWith('.json'))
    .map((name) => join(folder, 'managed-settings.d', name)),
];

function trustsAnyOf(stateFile: string, folders: readonly string[]): boolean {
  const { projects } = readJson(stateFile) as {
    projects?: Record<string, { hasTrustDialogAccepted?: boolean }>;
  };
  return folders.some((folder) => projects?.[folder]?.hasTrustDialogAccepted === true);
}

/** The text of the file `.git` in a linked work tree. */
const LINK_TO_MAIN = /^gitdir: (.*)\/\.git\/worktrees\/[^/]+\s*$/;

/**
 * The top of the repository's main work tree, also for a linked one; `folder` itself outside of a
 * repository.
 */
function mainCheckout(folder: string): string {
  const workTreeRoot = withParents(folder).find((one) => existsSync(join(one, '.git')));
  if (workTreeRoot === undefined) return folder;
  const git = join(workTreeRoot, '.git');
  if (statSync(git).isDirectory()) return workTreeRoot;
  const mainRoot = LINK_TO_MAIN.exec(readFileSync(git, 'utf8'))?.[1];
  return mainRoot === undefined ? workTreeRoot : resolve(workTreeRoot, mainRoot);
}
