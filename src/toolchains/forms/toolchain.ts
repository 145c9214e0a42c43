// What meshwork can know of a toolchain. The files that this one imports explain the inner fields. In
// a `string` that lists names, blanks separate them.
import type { CopiedBuild, ProgramsOfTests, RecordedHome } from './builds.ts';
import type {
  Commands,
  EditorCalls,
  PackageScripts,
  Tasks,
  TestSummary,
  TestSyntax,
  UsualLines,
} from './commands.ts';
import type { DependencyRecipe } from './dependency-recipe.ts';
import type { PathRoles } from './path-roles.ts';
import type { PackageManifests, ServerClients } from './server-clients.ts';
import type { ToolReads } from './tool-reads.ts';
import type { VersionProbe } from './version-probe.ts';
import type { Wrapper } from './wrapper.ts';

/** A field is required if a command would get a wrong route without it. */
export interface Toolchain {
  /** Its programs. A key may have several names, and no name stands in two keys. */
  readonly programs: Readonly<Record<string, Program>>;
  readonly commands: Commands;
  readonly usualLines?: readonly UsualLines[];
  readonly editorCalls?: EditorCalls;
  /** Its commands that run another command, as `go run` does. Commas separate those of one key. */
  readonly wrappers?: Readonly<Record<string, Wrapper>>;
  /** Without these, a pass counts although its node has skipped tests that run here. */
  readonly testSummaries?: readonly TestSummary[];
  /** Null if its products run on every platform, as bundles and Java's classes do. */
  readonly machineCode: MachineCode | null;
  /**
   * The folders in a project that it fills with packages, and its lockfiles. Empty if it keeps all
   * packages in the user's home, and fetches them when it needs them.
   */
  readonly dependencies: readonly DependencyRecipe[];
  /** Its lockfiles whose names don't end in `.lock`. A lockfile is never merged. */
  readonly lockfiles?: string;
  /**
   * Its manifests and settings. A command stays here if one of them lies above the project or names a
   * path outside of it, and avoids a node whose settings in the home differ.
   */
  readonly reads: readonly ToolReads[];
  readonly serverClients?: ServerClients;
  readonly caches?: Caches;
  readonly variables?: VariableNames;
  readonly logins?: Logins;
  readonly family?: Family;
  /**
   * The folders in the home into which its installers put programs. They may name them only in files
   * that no login shell reads, such as `.bashrc` on Debian.
   */
  readonly installedIn?: string;
}

/**
 * Short commands and the runner load no toolchain. So other names of a program stand in `ALIASES` of
 * `src/settings/rules/command-pattern.ts`, and a server that it leaves running in `SERVER_TOOLS`.
 */
export interface Program {
  /**
   * How a node asks for its version, so that a command avoids nodes with another one. Without this, any
   * version will do. Leave it out if the question may download something, as it may with yarn.
   */
  readonly version?: VersionProbe;
  /** Its minor releases promise to be compatible, so only major versions are compared. */
  readonly comparesMajorOnly?: true;
  /** With these words, as with that of `version`, it only prints its version, and needs no project. */
  readonly printsVersionFor?: string;
  /** Nodes don't list it among their tools. A node is asked for it when a job needs it. */
  readonly isUnlisted?: true;
  /** Nobody chooses a machine by it, so the status that a model gets leaves it out. */
  readonly isMinor?: true;
  /** The program that it runs on, which a node must have, too. */
  readonly needs?: string;
  /** It never comes from `node_modules` or a virtualenv, so a script needs it in the PATH. */
  readonly isAlwaysInPath?: true;
  /** Its first operand is a file that it runs. */
  readonly isInterpreter?: true;
  /** Finds its name in the path of its script, as an interpreter is given that. */
  readonly script?: RegExp;
  /** What it runs gets an environment that it makes from the project's files, on any node. */
  readonly makesEnvironment?: true;
  /** Its `list`, `info` and `show` only tell what is installed. */
  readonly listsPackages?: true;
  /** It takes variables as words: `make CC=clang`, `cmake -DCMAKE_C_COMPILER:STRING=clang`. */
  readonly takesVariables?: true;
  /** It heeds the last of `--watch --watch=false`. Node.js would still watch, and vitest refuses. */
  readonly heedsLastWatchOption?: true;
  /** The options that take the next word, so that `go -C web test` is seen as `go test`. */
  readonly valuedOptions?: string;
  /**
   * How its words can move it to another folder: by an option such as `-C` or `--directory`, or also
   * by `-f`, `--file` or `--manifest-path`.
   */
  readonly changesFolderBy?: 'option' | 'option or manifest';
  /** Without this, it may read or write each path among its words. */
  readonly paths?: PathRoles;
  /** Its words with which it installs into places that they need not name. Blanks join them. */
  readonly installsOutsideBy?: RegExp;
  readonly packageScripts?: PackageScripts;
  readonly tasks?: Tasks;
  /** With this and its selector in `suite-paths.ts`, a pass of a suite holds for some of its tests. */
  readonly tests?: TestSyntax;
  readonly programsOfTests?: ProgramsOfTests;
  readonly copiedBuild?: CopiedBuild;
  /** A file that it runs when it builds a package. */
  readonly buildScript?: { readonly name: string; readonly beside: PackageManifests };
  /** Its words with which it stays here, if no pattern of `bound` can say them. Blanks join them. */
  readonly isBoundBy?: RegExp;
  /** With `--browser`, it needs a browser, and stays here. */
  readonly hasBrowserOption?: true;
}

