/**
 * Tests are written on Linux and also run on macOS, with the programs of BSD, bash 3.2 and APFS.
 * This keeps out the kinds of lines that are known to work only on Linux.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { patternOf } from '../fixtures/machine-needs.ts';

interface Kind {
  readonly what: string;
  readonly sign: RegExp;
  readonly example: string;
  readonly instead: string;
  /** A file in which this is found has taken care. */
  readonly unless?: RegExp;
}

const PORTABLE = 'see test/fixtures/portable-lines.ts';
const ASKS_FOR_LINUX =
  /process\.platform [!=]== 'linux'|(lacks|has)\([^)]*'(Linux|\w+ namespaces)'|lacksViews/;

const KINDS: readonly Kind[] = [
  {
    what: 'a count of `wc`, which BSD pads with blanks',
    // The shell drops the blanks of a substitution.
    sign: /(?<!\$\([^)]*)\bwc -[clmw](?!.*(tr -d ' '|\.trim\(\)))/,
    example: 'ls | wc -l',
    instead: "add `| tr -d ' '`",
  },
  {
    what: 'a script that only the `sed` of GNU takes',
    sign: /\bsed (-\w*i |-[rsz] |['"](\d+|\/[^/]*\/)[aic] )/,
    example: 'sed -i s/a/b/ f',
    instead: 'use `perl -pi -e`',
  },
  {
    what: 'a date that only the `touch` of GNU takes',
    sign: /\btouch -d (?!\S+Z |.*toISOString)/,
    example: 'touch -d yesterday f',
    instead: PORTABLE,
  },
  {
    what: 'a format of `stat`',
    sign: /\bstat (-[cf]|--)/,
    example: 'stat -c %a f',
    instead: PORTABLE,
  },
  {
    what: 'a comparison of times by the shell, which bash 3.2 makes in whole seconds',
    sign: / -(nt|ot) /,
    example: 'test a -nt b',
    instead: PORTABLE,
  },
  {
    what: 'an option that BSD lacks, or reads otherwise',
    sign: /[ ']-(printf|regextype|xtype|executable)\b|\bcp -(\w*[rTu]|-)|\bmv -T|\bdate -d|\breadlink -[em]|\bxargs -[ad]\b|\bgrep -\w*P|\bhead -(0|[cn] ?-)|\bdu -\w*b/,
    example: 'cp -r a b',
    instead: 'keep to the options of POSIX',
  },
  {
    what: 'a program that macOS lacks',
    sign: /\b(setsid|tac|shuf|fallocate|getent) |\b(sha\d+sum|md5sum|nproc)\b|(?<!usr)\/bin\/(true|false)\b|(?<![\w-])timeout \d/,
    example: 'sha256sum f',
    instead: 'use git, perl or Node.js',
  },
  {
    what: 'syntax that bash 3.2 lacks',
    sign: /\b(coproc|mapfile|readarray|declare -A|wait -n|BASHPID|EPOCHSECONDS)\b|\bexec \{(?! )| \|& |&>>/,
    example: 'exec {fd}>>f',
    instead: 'see test/fixtures/step-shell.ts',
  },
  {
    what: 'a use of what only Linux has',
    sign: /Sync\(\s*['`]\/(proc|sys|dev\/shm)\b|'(unshare|nsenter)'|'script', \[?'-qec'|date \+\S*%N/,
    example: "readFileSync('/proc/self/stat')",
    instead: "skip the test by `lacks('Linux')`",
    unless: ASKS_FOR_LINUX,
  },
  {
    what: 'a name that is not UTF-8, which APFS refuses',
    sign: /Buffer\.from\(`\$\{[\w.]+\}\/[^`]*(`\), Buffer\.from\(\[0x|\\x[89a-f])|> "\$\(printf [^)]*\\[23]\d\d/,
    example: 'Buffer.from(`${root}/caf\\xe9`',
    instead: 'ask `lacksByteNames`',
    unless: /lacksByteNames/,
  },
  {
    what: 'the room that a file takes, in which APFS leaves no small holes',
    sign: /\)\.blocks\b/,
    example: 'statSync(path).blocks',
    instead: 'ask `lacksHoles`',
    unless: /lacksHoles/,
  },
  {
    what: "a Mac's platform as the one that differs from this machine",
    sign: /\b(os: 'darwin'|arch: 'arm64'|'--os', 'darwin'|'--arch', 'arm64')/,
    example: "{ os: 'darwin' }",
    instead: 'see test/fixtures/other-platform.ts, or give the other nodes a platform, too',
    // Without daemons, the platform is only data.
    unless: /os: 'linux'|ImitatedMac|const MAC =|^(?![^]*\b(Test|Split)Mesh\b)/,
  },
];

/** These only read shell lines, or are not run without being asked for. */
const RUNS_NO_LINES =
  /^test\/(agents|architecture|unit\/(\w+\/rules|commands|agents|(jobs|sync)\/origin))\//;
/** A test that imports one of these needs root on Linux. */
const FIXTURES_OF_ROOT =
  'same-line|foreign-peer|netns|lan-pair|virtual-link|container-builder|container-rig|mac-on-lan|booted-\\w+';
const FIXTURES_OF_LINUX = `${FIXTURES_OF_ROOT}|unlike-machines|docker-stand-in|discovery-probe`;
/** Only tests that are skipped on macOS use what these have of Linux. */
const PARTLY_OF_LINUX = /^test\/(fixtures\/(ssh-machine|slurm)|unit\/processes\/runner\/rig)\.ts$/;

const listed = JSON.parse(readFileSync('test/needs.json', 'utf8')) as Record<string, string[]>;
const FILES = readdirSync('test', { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('.ts'))
  .map((file) => ({ path: `test/${file}`, text: readFileSync(`test/${file}`, 'utf8') }));

/** The tests and fixtures that none of the globs names. */
function filesOutside(globs: readonly string[]): typeof FILES {
  const skipped = [RUNS_NO_LINES, ...globs.map(patternOf)];
  const files = FILES.filter(({ path }) => !skipped.some((pattern) => pattern.test(path)));
  expect(files.length).toBeGreaterThan(100);
  return files;
}

const foundIn = (files: typeof FILES, sign: RegExp): string[] =>
  files.flatMap(({ path, text }) =>
    text.split('\n').flatMap((line) => (sign.test(line) ? `${path}: ${line.trim()}` : [])),
  );

const importOf = (fixtures: string): RegExp => new RegExp(`fixtures/(${fixtures})\\.ts`);

it.each(KINDS)('no test that macOS runs has $what', ({ sign, example, instead, unless }) => {
  expect(example).toMatch(sign);
  const files = filesOutside(Object.values(listed).flat()).filter(
    ({ path, text }) =>
      !importOf(FIXTURES_OF_LINUX).test(path) &&
      !PARTLY_OF_LINUX.test(path) &&
      unless?.test(text) !== true,
  );
  expect(foundIn(files, sign), instead).toEqual([]);
});

it('the suites that macOS runs use no fixture of Linux: else list them in test/needs.json', () => {
  const files = filesOutside(Object.values(listed).flat());
  expect(foundIn(files, importOf(FIXTURES_OF_LINUX))).toEqual([]);
});

it('the suites that an ordinary user runs mount nothing: else list them in test/needs.json', () => {
  const ofRoot = ['mount namespaces', 'network namespaces'].flatMap((need) => listed[need] ?? []);
  expect(foundIn(filesOutside(ofRoot), importOf(FIXTURES_OF_ROOT))).toEqual([]);
});

it('each entry of test/needs.json names a test file', () => {
  const globs = Object.values(listed).flat();
  expect(globs.filter((glob) => !FILES.some(({ path }) => patternOf(glob).test(path)))).toEqual([]);
});
