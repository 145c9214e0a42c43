/**
 * A setting of a repository. Executors get those that decide what git prints (git-config(1)). They
 * never get one that names a program (hooks, filters, helpers, aliases, pagers, ssh commands),
 * another file (include) or a password.
 */
export interface GitSetting {
  /**
   * `section.name` or `section.subsection.name`, with section and name in lower case as in
   * `git config --list`.
   */
  readonly key: string;
  readonly value: string;
}

const SETTINGS_MAX = 4096;
const VALUE_CHARS_MAX = 4096;
export const GIT_CONFIG_BYTES_MAX = 256 * 1024;

export const SYSTEM_FILES = [
  '/etc/gitconfig',
  '/opt/homebrew/etc/gitconfig',
  '/usr/local/etc/gitconfig',
];
export const INCLUDE_KEY = /^include(?:if\..*)?\.path$/s;
const PLAIN_KEYS: ReadonlySet<string> = new Set([
  'core.repositoryformatversion',
  'core.filemode',
  'core.bare',
  'core.symlinks',
  'core.ignorecase',
  'core.autocrlf',
  'core.eol',
  'core.safecrlf',
  'core.quotepath',
  'core.precomposeunicode',
  'core.sparsecheckout',
  'core.sparsecheckoutcone',
  'core.abbrev',
  'core.trustctime',
  'core.checkstat',
  'core.commentchar',
  'extensions.objectformat',
  'extensions.partialclone',
  'user.name',
  'user.email',
  'status.showuntrackedfiles',
  'status.relativepaths',
  'status.branch',
  'status.short',
  'status.renames',
  'diff.renames',
  'diff.noprefix',
  'diff.mnemonicprefix',
  'diff.algorithm',
  'diff.context',
  'diff.ignoresubmodules',
  'diff.submodule',
  'log.date',
  'log.decorate',
  'format.pretty',
  'color.ui',
  'versionsort.suffix',
  'tag.sort',
  'branch.sort',
  'init.defaultbranch',
  'merge.conflictstyle',
]);
const KEY_WITH_SUBSECTION =
  /^(?:branch\..*\.(?:merge|remote|rebase)|remote\..*\.(?:fetch|url|tagopt|promisor|partialclonefilter)|submodule\..*\.(?:url|active|branch|ignore))$/;
/** Only these keys may have several values. Of all others the last value counts. */
const LIST_KEY = /\.(?:fetch|suffix)$/;
/** Git needs these sections before the others. */
const FIRST_SECTIONS = ['core', 'extensions'];

/**
 * Whether a setting describes the file system. `git init` detects these on each machine, so rounds
 * do not send them. `core.filemode` and `core.symlinks` are sent: files arrive as this disk shows
 * them, and a commit would record that.
 */
export const isDiskSetting = (key: string): boolean =>
  /^core\.(?:ignorecase|precomposeunicode|trustctime|checkstat)$/.test(key);

export function allowedValues(settings: readonly GitSetting[]): Map<string, string[]> {
  const kept = new Map<string, string[]>();
  for (const setting of settings.slice(0, SETTINGS_MAX)) {
    const value = allowedValue(setting);
    const earlier = LIST_KEY.test(setting.key) ? (kept.get(setting.key) ?? []) : [];
    if (value !== null)
      kept.set(setting.key, [...earlier.filter((other) => other !== value), value]);
  }
  return kept;
}

export const refusedKeys = (settings: readonly GitSetting[]): string[] => [
  ...new Set(settings.filter((setting) => allowedValue(setting) === null).map(({ key }) => key)),
];

// oxlint-disable-next-line no-control-regex -- that is what must not be there
const CONTROL = /[\0-\x1f\x7f]/;
// oxlint-disable-next-line no-control-regex -- that is what must not be there
const CONTROL_BUT_TAB_OR_NEWLINE = /[\0-\x08\x0b-\x1f\x7f]/;
const ADDRESS_KEY = /\.(?:url|remote)$/;

/** Returns null if the setting must not be sent. Passwords in addresses are removed. */
function allowedValue({ key, value }: GitSetting): string | null {
  if (value.length > VALUE_CHARS_MAX || CONTROL_BUT_TAB_OR_NEWLINE.test(value) || CONTROL.test(key))
    return null;
  if (!PLAIN_KEYS.has(key) && !KEY_WITH_SUBSECTION.test(key)) return null;
  return ADDRESS_KEY.test(key) ? withoutPassword(value) : value;
}

