import type { Stats } from 'node:fs';
import { bytesOfText, textOfBytes } from '../../../base/byte-text.ts';
import { err, ok, type Result } from '../../../base/result.ts';
import type { ScanRefusal, ScanRequest } from '../../../ports/workspace.ts';
import type { Entry } from '../../../wire/entry.ts';
import { folderOf } from '../../../wire/tree-path.ts';
import type { TreeRules } from '../../../wire/tree-rules.ts';
import { lookAt } from '../files/byte-files.ts';
import { gitPlacesOf } from '../git/places.ts';
import { foldsNamesIn, identityOf } from './disk-facts.ts';
import { FolderWatch } from './folder-watch.ts';
import { Gate } from './gate.ts';
import { Judge } from './judge.ts';
import type { Look, LookDepth, Looker, LookHere } from './look.ts';
import { RepositoryReader } from './repository-reader.ts';
import { PathSet, type Repository, type Scope } from './scope.ts';
import { carriedIn, factsOfEntries, factsOfRules, refusalOfSize, toldOf } from './summaries.ts';
import { type Side, type Walked, Walker } from './walker.ts';

export { timeUsOf } from './disk-facts.ts';

/** Reports miss some changes. So a look is thorough if the last such one is older than this many times its duration. */
const TRUSTED_FOR_DURATIONS = 100;
const TRUSTED_MS_MIN = 5000;
const NOTHING_REPORTED: ReadonlySet<string> = new Set();

export interface RulesThere {
  readonly rules: TreeRules;
  /** Globs of `--out`, from the root. What they match is listed even within dependencies and caches. */
  readonly outputs: readonly string[];
  /** Paths that preparation makes, as bytes. They are out as dependencies. */
  readonly prepared: readonly string[];
  readonly filesMax: number;
}

interface LookerOptions {
  /** Absolute, without links, as text. */
  readonly root: string;
  /** The file in which hashes are remembered. */
  readonly memory: string;
}

/** Calls `make` only if an argument is another one than at the last call. */
function lastOf<A extends readonly unknown[], R>(make: (...args: A) => R): (...args: A) => R {
  let last: { readonly args: A; readonly result: R } | null = null;
  return (...args) => {
    if (last === null || last.args.some((arg, at) => arg !== args[at])) last = { args, result: make(...args) };
    return last.result;
  };
}

/** Gives the last value again as long as new ones have the same JSON. */
function steady<T>(): (value: T) => T {
  let last: { readonly json: string; readonly value: T } | null = null;
  return lastOf((value: T) => {
    const json = JSON.stringify(value);
    if (last?.json !== json) last = { json, value };
    return last.value;
  });
}

interface Found extends Walked {
  readonly look: Look;
  readonly scopeIn: (folder: string) => Scope;
}

interface Sided<Rules, Seen> {
  side(rules: Rules): Side & { readonly filesMax: number; readonly bytesMax: number };
  complete(side: Side, found: Found): Result<Seen, ScanRefusal>;
}

class FolderLooker<Rules, Seen extends Look> implements Looker<Rules, Seen> {
  readonly #root: string;
  readonly #sided: Sided<Rules, Seen>;
  readonly #walker: Walker;
  readonly #foldsNames = lastOf((_identity: string) => foldsNamesIn(this.#root));
  readonly #refusalOfSize = lastOf(refusalOfSize);
  readonly #carriedIn = lastOf(carriedIn);
  readonly #scopeFinder = lastOf((judge: Judge, scopes: Walked['scopes']) => judge.scopeFinder(scopes));
  #topOf: (path: string) => string | null = () => null;
  #queue: Promise<unknown> = Promise.resolve();
  #watch: FolderWatch | null = null;
  #identity = '';
  #trustedUntilMs = 0;

  constructor({ root, memory }: LookerOptions, sided: Sided<Rules, Seen>) {
    this.#root = bytesOfText(root);
    this.#sided = sided;
    this.#walker = new Walker(this.#root, memory);
  }

  look(rules: Rules, depth: LookDepth): Promise<Result<Seen, ScanRefusal>> {
    const answer = this.#queue.then(() => this.#lookNow(rules, depth));
    // A failure is told to the caller of that look.
    this.#queue = Promise.allSettled([answer]);
    return answer;
  }

