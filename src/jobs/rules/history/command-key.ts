// Tells which commands are the same, for each purpose. The keys are hashes, since words may hold
// secrets. They lie on users' disks, so none may change. All but the last ignore what `normalised`
// leaves out.
//
// key          is for                    also ignores
// exact        durations, memory         nothing
// general      durations, memory         numbers, as in `shard 3 of 8`
// kind         usual times, cores        named files and tests, and filters of output
// EvidenceKey  long work here            nothing, or all that is not in the line's `WorkForm`
// CommandId    what is known of a line   nothing
// CheckKey     what is known of a check  all but the `identity` of a `KnownCheck`
import type { Command } from '../../../protocol/jobs/job-spec.ts';
import type { Branded } from '../../../util/index.ts';

export interface ProjectLocation {
  /** The same for all work trees of one repository. */
  readonly id: string;
  /** The top of the work tree. */
  readonly root: string;
  readonly prefix: string;
}

export type DurationKeys = Readonly<Record<'exact' | 'general' | 'kind', string>>;
export type EvidenceKey = Branded<'EvidenceKey'>;
export type CommandId = Branded<'CommandId'>;
export type CheckKey = Branded<'CheckKey'>;

/** Commands that differ only after so many characters have the same key. */
const KEYED_CHARS_MAX = 4096;
const UUID = /\b[0-9a-f]{8}-(?:[0-9a-f]{4}-){3}[0-9a-f]{12}\b/gi;
/** A commit or another digest: hexadecimal, with at least one letter and one digit. */
const HASH = /\b(?=[a-f]*\d)(?=\d*[a-f])[0-9a-f]{7,64}\b/g;
const TEMPORARY = /(?:\/private)?(?:\/tmp|\/var\/tmp|\/var\/folders)\/[^\s'":;,)]+/g;
/** Matches numbers, but not digits that belong to a name: `python3`, `es2020`, `-j8`. */
const NUMBER = /(?<![A-Za-z_\d.])\d+(?:\.\d+)*(?![A-Za-z_\d])/g;

export function durationKeysOf(place: ProjectLocation, command: Command): DurationKeys {
  const line = normalised(textOf(command), place.root);
  return {
    exact: hashAt(place, `=${line}`),
    general: hashAt(place, `~${line.replace(NUMBER, '#')}`),
    kind: hashAt(place, `*${kindOf(line)}`),
  };
}

export const commandIdOf = (place: ProjectLocation, command: Command) =>
  exactHash(place, textOf(command)) as CommandId;

export const evidenceKeyOf = (place: ProjectLocation, command: Command) =>
  evidenceHash(place, textOf(command));

/** A form names its own folders. Its prefix is one that no folder within a project has. */
export const evidenceKeyOfForm = (place: ProjectLocation, words: readonly string[]) =>
  evidenceHash({ ...place, prefix: '/' }, words.join(' '));

/** A check names its own folder, so its key is the same in all folders of all work trees. */
export function checkKeyOf({ id, root }: ProjectLocation, identity: readonly string[]): CheckKey {
  const words = identity.map((word) => (root === '/' ? word : word.replaceAll(root, '.')));
  return fingerprint(`check ${id}\n${JSON.stringify(words)}`) as CheckKey;
}

/** The key of one fact about a check. It begins with that of the check, so that all can be found. */
export const keyWithin = (check: CheckKey, fact: unknown): string =>
  `${check}:${fingerprint(JSON.stringify(fact))}`;

/** Stands for the name of a variable beside a pass. */
export const variableHashOf = (name: string): string => fingerprint(`variable ${name}`);

/** Stands for a file of a project, in all its work trees. */
export const fileHashOf = ({ id }: ProjectLocation, path: string): string =>
  fingerprint(`file ${id}\n${path}`);

/** Stands for a line of output beside a pass. */
export const signHashOf = (line: string): string => fingerprint(`sign ${line}`);

const OUTPUT_FILTER = / ?(?:2>&1|\|&? ?(?:tail|head|grep|tee)\b).*?(?= ?(?:&&|\|\||;|$))/g;
/** After these words comes the name of some tests, or of a package. */
const SELECTS = /^(?:-[kpt]|-run|--(?:filter|grep|package|tests|testNamePattern))$/;
/** After these words comes a program, a script or a folder, which decides what the command does. */
const DECIDES =
  /(?:[;&|=]\S*|(?:^| )(?:cd|-[Cf]|(?:bun|deno|go|poetry|uv) run|(?:ba|z)?sh|node|perl|php|python[\d.]*|ruby|tsx))$/;
const PATH = /^[^-].*(?:\/|\.[a-z]+(?:$|:))/;
/** What is replaced in a path: all but its slashes, dots and extension. */
const NAME_IN_PATH = /(?<=^|[/:])[^/:.][^/:]*?(?=(?:\.[a-z]+)?(?:$|[/:]))/g;

export const withoutOutputFilters = (line: string): string => line.replace(OUTPUT_FILTER, '');

function kindOf(line: string): string {
  const words = withoutOutputFilters(line).split(' ');
  const blanked = words.map((word, at) => {
    const before = words[at - 1];
    if (before === undefined || DECIDES.test(`${words[at - 2] ?? ''} ${before}`)) return word;
    if (SELECTS.test(before)) return '*';
    return PATH.test(word) ? word.replace(NAME_IN_PATH, '*') : word;
  });
  return blanked.join(' ');
}

export const textOf = (command: Command): string =>
  command.kind === 'line' ? command.line : command.argv.join(' ');

const hashAt = ({ id, prefix }: ProjectLocation, text: string): string =>
  fingerprint(`${id}\n${prefix}\n${text}`);

const exactHash = (place: ProjectLocation, text: string): string =>
  hashAt(place, `=${normalised(text, place.root)}`);

const evidenceHash = (place: ProjectLocation, text: string) =>
  fingerprint(`work ${exactHash(place, text)}`) as EvidenceKey;

/** The line without quotes, temporary paths, digests and the project's root. */
function normalised(line: string, root: string): string {
  const text = line.slice(0, KEYED_CHARS_MAX);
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
