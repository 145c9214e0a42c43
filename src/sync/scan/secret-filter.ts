// The last check of a scan here. An untracked file that looks like a secret, such as `.env`, is
// excluded until the user decides to send it, unless it is a copy of a tracked file. A symbolic link
// that leads out of the project is excluded, too.
import { posix } from 'node:path';
import { bytesOfText } from '../../util/index.ts';
import { isDependencyFolder, identifyingLockfiles } from '../rules/dependency-recipes.ts';
import { isPortableTarget } from '../rules/own-path.ts';
import type { SecretKind } from '../../commands/rules/secrets/secret-contents.ts';
import {
  type DecidedSecrets,
  classifySecret,
  isNamedLikeKey,
  isOfAgentOrEditor,
  mayHoldLogin,
  originalsOf,
  type SecretDecision,
} from '../../commands/rules/secrets/secret-files.ts';
import { editableFolderOf, storeEntryOf } from '../rules/sent-dependencies.ts';
import type { ScanRequest } from '../thread/executor-interface.ts';
import {
  folderOf,
  isPortableLink,
  shownPath,
  type TreePath,
} from '../../protocol/sync/tree-path.ts';
import { readByteText } from '../files/byte-files.ts';
import type { Patterns } from '../patterns/ignore-matcher.ts';
import { type PathClassifier, patternsOf } from './path-classifier.ts';
import { AS_FILE, isTracked, type Scope } from './scope.ts';
import { type Candidate, candidateAt, type SecretFinder } from './secret-finder.ts';
import { excludedAs, type Listing, type Treatment, type UndecidedSecret } from './treatment.ts';

/**
 * Links to Python: a virtual environment's, which goes only to nodes with that Python, and those
 * node-gyp leaves.
 */
const INTERPRETER = /(?:^\/bin|\/node_gyp_bins)\/(?:python|pypy|graalpy)[^/]*$/;
/** The files by which Python finds code that is installed as editable. */
const LEADS_TO_CODE = /\/site-packages\/(?:[^/]+\.pth|[^/]+\.dist-info\/direct_url\.json)$/;
/** The lines of a `.pth` file that begin with a slash or a dot, without spaces at their end. */
const LINES_WITH_PATH = /^[/.](?:.*\S)?/gm;
/** Lets `classifySecret` take a key among test data for a secret, as it does in ignored files. */
const AS_IF_IGNORED = true;
const SENT_SECRET: Listing = { excluded: null, ignoredRoot: null, remark: 'sent secret' };

/** Which untracked secrets the user lets travel, by decisions and by `--include`. Paths are bytes. */
export class SecretConsent {
  readonly #decided: DecidedSecrets;
  readonly #typedIncludes: ReadonlySet<string>;

  constructor(decided: DecidedSecrets, typedInclude: readonly string[]) {
    this.#decided = decided;
    this.#typedIncludes = new Set(
      typedInclude.map((pattern) => bytesOfText(pattern).replace(/^\//, '')),
    );
  }

  decisionAbout(path: string): SecretDecision | null {
    return this.#decided.ofName(path) ?? this.#decided.ofFolders(path);
  }

  sends(path: string): boolean {
    const decision = this.decisionAbout(path);
    return decision === null ? this.#typedIncludes.has(path) : decision === 'send';
  }
}

export class SecretFilter {
  readonly #decided: DecidedSecrets;
  readonly #root: string;
  readonly #classifier: PathClassifier;
  readonly #finder: SecretFinder;
  readonly #consent: SecretConsent;
  readonly #shippedIgnored: Patterns | null;
  /** The absolute paths of the project's folders, each with a slash at its end. */
  readonly #projectFolders: readonly string[];

  constructor(
    root: string,
    { typedInclude = [], ship, project }: ScanRequest,
    decided: DecidedSecrets,
    classifier: PathClassifier,
    finder: SecretFinder,
  ) {
    this.#finder = finder;
    this.#root = root;
    this.#classifier = classifier;
    this.#projectFolders = (project.parts ?? [{ folder: '' }]).map(({ folder }) =>
      posix.join(root, bytesOfText(folder), '/'),
    );
    this.#decided = decided;
    this.#consent = new SecretConsent(decided, typedInclude);
    this.#shippedIgnored = patternsOf(ship.ignored.map(bytesOfText));
  }