const SCHEME = /^([A-Za-z][A-Za-z0-9+.-]*):\/\//;
const HTTP_OR_FTP = /^(?:https?|ftps?)$/;
const SSH_OR_GIT = /^(?:ssh|git|git\+ssh|ssh\+git)$/;
const REMOTE_HELPER = /^[A-Za-z0-9+.-]*::/;
const SCHEME_AND_LOGIN = /^([^/]+:\/\/)[^/?#]*@/;
const QUERY_OR_FRAGMENT = /[?#].*$/s;
const SCHEME_USER_AND_PASSWORD = /^([^/]+:\/\/[^/:@]*):[^/]*@/;

/**
 * Returns null if git would start a program for the address (`ext::sh -c …`) or take it as an
 * option.
 */
function withoutPassword(url: string): string | null {
  if (url.startsWith('-')) return null;
  const scheme = SCHEME.exec(url)?.[1]?.toLowerCase();
  if (scheme === undefined) return REMOTE_HELPER.test(url) ? null : url;
  if (HTTP_OR_FTP.test(scheme))
    return url.replace(SCHEME_AND_LOGIN, '$1').replace(QUERY_OR_FRAGMENT, '');
  if (SSH_OR_GIT.test(scheme)) return url.replace(SCHEME_USER_AND_PASSWORD, '$1@');
  return scheme === 'file' ? url : null;
}

export function writeGitConfig(settings: readonly GitSetting[]): string {
  const kept = allowedValues(settings).set('core.bare', ['false']);
  if (kept.get('core.repositoryformatversion')?.[0] !== '1')
    kept.set('core.repositoryformatversion', ['0']);
  const sections = new Map<string, string>(FIRST_SECTIONS.map((section) => [section, '']));
  for (const key of [...kept.keys()].toSorted()) {
    const firstDot = key.indexOf('.');
    const lastDot = key.lastIndexOf('.');
    const section =
      key.slice(0, firstDot) +
      (firstDot === lastDot ? '' : ` ${quotedForConfig(key.slice(firstDot + 1, lastDot))}`);
    const lines =
      kept.get(key)?.map((value) => `\t${key.slice(lastDot + 1)} = ${quotedForConfig(value)}\n`) ??
      [];
    sections.set(section, (sections.get(section) ?? '') + lines.join(''));
  }
  return [...FIRST_SECTIONS, ...[...sections.keys()].slice(FIRST_SECTIONS.length).toSorted()]
    .map((section) =>
      sections.get(section) === '' ? '' : `[${section}]\n${sections.get(section)}`,
    )
    .join('');
}

const quotedForConfig = (text: string): string =>
  `"${text.replaceAll(/[\\"]/g, '\\$&').replaceAll('\n', '\\n').replaceAll('\t', '\\t')}"`;

/** Parses `git config --list -z`: `key\nvalue\0`, or just `key\0`, which means true. */
export function parseGitConfigList(list: string): GitSetting[] {
  return list.split('\0').flatMap((entry) => {
    if (entry === '') return [];
    const keyEnd = entry.indexOf('\n');
    return [
      keyEnd === -1
        ? { key: entry, value: 'true' }
        : { key: entry.slice(0, keyEnd), value: entry.slice(keyEnd + 1) },
    ];
  });
}

const UTF8_BOM = /^\xef\xbb\xbf/;
const BLANK_OR_COMMENT = /\s+|[#;][^\n]*/.source;
const HEADER = /\[\s*([A-Za-z0-9.-]+)(?:\s+"((?:[^"\\\n]|\\.)*)")?\s*\]/.source;
const ESCAPE = /\\[ntb\\"\n]/.source;
const VALUE = String.raw`(?:[^"\\\n#;]|${ESCAPE}|"(?:[^"\\\n]|${ESCAPE})*")*`;
const SETTING = String.raw`([A-Za-z][A-Za-z0-9-]*)[ \t]*(?:=(${VALUE}))?(?=[\n#;]|$)`;
/**
 * Each match begins where the last one ended, so the matches end where git would refuse the file.
 */
const TOKEN = new RegExp(`${BLANK_OR_COMMENT}|${HEADER}|${SETTING}`, 'gy');
const BLANKS_AROUND = /^(?:[ \t]|""|\\\n)+|(?<![ \t])[ \t]+$/g;
const ESCAPE_OR_QUOTE = /\\(.)|"/gs;
const ESCAPED: Readonly<Record<string, string>> = { n: '\n', t: '\t', b: '\b', '\n': '' };

/**
 * Parses the bytes of a file as in git-config(1) "Syntax", without includes. It stops where git
 * would refuse them.
 */
export function parseGitConfig(bytes: string): GitSetting[] {
  const text = bytes.slice(0, GIT_CONFIG_BYTES_MAX).replace(UTF8_BOM, '');
  const settings: GitSetting[] = [];
  let section = '';
  for (const [, header, subsection, name, written = 'true'] of text
    .replaceAll('\r\n', '\n')
    .matchAll(TOKEN)) {
    if (header !== undefined) section = header.toLowerCase();
    if (subsection !== undefined) section += `.${subsection.replaceAll(/\\(.)/g, '$1')}`;
    if (name === undefined) continue;
    if (section === '' || settings.length > SETTINGS_MAX) break;
    const value = written
      .replaceAll(BLANKS_AROUND, '')
      .replaceAll(ESCAPE_OR_QUOTE, (_, char = '') => ESCAPED[char] ?? char);
    settings.push({ key: `${section}.${name.toLowerCase()}`, value });
  }
  return settings;
}
