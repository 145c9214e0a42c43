// Recognises untracked files that look like secrets; tracked ones are in every clone. The scan's
// `SecretFinder` applies these rules. Paths are bytes (TreePath).
import { anyOfNames, namesFromToolchains } from '../../../toolchains/tables/collect.ts';
import { childPath, folderOf, nameOf } from '../../../protocol/sync/tree-path.ts';
import { bytesOfText, isUtf8, KIB, wordSet, wordsIn } from '../../../util/index.ts';
import { hasKnownToken } from '../environment/variable-tables.ts';
import { secretIn, type SecretKind } from './secret-contents.ts';

const KEY_FILE = /\.(?:key|p12|pfx|pkcs12|p8|ppk|jks|keystore|kdbx|asc\.key|ovpn|mobileprovision)$/;
/** ssh-keygen(1)'s names; the public half ends in .pub. */
const SSH_KEY = /^id_(?:rsa|dsa|ecdsa|ed25519)(?:_sk)?(?:[._-].*)?(?<!\.pub)$/s;
const ENV_FILE = /^\.env(?:rc)?(?:[._-].+)?$|^[^/]+\.env$/;
/** Endings of templates such as `.env.example`, which hold placeholders instead of secrets. */
const TEMPLATE = /[._-](?:examples?|sample|template|tmpl|dist|defaults?|schema)$/;
const ACCOUNT_FILE =
  /^(?:(?:client[_-]?secrets?|service[_-]?account|credentials?|secrets?|serviceaccountkey)(?:[._-][^/]*)?|[^/]*[_-](?:credentials?|service[_-]?account)(?:[._-][^/]*)?)\.(?:json|ya?ml|toml|ini)$/;
const SECRET_NAMES =
  wordSet(`.netrc _netrc .pypirc .pgpass .my.cnf .git-credentials .htpasswd .dockercfg .vault-token
  .terraformrc terraform.tfvars terraform.tfstate kubeconfig master.key`);
const SECRETS_OF_TOOLS = [
  ...namesFromToolchains(({ logins }) => logins?.secretFiles),
  ...wordsIn('.docker/config.json .aws/credentials .kube/config'),
];
const SECRET_IN_TOOL_FOLDER = new RegExp(`(?:^|/)(?:${anyOfNames(SECRETS_OF_TOOLS)})$`, 'i');
/** Keys and certificates share this ending, so the content decides. */
const MAYBE_KEY = /\.pem$/;
/**
 * Folders of test data, where keys are made up. A key that git ignores counts as a secret even
 * here.
 */
const FIXTURES =
  /(?:^|\/)(?:__tests__|__fixtures__|tests?|testing|testdata|test[-_]data|specs?|fixtures?|mocks?|examples?|samples?)\//i;
