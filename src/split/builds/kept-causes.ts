/** Each text follows "because of". */
const TEXTS = {
  option: (word) => word,
  variable: (name) => `the variable ${name}`,
  limit: (option) => `\`ulimit -${option}\``,
  'not UTF-8': () => 'an argument that is not UTF-8',
  'file of arguments': (path) => `the arguments in ${path}`,
  'not one source': () => 'a call that is not for one source',
  'other language': () => 'a source that is neither C nor C++',
  'no object': () => 'an output that is no object file',
  'unknown compiler': (name) => `${name}, which does not answer as gcc and clang do`,
  'added option': (word) => `${word}, which a script or a setting of the compiler adds`,
  'further file': (ending) => `the ${ending} file that the compiler writes beside each object`,
  'not listed': () => 'headers that the compiler could not list',
  'precompiled header': () => 'a precompiled header',
  clock: (name) => `the date or time in ${name}`,
  'file in assembly': () => 'assembly that reads a file',
  'absolute include': (name) => `an absolute path of a header in ${name}`,
  'computed header': (name) => `a __has_include without a plain name in ${name}`,
  'odd path': (path) => `the path ${path}`,
  'kept file': (name) => `${name}, which is a secret that is not sent, or is left out`,
  'too large': () => 'sources that are too large',
  messages: () => 'warnings or errors',
  'failure there': (message) => `an error on another node only (${message})`,
  'other header there': (name) => `${name}, which another node did not find in the same way`,
  'path in object': () => "objects that hold their sources' paths in a way that can't be mapped",
  fault: (message) => `a fault (${message})`,
} satisfies Record<string, (subject: string) => string>;

export interface KeptCause {
  readonly kind: keyof typeof TEXTS;
  /** The option, name or message that the text of this kind quotes. */
  readonly subject?: string;
}

export const describeKeptCause = ({ kind, subject = '' }: KeptCause): string =>
  TEXTS[kind](subject);