  /**
   * Decides whether a file or link that the ignore rules classified is sent.
   * @param target is null unless a link
   */
  check(scope: Scope, path: string, treatment: Treatment, target: string | null): Listing {
    const listing = this.#checkSecret(scope, path, treatment);
    if (listing.excluded !== null) return listing;

    if (target === null) {
      const mayBeEditable = scope.listsDependencies && LEADS_TO_CODE.test(path);
      return mayBeEditable ? this.#remarkOnOutsideCode(path, listing) : listing;
    }

    if (scope.listsDependencies && storeEntryOf(target) !== undefined)
      return excludedAs('outward', 'link to store');
    if (this.#linkWorksThere(scope, path, target)) return listing;
    const notice = `The link ${shownPath(path)} is not sent: it leads out of the project, to ${shownPath(target)}.`;
    return excludedAs('outward', { notice, leadsOutOfProject: true });
  }

  #linkWorksThere(scope: Scope, path: string, target: string): boolean {
    if (!scope.listsDependencies)
      return isPortableLink(path as TreePath, target) || isPortableTarget(target, this.#root);

    // A package that is a link to elsewhere on this machine would lead to other files on a node.
    if (!this.#leadsOut(path, target)) return true;
    const pathInDependencies = path.slice(scope.gitIgnoredRoot?.length ?? 0);
    return INTERPRETER.test(pathInDependencies);
  }

  #leadsOut(path: string, target: string): boolean {
    const end = `${posix.resolve(this.#root, folderOf(path), target)}/`;
    return !this.#projectFolders.some((folder) => end.startsWith(folder));
  }

  #remarkOnOutsideCode(path: string, listing: Listing): Listing {
    const text = readByteText(`${this.#root}/${path}`) ?? '';
    const target = codeFoldersIn(path, text).find((folder) => this.#leadsOut(path, folder));
    if (target === undefined) return listing;
    const notice = `${shownPath(target)} is not sent, although ${shownPath(path)} has Python import from it: it lies outside of the project.`;
    return { ...listing, remark: { notice, leadsOutOfProject: true } };
  }

  #checkSecret(scope: Scope, path: string, treatment: Treatment): Listing {
    if (treatment.excluded !== null) {
      const isInIgnoreFile = treatment.excluded === 'ignore_file' && !scope.isOutsideProject;
      const isSecret = isInIgnoreFile && classifySecret(path, AS_IF_IGNORED) === 'secret';
      return isSecret ? excludedAs('secret') : treatment;
    }

    return isTracked(scope, path, AS_FILE)
      ? this.#checkTracked(path, treatment)
      : this.#checkUntracked(scope, path, treatment);
  }

  /** A tracked file travels, unless the user skips it, or it is a secret in a skipped folder. */
  #checkTracked(path: string, treatment: Treatment): Listing {
    const ownDecision = this.#decided.ofName(path);
    if (ownDecision === 'send') return { ...treatment, remark: 'tracked secret' };

    const isSkipped =
      ownDecision === 'skip' ||
      (this.#decided.ofFolders(path) === 'skip' &&
        this.#finder.whySecret({ path, isIgnored: AS_IF_IGNORED, isSearched: false }) !== null);
    return isSkipped ? excludedAs('secret', 'tracked secret') : treatment;
  }

