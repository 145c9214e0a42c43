import { mkdirSync, readdirSync } from 'node:fs';
import { basename, join } from 'node:path';
import { RECIPES } from '../../../../src/sync/rules/dependency-recipes.ts';
import type { Scan, ScanDepth, ScanHere } from '../../../../src/sync/scan/scan-types.ts';
import {
  type Scanner,
  scannerHere,
  scannerThere,
  type RulesThere,
} from '../../../../src/sync/scan/scanners.ts';
import { findProject } from '../../../../src/sync/scan/project-root.ts';
import type { Result } from '../../../../src/util/result.ts';
import type {
  ScanRefusal,
  ScanRequest,
  ShipSettings,
} from '../../../../src/sync/thread/executor-interface.ts';
import { treeRulesSchema } from '../../../../src/protocol/sync/tree-rules.ts';
import { gitEnvironment, gitRunner } from '../../../fixtures/git-repositories.ts';
import { writeTree } from '../../../fixtures/temporary-folder.ts';

export interface Asked extends Partial<Omit<ScanRequest, 'ship'>> {
  readonly ship?: Partial<ShipSettings>;
}

export function valueOf<T>(result: Result<T, ScanRefusal>): T {
  if (!result.ok) throw new Error(result.error.message);
  return result.value;
}

/** A project in a home directory of its own, with a scanner that stays. */
export class Bench {
  readonly home: string;
  readonly root: string;
  readonly env: Record<string, string>;
  readonly scanner: Scanner<ScanRequest, ScanHere>;

  /** @param tracked null for a project without git */
  constructor(
    base: string,
    files: Readonly<Record<string, string>>,
    tracked: readonly string[] | null = null,
  ) {
    this.home = join(base, 'home');
    this.root = join(this.home, 'project');
    this.env = gitEnvironment(this.home);
    mkdirSync(this.root, { recursive: true });
    this.write(files);
    if (tracked !== null) this.git('init', '-q', '-b', 'main');
    if (tracked !== null && tracked.length > 0) this.git('add', '-f', ...tracked);
    this.scanner = this.newScanner();
  }

  git(...args: string[]): string {
    return gitRunner(this.env)(this.root, ...args);
  }

  write(files: Readonly<Record<string, string>>): void {
    writeTree(this.root, files);
  }

  at(path: string): string {
    return join(this.root, path);
  }

  newScanner(root = this.root, env = this.env): Scanner<ScanRequest, ScanHere> {
    return scannerHere({
      root,
      hashFile: join(this.home, 'memory'),
      env,
      isOutputOfJob: () => false,
    });
  }

  request(asked: Asked = {}, root = this.root): ScanRequest {
    const project = asked.project ?? valueOf(findProject(root, root, new Set(['/', this.home])));
    if (project === null) throw new Error(`${root} is no project`);
    const ship = { include: [], exclude: [], ignored: [], git: true, ...asked.ship };
    return { project, secrets: {}, filesMax: 10_000, bytesMax: 1e9, ...asked, ship };
  }

  async scan(asked: Asked = {}, depth: ScanDepth = 'thorough'): Promise<ScanHere> {
    return valueOf(await this.scanner.scan(this.request(asked), depth));
  }

  /** The first scan of a new scanner, at the project or a folder of it. */
  async fresh(asked: Asked = {}, root = this.root, env = this.env): Promise<ScanHere> {
    return valueOf(await this.newScanner(root, env).scan(this.request(asked, root), 'thorough'));
  }

  /** Scans the same folder as an executor would. */
  async asThere(here: ScanHere, more: Partial<RulesThere> = {}, root = this.root): Promise<Scan> {
    const rules = {
      rules: treeRulesSchema.parse(here.treeRules),
      outputs: [],
      prepared: [],
      installed: RECIPES.flatMap(({ makes }) => makes.map((path) => basename(path))),
      filesMax: 10_000,
      ...more,
    };
    return valueOf(
      await scannerThere({ root, hashFile: join(this.home, 'there') }).scan(rules, 'thorough'),
    );
  }
}

const notFolders = ({ entries }: Scan) =>
  [...entries].filter(([, entry]) => entry.kind !== 'folder');

export const sourcesOf = (scan: Scan): string[] =>
  notFolders(scan)
    .flatMap(([path, { top }]) => (top === undefined ? [path] : []))
    .toSorted();

/** The ignored files and links, each with its top: the topmost ignored path that holds it. */
export const topsOf = (scan: Scan): Record<string, string> =>
  Object.fromEntries(
    notFolders(scan).flatMap(([path, { top }]) => (top === undefined ? [] : [[path, top]])),
  );

/** The paths that a scan leaves out, with their reasons. */
export const outOf = ({ excluded }: Scan): Record<string, string> => Object.fromEntries(excluded);

/** All paths below the root, except `.git`. */
export function namesBelow(root: string, folder = ''): string[] {
  const found = readdirSync(join(root, folder), { withFileTypes: true }).filter(
    ({ name }) => name !== '.git',
  );
  return found.flatMap((entry) => {
    const path = join(folder, entry.name);
    return entry.isDirectory() ? [path, ...namesBelow(root, path)] : [path];
  });
}
