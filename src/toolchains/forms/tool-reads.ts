import type { UserSettings } from './user-settings.ts';

/**
 * What a tool reads, writes and runs beyond its arguments (docs/reference/placement.md, "What if my
 * command uses files outside the project?").
 */
export interface ToolReads {
  /**
   * The programs that this entry is for, by canonical name. `cargo:fmt` is cargo with that first
   * operand.
   */
  readonly readBy: string;
  /** The files that the tool searches for in the folders above its own. */
  readonly above?: readonly Search[];
  /**
   * The tool's manifest files, by path relative to its directory or to a folder of the project
   * above that.
   */
  readonly manifests?: Readonly<Record<string, Manifest>>;
  /** The tool's files in the user's home, which both nodes compare. */
  readonly settings?: readonly UserSettings[];
  /**
   * Which of the tool's stores on this machine to check; see `src/commands/tools/tool-stores.ts`.
   */
  readonly store?: 'node_modules' | 'maven' | 'mavenLocal' | 'lfs' | 'go by ssh';
  /** The places to which the tool writes its products. Installs need no entry: they are bound. */
  readonly outputs?: readonly ToolChoice[];
  /** The compilers and wrappers of compilers that the tool runs. */
  readonly programs?: readonly ToolChoice[];
}

/** The variables and settings by which a tool is told a value, such as a folder or a compiler. */
export interface ToolChoice {
  /** They count only if the words of the call, joined by spaces, match. */
  readonly onlyForWords?: RegExp;
  /** They count only if the project has one of these files, in the tool's folder or above. */
  readonly onlyWithFiles?: Files;
  /** Names of variables, with spaces between them. The first that is set gives the value. */
  readonly variables?: string;
  /** Settings files, relative to the tool's folder or a folder of the project above it. */
  readonly files?: string;
  /** Finds an option that names the file, or its folder, in the first group. */
  readonly fileOption?: RegExp;
  /** The settings in the user's home, which count if no file of the project has a value. */
  readonly userSettings?: UserSettings;
  /** Finds the values in a file. For these patterns see `paths` of Manifest. */
  readonly finds?: readonly RegExp[] | ((text: string) => readonly string[]);
  /** Finds the files, or their folders, whose values count as well. */
  readonly leadsTo?: readonly RegExp[];
  /** A value that is found may have another purpose. */
  readonly isGuess?: true;
}

/** File names, each with a pattern that the file's text must match for the file to count. */
export type Files = Readonly<Record<string, RegExp>>;

/** The tool looks for files in its directory, and then in each folder above. */
export interface Search {
  readonly finds: Files;
  /**
   * The search ends in a folder that has one of these files. By default it ends at the first match.
   */
  readonly until?: Files;
  /**
   * The files have the form of these settings, and count only if they set something that changes a
   * result.
   */
  readonly like?: UserSettings;
  /** The tool does not search if this variable is set. */
  readonly unless?: string;
}

/** A file of the project that names what else the tool needs. */
export interface Manifest {
  /**
   * Patterns with the flag `g`, whose first group is a path relative to the file's folder, or a
   * list of quoted paths. If a path stays within the project, the manifest of the same name at that
   * path is read next.
   */
  readonly paths?: readonly RegExp[];
  /**
   * The name of the manifest to read at such a path, if it differs from this one's (`go.work` leads
   * to `go.mod`).
   */
  readonly leadsTo?: string;
  /** A path that is found may name the next manifest itself, rather than its folder. */
  readonly namesFiles?: true;
  /** Finds a dependency that git fetches by ssh. */
  readonly ssh?: RegExp;
}

export const ANY_TEXT = /^/;
export const named = (names: string): Files =>
  Object.fromEntries(names.split(/\s+/).map((name) => [name, ANY_TEXT]));
export const nearest = (names: string, more: Files = {}): Search => ({
  finds: { ...named(names), ...more },
});
/** Gives a stem each of these extensions: `a.js a.ts`. */
export const endings = (stem: string, all: string): string => all.replaceAll(/\S+/g, `${stem}.$&`);
export const eachVariable = (names: string, more: ToolChoice = {}): ToolChoice[] =>
  names.split(' ').map((variables) => ({ ...more, variables }));
export const SCRIPTS = 'js mjs cjs ts mts cts';

const SSH = String.raw`(?:(?:git\+)?ssh:\/\/|[\w.-]+@[\w.-]+:[\w~/])`;
export const SSH_ADDRESS = new RegExp(`^${SSH}`);
export const sshAfter = (before: RegExp): RegExp => new RegExp(`${before.source}${SSH}`, 'm');
export const TOML_PATH = /^[^#\n]*\bpath[ \t]*=[ \t]*["']([^"'\n]+)["']/gm;
export const TOML_MEMBERS = /^members[ \t]*=[ \t]*\[([^[\]]*)\]/gm;
export const TOML_SSH = sshAfter(/^[^#\n]*(?:\bgit[ \t]*=[ \t]*["']|@ *(?=git\+))/);

export const EDITORCONFIG: Search = {
  finds: named('.editorconfig'),
  until: { '.editorconfig': /^[ \t]*root\s*=\s*true/im },
};