const MAYBE_SECRET = new Set(namesFromToolchains(({ logins }) => logins?.maybeSecret));
const TOKEN =
  /(?:_auth(?:token)?|_password|npmauthtoken|npmauthident|\btoken|\bpassword|cleartextpassword)\s{0,40}["']?\s{0,40}[:=]\s{0,40}["']?\S|:\/\/[^\s/@:]+:[^\s/@]+@/i;
/** `token=${NAME}` takes the value from the environment, so it holds no secret. */
const FROM_ENVIRONMENT = /[:=]\s{0,40}["']?\$\{?[A-Za-z_][^}\s]{0,128}\}?["']?\s{0,40}$/gm;

/** A file such as `keys/github.txt` holds a token, and no name for it. */
const ONE_WORD = /^[\w-]+\s*$/;

/** A larger file with a plain name holds data, and no settings. */
export const SEARCHED_BYTES_MAX = 64 * KIB;
const LOG = /\.(?:log(?:\.[\d.-]+)?|out|tap|trx)$/;
const TEST_REPORT =
  /^(?:junit|report|test-).*\.xml$|(?:report|test[-_]results?|coverage)\.(?:xml|json|html)$/;
/** Builds write keys of their own into these, and copies of the sources. */
export const HIDDEN_BUILD_FOLDERS =
  wordSet(`.next .open-next .nuxt .output .svelte-kit .astro .angular .docusaurus .vite .parcel-cache
  .nyc_output .build .dart_tool .stack-work .zig-cache .cxx .deps .libs`);

const AGENT_FOLDER =
  /(?:^|\/)\.(?:claude|codex|gemini|cursor|windsurf|continue|opencode|kiro|roo|amazonq|vscode|idea|zed)\/(?!worktrees\/)/;
const AGENT_FILE =
  /^(?:\.mcp\.json|\.claude\.json|opencode\.jsonc?|\.aider\..+|(?:claude|agents|gemini)\.(?:local|override)\.md|\.dir-locals(?:-2)?\.el)$|\.(?:code|sublime)-workspace$/;
/** What Emacs, vim, nano, Kate and the editors of JetBrains put around the name of a file. */
const EDITORS_MARKS =
  /^\.#|^#(?=.+#$)|(?<=^#.+)#$|(?:\.~\d+~|\.un~|~|\.sw[m-px]|\.save(?:\.\d+)?|\.kate-swp|___jb_[a-z]+___)$/g;

export const isTestData = (path: string): boolean => FIXTURES.test(path);

export function isNamedLikeKey(path: string): boolean {
  const name = nameOf(path).toLowerCase();
  return KEY_FILE.test(name) || SSH_KEY.test(name);
}

type Secrecy =
  | 'secret'
  /** The name does not tell, so the file has to be read: see `secretInFile`. */
  | 'content'
  | 'plain';

/**
 * Classifies an untracked file by its name. A `.key` file among test data is plain, unless it
 * `isIgnored`.
 */
export function classifySecret(path: string, isIgnored: boolean): Secrecy {
  const name = nameOf(path).toLowerCase();
  if (MAYBE_SECRET.has(name)) return 'content';
  if (SECRET_NAMES.has(name) || SSH_KEY.test(name)) return 'secret';
  if (TEMPLATE.test(name)) return 'plain';
  if (ENV_FILE.test(name)) return 'secret';
  if (KEY_FILE.test(name) || MAYBE_KEY.test(name)) {
    if (!isIgnored && isTestData(path)) return 'plain';
    return MAYBE_KEY.test(name) ? 'content' : 'secret';
  }
  if (ACCOUNT_FILE.test(name) && !TEMPLATE.test(name.replace(/\.\w+$/, ''))) return 'secret';
  return SECRET_IN_TOOL_FOLDER.test(path) ? 'secret' : 'plain';
}

/**
 * Whether a file may hold somebody's login to a registry or a git host. No package needs such a
 * file.
 */
export const mayHoldLogin = (path: string): boolean =>
  MAYBE_SECRET.has(nameOf(path).toLowerCase()) ||
  /\/(?:[._]netrc|\.pypirc|\.git-credentials)$/.test(path);

/**
 * Whether an ignored file is searched for secrets, if its name is plain.
 * @param ignoredFolder the topmost ignored folder above it; null if there is none
 */
export function isSearched(path: string, ignoredFolder: string | null): boolean {
  if (ignoredFolder !== null) {
    const folderName = nameOf(ignoredFolder);
    const mayHoldSettings = folderName.startsWith('.') && !HIDDEN_BUILD_FOLDERS.has(folderName);
    if (!mayHoldSettings || folderOf(path) !== ignoredFolder) return false;
  }
  const name = nameOf(path).toLowerCase();
  return !LOG.test(name) && !TEST_REPORT.test(name);
}

/** No command needs such a file, so nobody is asked about a secret in it. */
export const isOfAgentOrEditor = (path: string): boolean =>
  AGENT_FOLDER.test(path) || AGENT_FILE.test(nameOf(path).toLowerCase());

/** Whether this is named as an editor's swap, backup or lock file. */
export const isEditorsCopy = (path: string): boolean => nameOf(path).search(EDITORS_MARKS) >= 0;

/** The files of which this may be an editor's copy, such as `.env` for `.env~`; mostly none. */
export function originalsOf(path: string): string[] {
  if (!isEditorsCopy(path)) return [];
  const name = nameOf(path).replaceAll(EDITORS_MARKS, '');
  // vim hides its copy by a dot, unless the name has one already.
  const names = new Set([name, name.replace(/^\./, '')]);
  return [...names].filter((one) => one !== '').map((one) => childPath(folderOf(path), one));
}

/**
 * Why a file with this text is a secret; null if it is none. A `.pem` file counts as a key unless
 * all that it holds is something else, such as `BEGIN CERTIFICATE` (RFC 7468). In the settings of a
 * package manager, any token or password counts.
 */
export function secretInFile(path: string, text: string): SecretKind | null {
  const name = nameOf(path).toLowerCase();
  const isUnlabelledKey =
    MAYBE_KEY.test(name) && text.trim() !== '' && !text.includes('-----BEGIN ');
  if (isUnlabelledKey) return 'private key';
  if (ONE_WORD.test(text) && hasKnownToken(text)) return 'named value';

  const found = secretIn(text);
  if (found !== null || !MAYBE_SECRET.has(name)) return found;
  return TOKEN.test(text.replaceAll(FROM_ENVIRONMENT, '')) ? 'named value' : null;
}

export type SecretDecision = 'send' | 'skip';

/**
 * Follows the advice on how to decide. A model would otherwise run the command itself, which is not
 * for it to do, and is refused inside a job. People read it, too, since some agents look like them.
 */
export const ASK_YOUR_USER = 'If you are an agent, ask your user to decide and to run the command';

/**
 * The decisions that people made about a project's untracked secrets, by path relative to its root.
 * A path that ends in a slash is a folder: its decision holds for all secrets below, future ones
 * too, unless a nearer folder or the file itself has another one. Paths are bytes, or text if a
 * person typed them.
 */
export class DecidedSecrets {
  /** What the user decided to send, as bytes. */
  readonly sent: readonly string[];
  readonly #byPath: ReadonlyMap<string, SecretDecision>;

  constructor(decisions: Readonly<Record<string, SecretDecision>>) {
    const all = Object.entries(decisions);
    this.sent = all.filter(([, decision]) => decision === 'send').map(([path]) => asBytes(path));
    // A key of `decisions` may be text or bytes, and there is no telling which, so it is stored in
    // both forms.
    this.#byPath = new Map([
      ...all.map(([path, decision]) => [bytesOfText(path), decision] as const),
      ...all,
    ]);
  }

  /** The decision about the file itself. `path` is bytes. */
  ofName(path: string): SecretDecision | null {
    return this.#byPath.get(path) ?? null;
  }

  /** The decision of the nearest folder above the file. `path` is bytes. */
  ofFolders(path: string): SecretDecision | null {
    if (this.#byPath.size === 0) return null;
    for (let slash = path.lastIndexOf('/'); slash > 0; slash = path.lastIndexOf('/', slash - 1)) {
      const decision = this.#byPath.get(path.slice(0, slash + 1));
      if (decision !== undefined) return decision;
    }
    return null;
  }
}

const asBytes = (path: string): string => (isUtf8(path) ? path : bytesOfText(path));