  #checkUntracked(scope: Scope, path: string, treatment: Treatment): Listing {
    const decision = this.#consent.decisionAbout(path);
    // A file about which the user has decided by name counts as a secret, whatever it holds.
    if (this.#decided.ofName(path) !== null) return this.#asDecided(path, treatment);
    if (decision !== 'skip' && belongsToPackage(scope, path)) return treatment;

    if (this.#isEditorsCopyOfSecret(scope, path))
      return decision === null && this.#consent.sends(path) ? SENT_SECRET : excludedAs('secret');

    const file = candidateAt(scope, path, treatment);
    const why = this.#finder.whyOwnSecret(file);
    // Whoever has decided about a folder has meant such a file, too.
    const isMeant = decision !== null && this.#finder.looksPrivate(file);
    if (why === null && !isMeant && !this.#finder.countsByFolder(file)) return treatment;
    if (decision !== null || this.#consent.sends(path)) return this.#asDecided(path, treatment);
    if (this.#isCopyOfTracked(scope, path)) return treatment;
    if (isOfAgentOrEditor(path)) return excludedAs('secret');

    // Under a pattern such as `secrets/*`, git ignores each file and not the folder.
    const countsByFolder = why === null && treatment.ignoredRoot !== null;
    const isInIgnoredFolder = countsByFolder || this.#isInIgnoredFolder(path, treatment);
    const whySecret = why ?? 'name';
    const question = isInIgnoredFolder
      ? questionInside(file, whySecret)
      : { whySecret, askedAs: path };
    return excludedAs('secret', { ...question, isInIgnoredFolder });
  }

  #asDecided(path: string, treatment: Treatment): Listing {
    if (this.#consent.sends(path)) return SENT_SECRET;
    const isMissed = !this.#isInIgnoredFolder(path, treatment);
    return excludedAs('secret', isMissed ? 'skipped secret' : undefined);
  }

  /** The copy is judged under each name as well, since it may hold what has not been saved yet. */
  #isEditorsCopyOfSecret(scope: Scope, path: string): boolean {
    const originals = originalsOf(path);
    if (originals.length === 0) return false;

    return [path, ...originals].some((name) => {
      if (this.#decided.ofName(name) !== null) return true;
      const file = candidateAt(scope, name, this.#classifier.file(scope, name));
      return (this.#finder.whySecret(file) ?? this.#finder.whySecret(file, path)) !== null;
    });
  }

  /**
   * Whether the node gets the same content with git's index anyway, as that of a `.env` which was
   * copied from `.env.example`. An edit of the example that is not staged may be a real key, so it
   * does not count. Nor does an empty file, which is a copy of nothing.
   */
  #isCopyOfTracked(scope: Scope, path: string): boolean {
    if (!this.#classifier.sendsGit(scope)) return false;
    const text = readByteText(`${this.#root}/${path}`) ?? '';
    return text !== '' && scope.repository?.hasContent?.(text) === true;
  }

  /** Dependencies that `[ship] ignored` sends as sources count as an ignored folder, too. */
  #isInIgnoredFolder(path: string, { ignoredRoot }: Treatment): boolean {
    if (ignoredRoot !== null) return ignoredRoot !== path;

    if (this.#shippedIgnored === null || !this.#shippedIgnored.match(path, AS_FILE)) return false;
    for (let at = folderOf(path); at !== ''; at = folderOf(at))
      if (isDependencyFolder(at) || identifyingLockfiles(at).length > 0) return true;
    return false;
  }
}

/**
 * Of an ignored folder, the user is asked about a folder of secrets as a whole, and about keys. Tools
 * put keys for their tests into dependencies and builds, so nobody is asked about those.
 */
function questionInside(
  { path, folderOfSecrets, isAmongKeys, mayHoldKey }: Candidate,
  whySecret: SecretKind,
): Omit<UndecidedSecret, 'isInIgnoredFolder'> {
  if (folderOfSecrets !== undefined) return { whySecret: 'name', askedAs: `${folderOfSecrets}/` };
  const isKey = whySecret === 'private key' || isNamedLikeKey(path);
  const isAsked = isAmongKeys === true || (isKey && mayHoldKey === true);
  return { whySecret, askedAs: isAsked ? path : null };
}

/**
 * Packages ship test keys and certificates, which are no secrets. A user's settings (`pip.conf`)
 * lie at the top of the dependencies.
 */
const belongsToPackage = (scope: Scope, path: string): boolean =>
  scope.listsDependencies && folderOf(path) !== scope.gitIgnoredRoot && !mayHoldLogin(path);

/**
 * The folders that a `.pth` file adds to Python's path, or that a `direct_url.json` names as
 * editable.
 */
function codeFoldersIn(path: string, text: string): string[] {
  if (path.endsWith('.pth')) return text.match(LINES_WITH_PATH) ?? [];
  const folder = editableFolderOf(text);
  return folder === undefined ? [] : [folder];
}