  known(path: string, stat: Stats): Entry | null {
    return this.#walker.files.known(path, stat, this.#topOf);
  }

  note(path: string, file: { readonly hash: string; readonly timeUs: number }, stat: Stats): void {
    this.#walker.files.note(path, file, stat);
  }

  flush(): void {
    this.#walker.files.flush();
  }

  rest(): void {
    this.#watch?.end();
    this.#watch = null;
  }

  async #lookNow(rules: Rules, depth: LookDepth): Promise<Result<Seen, ScanRefusal>> {
    const side = this.#sided.side(rules);
    const hasReports =
      process.platform === 'linux' ? depth !== 'thorough' : process.platform === 'darwin' && depth === 'hinted';
    if (hasReports) this.#watch ??= new FolderWatch(this.#root);
    const watch = this.#watch;
    const taken = (await watch?.take()) ?? NOTHING_REPORTED;
    const beganMs = performance.now();
    const root = lookAt(this.#root);
    if (root?.isDirectory() !== true) {
      this.rest();
      return err(gone(this.#root));
    }
    const identity = identityOf(root);
    const reported = identity === this.#identity ? taken : new Set(['']);
    this.#identity = identity;
    const trusts = hasReports && !reported.has('') && beganMs < this.#trustedUntilMs;
    const walked = await this.#walker.walk({ side, root, filesMax: side.filesMax, watch, reported, trusts });
    if ('code' in walked) return err(walked);
    const endMs = performance.now();
    if (!trusts) this.#trustedUntilMs = endMs + Math.max(TRUSTED_MS_MIN, TRUSTED_FOR_DURATIONS * (endMs - beganMs));
    // A root that was moved away during the walk would look as if its files were deleted.
    if (lookAt(this.#root)?.ino !== root.ino) return err(gone(this.#root));
    const { entries, out, scopes } = walked;
    const refusal = this.#refusalOfSize(entries, side.filesMax, side.bytesMax);
    if (refusal !== null) return err(refusal);
    const scopeIn = this.#scopeFinder(side.judge, scopes);
    this.#topOf = (path) => side.judge.file(scopeIn(folderOf(path)), path, false).top;
    const repositories = this.#carriedIn(side.judge, scopes);
    const look = { identity, entries, out, repositories, foldsNames: this.#foldsNames(identity) };
    return this.#sided.complete(side, { ...walked, look, scopeIn });
  }
}

const gone = (folder: string): ScanRefusal => ({
  code: 'no_project',
  message: `${textOfBytes(folder)} is not there any more; nothing was sent.`,
});

/** Looks at the user's own folder. @param options `env` is that in which git runs */
export function lookerHere(
  options: LookerOptions & { readonly env: Readonly<Record<string, string>> },
): Looker<ScanRequest, LookHere> {
  const root = bytesOfText(options.root);
  const readers = new Map<string, RepositoryReader>();
  const steadyRequest = steady<ScanRequest>();
  const steadyRules = steady<TreeRules>();
  const sideOf = lastOf((request: ScanRequest) => sideHere(root, request, readers, options.env));
  const [ofEntries, ofRules, told] = [lastOf(factsOfEntries), lastOf(factsOfRules), lastOf(toldOf)];
  const complete = ({ judge }: Side, { look, scopes, remarks, scopeIn }: Found): Result<LookHere, ScanRefusal> => {
    for (const folder of readers.keys()) if (!scopes.has(folder)) readers.delete(folder);
    const missing = judge.rules.parts.find(
      ({ folder }) => folder !== '' && look.entries.get(folder)?.kind !== 'folder',
    );
    if (missing !== undefined) return err(gone(`${root}/${missing.folder}`));
    const ruled = ofRules(judge, scopes, scopeIn);
    if (ruled.unclear !== null) {
      const message = `${ruled.unclear}, so it is not clear what stays here; nothing was sent. Save that file as UTF-8.`;
      return err({ code: 'unreadable_file', message });
    }
    const { facts, treeRules, secrets } = told(judge, ruled, remarks);
    const verdictOf = (path: string, isFolder: boolean) =>
      isFolder ? judge.folder(scopeIn(folderOf(path)), path) : judge.file(scopeIn(folderOf(path)), path, false);
    return ok({
      ...look,
      facts: { ...facts, ...ofEntries(look.entries, root) },
      treeRules: steadyRules(treeRules),
      secrets,
      topOf: (path, isFolder) => {
        const entry = look.entries.get(path);
        const isListed = entry !== undefined && (entry.kind === 'folder') === isFolder;
        return isListed ? (entry.top ?? null) : verdictOf(path, isFolder).top;
      },
      leavesOut: (path, isFolder) => {
        const verdict = verdictOf(path, isFolder);
        return verdict.out !== null && !('isEntered' in verdict && verdict.isEntered === true);
      },
    });
  };
  const side = (request: ScanRequest) => sideOf(steadyRequest(request));
  return new FolderLooker(options, { side, complete });
}

function sideHere(
  root: string,
  request: ScanRequest,
  readers: Map<string, RepositoryReader>,
  env: Readonly<Record<string, string>>,
): Side & Pick<ScanRequest, 'filesMax' | 'bytesMax'> {
  const { project, ship, typedExclude = [], filesMax, bytesMax } = request;
  const gate = new Gate(root, request);
  const judge = new Judge(root, {
    parts: (project.parts ?? [{ folder: '', kind: project.kind }]).map(({ folder, kind }) => ({
      folder: bytesOfText(folder),
      kind,
    })),
    git: ship.git,
    include: ship.include.map(bytesOfText),
    asIs: ship.ignored.map(bytesOfText),
    exclude: ship.exclude.map(bytesOfText),
    typedExclude: typedExclude.map(bytesOfText),
    sent: [...gate.decided.sentFiles, ...gate.decided.sentFolders.map((folder) => `${folder}/`)],
  });
  const repositoryAt = (folder: string, hasDotGit: boolean): Promise<Repository | null> | null => {
    const isPart = judge.kindOfPart(folder) === 'git';
    if (!hasDotGit && !isPart) return null;
    const reader = readers.get(folder) ?? new RepositoryReader(root, folder, env);
    readers.set(folder, reader);
    return reader.read(isPart);
  };
  return { judge, gate: gate.check, mayUnlock: false, repositoryAt, filesMax, bytesMax };
}

/** Looks at a tree on an executor. @param options `isOwn: false` forbids restoring the permissions of folders */
export function lookerThere(options: LookerOptions & { readonly isOwn?: boolean }): Looker<RulesThere, Look> {
  const root = bytesOfText(options.root);
  const [steadyRules, steadyRest] = [steady<TreeRules>(), steady<Omit<RulesThere, 'rules'>>()];
  const sideOf = lastOf((rules: TreeRules, { outputs, prepared, filesMax }: Omit<RulesThere, 'rules'>) => {
    const tracked = new PathSet(
      rules.tracked,
      rules.repositories.some(({ foldsCase }) => foldsCase),
    );
    const told = new Map(rules.repositories.map((repository) => [repository.folder, repository]));
    const known = new Map<string, Repository>();
    const repositoryAt = (folder: string, hasDotGit: boolean): Repository | null => {
      const isCarried = hasDotGit && gitPlacesOf(`${root}/${folder}`) !== null;
      if (!isCarried && !told.has(folder)) return null;
      const own = { folder, excludes: '', foldsCase: false, ...told.get(folder) };
      if (known.get(folder)?.isCarried !== isCarried)
        known.set(folder, { ...own, tracked, isCarried, notices: [], standing: [] });
      return known.get(folder) ?? null;
    };
    const judge = new Judge(root, rules, outputs, prepared);
    return { judge, gate: null, mayUnlock: options.isOwn ?? true, repositoryAt, filesMax, bytesMax: Infinity };
  });
  return new FolderLooker(options, {
    side: ({ rules, outputs, prepared, filesMax }: RulesThere) =>
      sideOf(steadyRules(rules), steadyRest({ outputs, prepared, filesMax })),
    complete: (_, { look }) => ok(look),
  });
}
