// The form of the settings that a tool has in a user's home, and readers for their usual formats. A
// setting counts unless it is known to change no result.

/**
 * A tool's config file in the user's home. Every node has its own copy, so the copies are compared.
 */
export interface UserSettings {
  /**
   * Its possible paths. The first names it in messages and to other nodes. A path whose variable is
   * set wins.
   */
  readonly places: readonly [string, ...string[]];
  /** The place is a folder. By its subfolders, the names of the files whose texts are joined. */
  readonly filesIn?: Readonly<Record<string, RegExp>>;
  /** `toml`, or a function that extracts the keys and values from the file's text. */
  readonly form: 'toml' | ((text: string) => (readonly [string, string])[]);
  /**
   * Whether a setting can change a result.
   * @param words the command's words, and the machine's own Rust target
   * @param value absent where only hashes are compared
   */
  readonly counts: (key: string, words: readonly string[], value?: string) => boolean;
}

/** Makes a `form` from a pattern with the groups `key` and `value`. */
export const pairs = (pattern: RegExp) => (text: string) =>
  [...text.matchAll(pattern)].map(
    ({ groups: { key = '', value = '' } = {} }) => [key, value.trim()] as const,
  );
/** `key=value`. To npm, a key alone means true. */
export const assignments = pairs(
  /^[ \t]*(?<key>[^\s#;!=]+(?=[ \t]*=)|[a-z-]+$)[ \t]*=?(?<value>.*)$/gm,
);
/** `key: value`, `key = value` or `key value`, with the lines that are indented below it. */
export const blocks = pairs(
  /^([ \t]*)"?(?<key>[\w@/.-]+)[ \t"]*[=:]?(?<value>.*(?:\n\1[ \t]+\S.*)*)/gm,
);
/** An INI file, whose keys get the name of their section before them. */
export const sections: UserSettings['form'] = (text) =>
  text.split(/^\[/m).flatMap((section) => {
    const [head = '', name = ''] = /^(.*)\].*/.exec(section) ?? [];
    const settings = blocks(section.slice(head.length));
    return settings.map(([key, value]) => [`${name}.${key.replaceAll('_', '-')}`, value] as const);
  });
export const withoutComments = (xml: string): string => xml.replaceAll(/<!--[^]*?(?:-->|$)/g, '');

/**
 * Words that mark a setting as irrelevant to results: mirrors, network, logins, caches, local
 * folders, verbosity.
 */
const NO_RESULT = new RegExp(
  `(?:^|[^a-z])(?:${`registry registries mirror proxy noproxy timeout retry retries maxsockets concurrency concurrent jobs
    ssl tls ca cafile cert certfile keyfile keyring trusted auth username login email author cache store
    nodedir disturl binary-site global-dir global-bin-dir tmp unicode color colors
    progress loglevel logs fund notifier telemetry`.replaceAll(/\s+/g, '|')})(?![a-z])`,
);
/** Makes a `counts` for which every key counts, except those of NO_RESULT and these. */
export const allBut =
  (harmless: RegExp) =>
  (key: string): boolean => {
    const spelled = key.replaceAll(/(?<=[a-z])(?=[A-Z])|_/g, '-').toLowerCase();
    return !NO_RESULT.test(spelled) && !harmless.test(spelled);
  };
export const OF_A_LOGIN = /(?:user(?:name)?|login|key)$/i;

/** The places of a file that lies in `~/.config` on Linux, and in a folder of `~/Library` on a Mac. */
export const inConfig = (file: string, ofMac: string): UserSettings['places'] => [
  `~/.config/${file}`,
  `~/Library/${ofMac}/${file}`,
  `$XDG_CONFIG_HOME/${file}`,
];
