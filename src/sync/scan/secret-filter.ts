// The last check of a scan here. An untracked file that looks like a secret, such as `.env`, is
// excluded until the user decides to `send` or `skip` it, and a symbolic link that leads out of the
// project is excluded, too. `verdict` is what the ignore rules said of the path; its `top` is the
// topmost ignored folder, or null for a source.
import { posix } from 'node:path';
import { bytesOfText } from '../../util/index.ts';
import { isDependencyFolder, identifyingLockfiles } from '../rules/dependency-recipes.ts';
import { isPortableTarget } from '../rules/own-path.ts';
import {
  type DecidedSecrets,
  holdsSecret,
  classifySecret,
  mayHoldLogin,
} from '../../commands/rules/secret-files.ts';
import { editableFolderOf } from '../rules/sent-dependencies.ts';
import type { ScanRequest } from '../thread/executor-interface.ts';
import type { TreePath } from '../../protocol/sync/manifest.ts';
import { folderOf, isPortableLink, shownPath } from '../../protocol/sync/tree-path.ts';
import { statOrNull, readByteText } from '../files/byte-files.ts';
import type { Patterns } from '../patterns/ignore-matcher.ts';
import { patternsOf, type Verdict } from './path-classifier.ts';
import { isTracked, type Scope } from './path-set.ts';

/** A file that might be a secret and is larger than this counts as one without being read. */
const SECRET_BYTES_MAX = 1024 * 1024;
/**
 * Links to Python: a virtual environment's, which goes only to nodes with that Python, and those
 * node-gyp leaves.
 */
const INTERPRETER = /(?:^\/bin|\/node_gyp_bins)\/(?:python|pypy|graalpy)[^/]*$/;
/** The files by which Python finds code that is installed as editable. */
const LEADS_TO_CODE = /\/site-packages\/(?:[^/]+\.pth|[^/]+\.dist-info\/direct_url\.json)$/;

/**
 * Why a path may need a notice. A secret is `sent` or `withheld` by the user's decision, or else
 * `undecided`. Nobody is asked about one in an ignored folder (`withheld_inside`). `decided`: it is
 * tracked, so git's copy travels anyway.
 */
export type Remark =
  | ('dependency' | 'sent' | 'withheld' | 'undecided' | 'withheld_inside' | 'decided')
  | { readonly notice: string; readonly isOutward?: true };

export interface FilterResult extends Pick<Verdict, 'excluded' | 'top'> {
  readonly remark?: Remark;
}

export class SecretFilter {
  readonly #decided: DecidedSecrets;
  readonly #root: string;
  readonly #typedIncludes: ReadonlySet<string>;
  readonly #shippedIgnored: Patterns | null;
  /** The absolute paths of the project's folders, each with a slash at its end. */
  readonly #parts: readonly string[];

  constructor(
    root: string,
    { typedInclude = [], ship, project }: ScanRequest,
    decided: DecidedSecrets,
  ) {
    this.#root = root;
    this.#parts = (project.parts ?? [{ folder: '' }]).map(({ folder }) =>
      posix.join(root, bytesOfText(folder), '/'),
    );
    this.#decided = decided;
    this.#typedIncludes = new Set(
      typedInclude.map((pattern) => bytesOfText(pattern).replace(/^\//, '')),
    );
    this.#shippedIgnored = patternsOf(ship.ignored.map(bytesOfText));
  }

