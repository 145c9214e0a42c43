export type DatabaseServer = 'postgres' | 'mysql' | 'redis' | 'mongo';

export interface PackageManifests {
  /** The names of the files in which a package lists its direct dependencies. */
  readonly manifests: RegExp;
  /** The names of those dependencies. Further words do no harm, unless they are a client's name. */
  readonly dependenciesIn: (text: string) => readonly string[];
  /** Finds the folders of further packages, whose tests run with those of a workspace's top. */
  readonly members?: readonly RegExp[];
}

/** Without an address, such a client connects to its server's usual port on localhost. */
export interface ServerClients extends PackageManifests {
  /** In lower case. */
  readonly names: Readonly<Record<DatabaseServer, string>>;
}
