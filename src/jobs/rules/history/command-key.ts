// Tells which commands count as the same, or as alike, in the history of durations and memory.
import type { Command } from '../../../protocol/jobs/job-spec.ts';

export interface ProjectLocation {
  /** The same for all work trees of one repository. */
  readonly id: string;
  readonly root: string;
  readonly prefix: string;
}

/** The hashes that stand for a command. Its words are not stored, because they may hold secrets. */
export interface CommandKey {
  /** Hash of the command without parts that are new in every run: temporary files, digests. */
  readonly exact: string;
  /**
   * The same hash with numbers left out as well, so that `shard 3 of 8` and `shard 4 of 8` are
   * alike.
   */
  readonly general: string;
  /**
   * The same hash without the files and tests that the command names, and without a filter of its
   * output. Agents seldom type a line twice, but often one of the same kind.
   */
  readonly kind: string;
}

/** Commands that differ only after so many characters have the same key. */
export const KEYED_CHARS_MAX = 4096;
const UUID = /\b[0-9a-f]{8}-(?:[0-9a-f]{4}-){3}[0-9a-f]{12}\b/gi;
/** A commit or another digest: hexadecimal, with at least one letter and one digit. */
const HASH = /\b(?=[a-f]*\d)(?=\d*[a-f])[0-9a-f]{7,64}\b/g;
const TEMPORARY = /(?:\/private)?(?:\/tmp|\/var\/tmp|\/var\/folders)\/[^\s'":;,)]+/g;
/** Matches numbers, but not digits that belong to a name: `python3`, `es2020`, `-j8`. */
const NUMBER = /(?<![A-Za-z_\d.])\d+(?:\.\d+)*(?![A-Za-z_\d])/g;

/** Commands of one project and directory that are likely to take equally long have equal keys. */
export function commandKey(place: ProjectLocation, command: Command): CommandKey {
  const exact = normalised(command, place.root);
  const general = exact.replace(NUMBER, '#');
  const folder = `${place.id}\n${place.prefix}\n`;
  return {
    exact: fingerprint(`${folder}=${exact}`),
    general: fingerprint(`${folder}~${general}`),
    kind: fingerprint(`${folder}*${kindOf(exact)}`),
  };
}

const OUTPUT_FILTER = / ?(?:2>&1|\|&? ?(?:tail|head|grep|tee)\b).*?(?= ?(?:&&|\|\||;|$))/g;
/** After these words comes the name of some tests, or of a package. */
const SELECTS = /^(?:-[kpt]|-run|--(?:filter|grep|package|tests|testNamePattern))$/;
/** After these words comes a program, a script or a folder, which decides what the command does. */
const DECIDES =
  /(?:[;&|=]\S*|(?:^| )(?:cd|-[Cf]|(?:bun|deno|go|poetry|uv) run|(?:ba|z)?sh|node|perl|php|python[\d.]*|ruby|tsx))$/;
const PATH = /^[^-].*(?:\/|\.[a-z]+(?:$|:))/;
/** What is replaced in a path: all but its slashes, dots and extension. */
const NAME_IN_PATH = /(?<=^|[/:])[^/:.][^/:]*?(?=(?:\.[a-z]+)?(?:$|[/:]))/g;

function kindOf(line: string): string {
  const words = line.replace(OUTPUT_FILTER, '').split(' ');
  const blanked = words.map((word, at) => {
    const before = words[at - 1];
    if (before === undefined || DECIDES.test(`${words[at - 2] ?? ''} ${before}`)) return word;
    if (SELECTS.test(before)) return '*';
    return PATH.test(word) ? word.replace(NAME_IN_PATH, '*') : word;
  });
  return blanked.join(' ');
}

/** A further hash, under which the time is kept for which the command has kept this node busy. */
export const workKeyOf = ({ exact }: CommandKey): string => fingerprint(`work ${exact}`);

/** The command without quotes, temporary paths, digests and the project's root. */
function normalised(command: Command, root: string): string {
  const text = (command.kind === 'line' ? command.line : command.argv.join(' ')).slice(
    0,
    KEYED_CHARS_MAX,
  );
  const withoutRoot = root === '/' ? text : text.replaceAll(root, '.');
  return withoutRoot
    .replace(/['"\\]/g, '')
    .replace(TEMPORARY, '/tmp/*')
    .replace(UUID, '#')
    .replace(HASH, '#')
    .replace(/\s+/g, ' ')
    .trim();
}

/**
 * Makes 64 bits in hexadecimal from two FNV-1a hashes (draft-eastlake-fnv), the second one mixed
 * with the first.
 */
function fingerprint(text: string): string {
  let a = 0x811c9dc5;
  let b = 0x2f0b4c47;
  for (let at = 0; at < text.length; at += 1) {
    const unit = text.charCodeAt(at);
    a = Math.imul(a ^ unit, 0x01000193);
    b = Math.imul(b ^ (unit + (a >>> 16)), 0x01000193);
  }
  return [a, b].map((half) => (half >>> 0).toString(16).padStart(8, '0')).join('');
}