  /**
   * Decides whether a file or link that the ignore rules classified is sent.
   * @param target is null unless a link
   */
  check(scope: Scope, path: string, verdict: Verdict, target: string | null): FilterResult {
    const outcome = this.#checkSecret(scope, path, verdict);
    if (outcome.excluded !== null) return outcome;
    if (target === null)
      return scope.isInstalled && LEADS_TO_CODE.test(path)
        ? this.#checkEditable(path, outcome)
        : outcome;
    // A package that is a link to elsewhere on this machine would lead to other files on a node.
    const works = scope.isInstalled
      ? !this.#leadsOut(path, target) || INTERPRETER.test(path.slice(scope.ignored?.length))
      : isPortableLink(path as TreePath, target) || isPortableTarget(target, this.#root);
    if (works) return outcome;
    const notice = `The link ${shownPath(path)} is not sent: it leads out of the project, to ${shownPath(target)}.`;
    return { excluded: 'outward', top: null, remark: { notice, isOutward: true } };
  }

  #leadsOut(path: string, target: string): boolean {
    const end = `${posix.resolve(this.#root, folderOf(path), target)}/`;
    return !this.#parts.some((part) => end.startsWith(part));
  }

  #checkEditable(path: string, outcome: FilterResult): FilterResult {
    const text = readByteText(`${this.#root}/${path}`) ?? '';
    const target = codeFoldersIn(path, text).find((folder) => this.#leadsOut(path, folder));
    if (target === undefined) return outcome;
    const notice = `${shownPath(target)} is not sent, although ${shownPath(path)} has Python import from it: it lies outside of the project.`;
    return { ...outcome, remark: { notice, isOutward: true } };
  }

  #checkSecret(scope: Scope, path: string, verdict: Verdict): FilterResult {
    if (verdict.excluded !== null) {
      const isSecret =
        verdict.excluded === 'ignore_file' &&
        !scope.isAboveParts &&
        classifySecret(path, true) === 'secret';
      return isSecret ? { excluded: 'secret', top: null } : verdict;
    }
    const byName = this.#decided.ofName(path);
    const decision = byName ?? this.#decided.ofFolders(path);
    if (isTracked(scope, path, false)) {
      const isDecided = byName !== null || (decision === 'skip' && this.#isSecret(path, true));
      if (!isDecided) return verdict;
      return decision === 'skip'
        ? { excluded: 'secret', top: null, remark: 'decided' }
        : { ...verdict, remark: 'decided' };
    }
    // Packages ship test keys and certificates, which are no secrets. A user's settings
    // (`pip.conf`) lie at the top.
    const isOfPackage =
      scope.isInstalled && folderOf(path) !== scope.ignored && !mayHoldLogin(path);
    if (byName === null && decision !== 'skip' && isOfPackage) return verdict;
    if (byName === null && !this.#isSecret(path, verdict.ignored !== null)) return verdict;
    if (decision === 'send' || (decision === null && this.#typedIncludes.has(path)))
      return { excluded: null, top: null, remark: 'sent' };
    const withheld = { excluded: 'secret', top: null } as const;
    const isInside = verdict.top === null ? this.#isInSentDependencies(path) : verdict.top !== path;
    if (isInside) return decision === null ? { ...withheld, remark: 'withheld_inside' } : withheld;
    return { ...withheld, remark: decision === null ? 'undecided' : 'withheld' };
  }

  #isInSentDependencies(path: string): boolean {
    if (this.#shippedIgnored?.match(path, false) !== true) return false;
    for (let at = folderOf(path); at !== ''; at = folderOf(at))
      if (isDependencyFolder(at) || identifyingLockfiles(at).length > 0) return true;
    return false;
  }

  #isSecret(path: string, isIgnored: boolean): boolean {
    const verdict = classifySecret(path, isIgnored);
    if (verdict !== 'content') return verdict === 'secret';
    const stat = statOrNull(`${this.#root}/${path}`);
    if (stat?.isFile() !== true) return false;
    return (
      stat.size > SECRET_BYTES_MAX || holdsSecret(path, readByteText(`${this.#root}/${path}`) ?? '')
    );
  }
}

/**
 * The folders that a `.pth` file adds to Python's path, or that a `direct_url.json` names as
 * editable.
 */
const codeFoldersIn = (path: string, text: string): string[] =>
  path.endsWith('.pth')
    ? (text.match(/^[/.](?:.*\S)?/gm) ?? [])
    : [editableFolderOf(text) ?? []].flat();