/**
 * A build of machine code goes only to a node of the same platform. A task that is named as a check,
 * such as `make test`, stays a check whatever it compiles.
 */
interface MachineCode {
  /**
   * The extensions of the sources, without their dots. In a project that has such a file, a build
   * script is taken to make machine code.
   */
  readonly sources: string;
  /** The programs that make it. */
  readonly madeBy: Readonly<Record<string, Maker>>;
  /** The last names of the files in which a build notes its platform, or absolute paths. */
  readonly buildState?: string;
  /** What it keeps for itself in a folder that has `mark`, by paths from there. Two machines' are never mixed. */
  readonly ownFiles?: readonly { readonly mark: string; readonly paths: RegExp }[];
  /** The programs that only it starts, after it has built them. */
  readonly ownPrograms?: readonly RegExp[];
  readonly recordedHomes?: readonly RecordedHome[];
}

/**
 * Each call of a `compiler` or a `build system` counts as a build. Only the latter may run scripts of
 * the project.
 */
export type Maker = 'compiler' | 'build system' | Subcommands;

/** The first operands of a program that compiles what it needs before it does anything else. */
export interface Subcommands {
  /** They are run for their machine code. */
  readonly build: string;
  /** They link programs on their way, as `test` and `run` do. Any other check only reads sources. */
  readonly link: string;
  /** They are checks, although their names don't say so. */
  readonly check?: string;
  /** They make no bundle for a browser, so the variables of a front end don't matter to them. */
  readonly onlyCompile?: string;
}

/** The words that such programs mostly use. */
export const USUAL_SUBCOMMANDS: Subcommands = {
  build: 'build b rustc zigbuild clean build-exe build-lib cc c++ v2-build publish',
  link: 'build b rustc test t nextest llvm-cov runtest bench run r',
};

/** The names of files and folders that it keeps in a project. */
interface Caches {
  /**
   * They are not sent, since the tool checks them and makes them again when it needs them. A folder
   * that only points to packages in the user's home belongs here, too.
   */
  readonly selfChecking?: string;
  /** They may hold a record of what was built or tested, or the only copy of a download. They travel. */
  readonly others?: string;
  /** Those of both kinds that it makes from the files beside them, so that they go with their folder. */
  readonly derived?: string;
  /** Matches a path up to the end of a record of what it has built or tested. */
  readonly record?: RegExp;
}

/** Its environment variables. Except in `outputs` and `perNode`, `*` stands for any text. */
export interface VariableNames {
  /** They only shape the output, so a check is the same with them. No `*` stands in these. */
  readonly printing?: string;
  /** Its own folders. Another node has its own, so they are not sent, and no notice mentions them. */
  readonly ownFolders?: string;
  /** If a login sets these, they say what its machine has, and are not sent. */
  readonly ofMachine?: string;
  /** They choose compilers, flags, targets or libraries, and are not sent to another platform. */
  readonly ofPlatform?: string;
  /** They name a stand-in for a compiler. If a login sets them, they count like `ofPlatform`. */
  readonly buildHelpers?: string;
  /** Its settings. Scripts name many of these, and do without them on a node, which has its own. */
  readonly settings?: string;
  /** They name a program or a place that is only read. */
  readonly inputs?: string;
  /** They say where products go, so a path in them counts as written. */
  readonly outputs?: string;
  /** Caches among `ownFolders`. A line that sets one to a path outside the project may still leave. */
  readonly perNode?: string;
  /** Values that keep it from downloading anything when it is asked for its version. */
  readonly whileAsked?: Readonly<Record<string, string>>;
}

/** Where it finds the passwords of registries. */
interface Logins {
  /** The starts of variables, up to a `_`. A failed install names those that were not sent. */
  readonly variablePrefixes?: string;
  /** Settings files that may hold a password. A failed install names those that were not sent. */
  readonly files?: string;
  /** The names of settings files that count as secrets if they hold any token or password. */
  readonly maybeSecret?: string;
  /** The ends of paths of files that hold nothing else. They count as secrets. */
  readonly secretFiles?: string;
}

/** The programs that a version manager, such as mise, installs together. */
export interface Family {
  readonly name: string;
  /** What messages call it. */
  readonly title: string;
  /** The lines that install a version, up to its number. The first whose program a node has is shown. */
  readonly installs: readonly string[];
  /** They share the version number. */
  readonly programs: string;
  /** They come along, and have versions of their own or none. */
  readonly companions?: string;
  /** The name of its plugin in asdf and mise, if that is another. */
  readonly plugin?: string;
  /** A pin of the family, as in `.tool-versions`, also holds for this program. */
  readonly alsoPins?: string;
  /** The files that pin only its version. In one folder, the earlier wins. */
  readonly pinFiles?: string;
  /** Finds the version in such a file. Where it finds none, that is the first line. */
  readonly pinIn?: RegExp;
  /** The version managers that install only this family. */
  readonly managers?: readonly VersionManager[];
}

export interface VersionManager {
  /** Names the manager's folder. If it is unset, that folder is `usual` in the home. */
  readonly variable: string;
  readonly usual: string;
  /** Its subfolder that has one folder for each installed version. */
  readonly versions: string;
}
