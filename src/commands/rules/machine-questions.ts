// Tells the lines that need no particular folder, so that a node's home will do for them. The lists
// are closed: a program, an option or a piece of syntax that they don't name makes the answer no.
import type { Command as SimpleCommand, Redirection, SyntaxNode } from 'unbash';
import { byNames } from '../../util/index.ts';
import { anyOfNames, fromPrograms, programsWith } from '../../toolchains/tables/collect.ts';
import type { Command } from '../../protocol/jobs/job-spec.ts';
import {
  hasParenthesisAfter,
  isExpandedByShell,
  parseWholeLine,
  readWord,
} from './shell/shell-line.ts';

/** The arguments that a program may get. Each field is a pattern that has to match as a whole. */
interface Form {
  /** An option that is complete in one word. */
  readonly flag?: string;
  /** An option whose value is the next word, or follows a `=`. */
  readonly withValue?: string;
  /** All other words in their order, each after a space. Without this field there may be none. */
  readonly rest?: string;
}

const NAME = String.raw`\w[\w.@:+-]*`;
const NAMES = `( ${NAME})*`;
const SEARCHED_TEXT = String.raw`[^-\s]\S*`;
/** Only files that describe the machine. A file of the user would be another one there. */
const MACHINE_FILE = `(${[
  String.raw`/etc/(\w+-release|debian_version|hostname|issue)`,
  '/proc/(cpuinfo|meminfo|loadavg|uptime|version|mounts|swaps)',
].join('|')})`;

/** The programs that print their input, or else the files that match `file`. */
const readersOf = (file: string): Record<string, Form> => ({
  'cat wc': { flag: '-[lwcn]+', rest: `( ${file})*` },
  'head tail': { flag: String.raw`-[nc]?\d+`, withValue: '-[nc]', rest: `( ${file})*` },
  'grep egrep': {
    flag: String.raw`-[EFPchinoqvwx]+|-[ABCm]\d+`,
    withValue: '-[ABCm]',
    rest: ` ${SEARCHED_TEXT}( ${file})*`,
  },
});

const QUESTIONS = byNames<Form>({
  ...readersOf(MACHINE_FILE),
  'sort uniq': { flag: String.raw`-[cghnru]+|-[ghnr]*k[\d,]+`, withValue: '-[ghnr]*k' },
  echo: { rest: '.*' },
  'arch hostnamectl ifconfig lspci sensors true w who whoami': {},
  ip: { rest: ' (a|addr|r|route)' },
  top: { flag: String.raw`-b|-b?[ln]\d+`, withValue: '-b?[lno]' },
  'uptime uname nproc free id lscpu lsblk lsb_release sw_vers vm_stat': { flag: '--?[A-Za-z]+' },
  hostname: { flag: '-[fsiI]|--fqdn|--short' },
  date: { flag: '-[uR]|-I[a-z]*|--utc', rest: String.raw`( \+\S*)?` },
  df: { flag: '-[hHiklmPT]+|--total', withValue: '-[tx]', rest: String.raw`( /[\w/-]*)*` },
  ps: { rest: String.raw`( [\w%,=+-]+)*` },
  pgrep: { flag: '-[acfilx]+', rest: ` ${SEARCHED_TEXT}` },
  sysctl: { flag: '-[an]+', rest: NAMES },
  which: { flag: '-a', rest: NAMES },
  command: { rest: ` -v${NAMES}` },
  'nvidia-smi': {
    flag: '-[Lq]|--list-gpus',
    withValue: '-[id]|--format|--query-(gpu|compute-apps)',
  },
  systemctl: {
    flag: '-[al]|--(all|failed|full|no-pager|user)',
    withValue: '-[nt]|--(state|type)',
    rest: `( (status|is-active|is-enabled|is-failed|list-units|list-timers)${NAMES})?`,
  },
  'docker podman': {
    flag: '-[aqs]+|--(all|no-trunc)',
    withValue: '--(filter|format)',
    rest: ' (ps|images|info|version|--version)',
  },
  'bash git nvcc': { rest: ' --version' },
  xcodebuild: { rest: ' -version' },
  ...fromPrograms(({ version, printsVersionFor = '' }) => {
    const words = `${version?.args[0] ?? ''} ${printsVersionFor}`.match(/\S+/g);
    return words === null ? undefined : { rest: ` (${anyOfNames(words)})` };
  }),
});

