// The forms of what a build tool leaves in a project. Paths are bytes, relative to the project's root.
import type { Homes } from '../../protocol/mesh/hello.ts';

/** It checks itself what is up to date, so a node may copy its build from another work tree. */
export interface CopiedBuild {
  /** The build is the `folder` beside the nearest `lockfile`. */
  readonly folder: string;
  readonly lockfile: string;
  /** A copy loses the programs beside a file of this name, and in that folder's `subfolders`. */
  readonly programsBeside: string;
  readonly subfolders: readonly string[];
}

/** Builds record this folder of the account, if the project has a `lockfile` that is `holding` this. */
export interface RecordedHome {
  readonly key: keyof Homes;
  /** What messages call it. */
  readonly title: string;
  readonly lockfile: string;
  readonly holding: RegExp;
}

/** Its tests also build programs, and users count on those being current afterwards. */
export interface ProgramsOfTests {
  /** Null if the call builds none. */
  readonly selectedBy: (operands: readonly string[], words: readonly string[]) => Selection | null;
  /** Picks the sources that `packagesIn` gets. */
  readonly isLayoutFile: (path: string) => boolean;
  readonly packagesIn: (sources: readonly string[], files: ProjectFiles) => TestedPackage[];
  /** The line that builds them without tests. */
  readonly builtBy: string;
}

export interface Selection {
  /** With no names, the call's folder decides. */
  readonly packages: readonly string[] | 'all';
  /** The name of the folder that gets the programs; null if it may be any. */
  readonly profile: string | null;
}

export interface ProjectFiles {
  readonly has: (path: string) => boolean;
  readonly textOf: (path: string) => string;
  readonly executableProducts: () => readonly string[];
}

export interface TestedPackage {
  readonly folder: string;
  /** Undefined if its manifest only describes a workspace. */
  readonly name: string | undefined;
  /** A call in this folder may also select the packages below it. */
  readonly selectsMembers: boolean;
  /** The programs here that its tests build. */
  readonly programs: readonly string[];
}