const ABSOLUTE_PATH = String.raw`/\S*`;

/** These change nothing either, but may show the folder in which they run, or a user's files. */
const VIEWS = byNames<Form>({
  ...readersOf(ABSOLUTE_PATH),
  'ls du df': { flag: '-[1A-Za-z]+', rest: `( ${ABSOLUTE_PATH})*` },
  pwd: {},
  journalctl: {
    flag: String.raw`-[befkrx]+|-n\d+|--(no-pager|user)`,
    withValue: '-[befkrx]*[npu]|--(lines|since|unit|until)',
  },
  'docker podman': {
    flag: '-[ft]|--no-stream',
    withValue: '-n|--(format|since|tail)',
    rest: ` (logs|inspect|stats|top)${NAMES}`,
  },
  [`apt brew conda ollama snap ${programsWith('listsPackages').join(' ')}`]: {
    rest: ` (list|info|show|ps)${NAMES}`,
  },
});

/** Whether the command reads nothing of the current folder and changes nothing, like `uptime`. */
export function onlyAsksAboutMachine(command: Command): boolean {
  const calls = callsOf(command) ?? [];
  // Scripts run `true` or `echo` alone to find out whether a node takes commands in their folder.
  const asksSomething = calls.some(([program]) => program !== 'true' && program !== 'echo');
  return asksSomething && calls.every((argv) => isListed(argv, QUESTIONS));
}

/**
 * Whether a refusal may advise the node's home: the command names no relative path and changes
 * nothing. Unlike a question about the machine, it may answer differently there, as `ls` does.
 */
export const mayAdviseHome = (command: Command): boolean =>
  callsOf(command)?.every((argv) => isListed(argv, QUESTIONS) || isListed(argv, VIEWS)) === true;

type Words = readonly string[];

function isListed([program = '', ...args]: Words, forms: ReadonlyMap<string, Form>): boolean {
  const form = forms.get(program);
  if (form === undefined) return false;

  const isValue = (at: number): boolean => matches(form.withValue, args[at - 1] ?? '');
  // Programs differ in whether they take such a word for the value, or for another option.
  if (args.some((word, at) => isValue(at) && word.startsWith('-'))) return false;

  const isOption = (word: string): boolean =>
    matches(form.flag, word) || matches(form.withValue, word.replace(/^(--[\w-]+)=.*/s, '$1'));
  const rest = args.filter((word, at) => !isOption(word) && !isValue(at));

  // An empty word, or one with spaces, has to count as exactly one word.
  return matches(form.rest ?? '', rest.map((word) => ` ${word.replace(/\s|^$/g, '%')}`).join(''));
}

const matches = (pattern: string | undefined, text: string): boolean =>
  pattern !== undefined && new RegExp(`^(?:${pattern})$`).test(text);

/** The words of each call. Null unless there are only plain calls, joined by `|`, `&&`, `||` or `;`. */
function callsOf(command: Command): readonly Words[] | null {
  if (command.kind === 'argv') return [command.argv];

  const calls = parseWholeLine(command.line)?.commands.flatMap(partsOf) ?? [];
  const words = calls.map((call) =>
    call.type === 'Command' ? plainWordsOf(call, command.line) : null,
  );
  return words.length > 0 && words.every((one) => one !== null) ? words : null;
}

/** Takes lists and pipes apart, and leaves any other syntax whole. */
export function partsOf(node: SyntaxNode): SyntaxNode[] {
  if (node.type === 'Statement' && node.background !== true) return partsOf(node.command);
  return node.type === 'AndOr' || node.type === 'Pipeline'
    ? node.commands.flatMap(partsOf)
    : [node];
}

/** Null if the shell would expand a word, set a variable or open a file. */
function plainWordsOf(call: SimpleCommand, line: string): Words | null {
  if (call.name === undefined || call.prefix.length > 0) return null;

  const words = [call.name, ...call.args];
  const isPlain =
    !hasParenthesisAfter(line, call.name) &&
    !words.some(isExpandedByShell) &&
    call.redirects.every(joinsOrDropsOutput);
  return isPlain ? words.map((word) => readWord(word).text) : null;
}

const joinsOrDropsOutput = (redirect: Redirection): boolean =>
  redirect.type === 'Redirect' &&
  /^(?:>&[12]|&?>\/dev\/null)$/.test(`${redirect.operator}${redirect.target?.text}`);
