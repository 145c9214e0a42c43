// Tables that say what each program does with the paths among its words.
import { byNames, fitsWildcards, wordsIn } from '../../../util/index.ts';
import {
  LIKE_GCC,
  type PathRoles,
  READS,
  type Role,
} from '../../../toolchains/forms/path-roles.ts';
import { fromPrograms, variablesOfToolchains } from '../../../toolchains/tables/collect.ts';
import { CMAKE_PATHS } from '../../../toolchains/cmake.ts';
import { INSTALL } from '../../../toolchains/forms/commands.ts';

const WRITES = { operands: ['write*'] } as const;
const TARGET = ['-t', '--target', '--target-directory'];
const SEARCH = {
  operands: ['text', 'search*'],
  insteadOfFirstOperand: ['-e', '-f', '--regexp', '--file', '--files'],
  read: ['-f', '--file'],
} as const;

/**
 * Programs that touch only what their words name. Their short options may be combined, as in `-rf`.
 */
export const UTILITIES: ReadonlyMap<string, PathRoles> = byNames<PathRoles>({
  [`echo printf expr tr basename dirname seq sleep true false : set shopt unset shift read exit return wait kill trap
    eval ulimit umask date uname hostname whoami id nproc pwd which type command hash alias printenv ps pgrep getconf
    popd export`]: {
    operands: ['text*'],
  },
  [`cat bat tac head tail less more nl wc ls stat file du df readlink realpath test cmp diff diff3 comm join paste
    column fold fmt expand rev md5sum md5 sha1sum sha256sum sha512sum shasum cksum b2sum b3sum base32 hexdump od strings
    nm objdump readelf size ldd otool zcat bzcat xzcat zstdcat zipinfo getfacl lsattr getfattr ffprobe identify cloc
    tokei shellcheck cd pushd source . declare local readonly typeset`]: READS,
  '[': { operands: ['read*', 'text'] },
  cut: { ...READS, text: ['-d', '-f', '-c', '-b'] },
  'sort shuf iconv base64 tree xmllint': { ...READS, write: ['-o'] },
  'uniq xxd split': {
    operands: ['read', 'write*'],
    text: ['-f', '-s', '-w', '-l', '-b', '-n', '-a', '-c', '-g', '-C'],
  },
  'grep egrep fgrep zgrep git:grep': {
    ...SEARCH,
    text: wordsIn('-e --regexp -A -B -C -m -d -D --include --exclude --exclude-dir'),
  },
  'rg ag ack': {
    ...SEARCH,
    text: wordsIn('-e --regexp -A -B -C -m -g -G -t -T -j -M -r --glob --type --replace'),
  },
  'fd fdfind': { operands: ['text', 'search*'], text: ['-e', '-t', '-E', '-d'] },
  sed: {
    operands: ['text', 'search*'],
    insteadOfFirstOperand: ['-e', '-f', '--expression', '--file'],
    text: ['-e', '--expression', '-l'],
    read: ['-f', '--file'],
    variants: [{ given: ['-i', '--in-place'], operands: ['text', 'write*'] }],
  },
  awk: {
    operands: ['code', 'search*'],
    insteadOfFirstOperand: ['-f'],
    read: ['-f'],
    text: ['-F', '-v'],
    variants: [{ given: ['-i'], operands: ['text', 'code', 'write*'] }],
  },
  jq: {
    ...SEARCH,
    insteadOfFirstOperand: ['-f', '--from-file'],
    read: ['-f', '--from-file'],
    text: ['--indent'],
  },
  yq: {
    operands: ['text', 'search*'],
    text: ['--indent'],
    variants: [{ given: ['-i', '--inplace'], operands: ['text', 'write*'] }],
  },
  'tee sponge mkfifo mknod dos2unix unix2dos': WRITES,
  'mkdir mkdirp': { ...WRITES, text: ['-m', '--mode'] },
  mktemp: { ...WRITES, write: ['-p', '--tmpdir'] },
  touch: { ...WRITES, read: ['-r', '--reference'], text: ['-d', '-t', '--date'] },
  'truncate fallocate': {
    ...WRITES,
    read: ['-r', '--reference'],
    text: ['-s', '--size', '-l', '-o'],
  },
  'rm rmdir unlink shred rimraf del-cli premove trash': { operands: ['remove*'] },
  'ditto cpy cpy-cli ncp': { operands: ['read*', 'write'] },
  cp: {
    operands: ['read*', 'write'],
    write: TARGET,
    text: ['-S', '--suffix'],
    variants: [{ given: TARGET, ...READS }],
  },
  mv: {
    operands: ['remove*', 'write'],
    write: TARGET,
    text: ['-S', '--suffix'],
    variants: [{ given: TARGET, operands: ['remove*'] }],
  },
  // A later command of the line may write to the link's target through the link.
  ln: {
    operands: ['name*', 'write', 'writes here'],
    write: TARGET,
    text: ['-S', '--suffix'],
    variants: [{ given: TARGET, operands: ['name*'] }],
  },
  install: {
    operands: ['read*', 'write'],
    write: TARGET,
    text: ['-m', '--mode', '-o', '--owner', '-g', '--group', '-S', '--suffix'],
    variants: [
      { given: ['-o', '--owner', '-g', '--group'], operands: ['read*', 'owner'] },
      { given: TARGET, ...READS },
      { given: ['-d', '--directory'], ...WRITES },
    ],
  },
  rsync: {
    operands: ['read*', 'write'],
    write: ['--log-file', '--backup-dir'],
    read: ['--exclude-from', '--include-from', '--files-from', '--link-dest'],
    text: ['-e', '-f', '--rsh', '--filter', '--exclude', '--include', '--chmod', '--chown'],
    variants: [
      { given: ['--chown'], operands: ['read*', 'owner'] },
      { given: ['--remove-source-files'], operands: ['remove*', 'write'] },
      { given: ['-n', '--dry-run', '--list-only'], ...READS },
    ],
  },
  dd: { operands: ['text*'], read: ['if'], write: ['of'] },
  chmod: {
    operands: ['text', 'mode*'],
    insteadOfFirstOperand: ['--reference', '-r', '-w', '-x'],
    read: ['--reference'],
  },
  'chown chgrp chcon': {
    operands: ['text', 'owner*'],
    insteadOfFirstOperand: ['--reference'],
    read: ['--reference'],
  },
  'setfacl setfattr chattr setcap chflags': {
    operands: ['owner*'],
    text: ['-m', '--modify', '-x', '--remove', '--set', '-n', '-v'],
    read: ['-M', '-X', '--set-file'],
    owner: ['--restore'],
  },
  tar: {
    ...READS,
    read: ['-f', '--file', '-T', '--files-from', '-X', '--exclude-from'],
    write: ['-g', '--listed-incremental'],
    text: ['--exclude', '--transform', '-I', '-b'],
    folder: ['-C', '--directory'],
    variants: [
      {
        given: ['-c', '-r', '-u', '-A', '--create', '--append', '--update', '--delete'],
        write: ['-f', '--file', '-g', '--listed-incremental'],
      },
      { given: ['-x', '--extract', '--get'], operands: ['text*', 'writes here'] },
      { given: ['-t', '--list', '-O', '--to-stdout'], operands: ['text*'] },
      { given: ['--remove-files'], operands: ['remove*'] },
    ],
  },
  zip: {
    operands: ['write', 'read*'],
    text: ['-x', '-i', '-P'],
    variants: [{ given: ['-m'], operands: ['write', 'remove*'] }],
  },
  unzip: {
    operands: ['read', 'text*', 'writes here'],
    write: ['-d'],
    text: ['-P'],
    variants: [{ given: ['-d', '-l', '-t', '-p', '-v', '-Z'], operands: ['read', 'text*'] }],
  },
  'gzip gunzip pigz unpigz bzip2 bunzip2 xz unxz zstd unzstd lz4 brotli': {
    ...WRITES,
    write: ['-o'],
    text: ['-S', '-T', '-p'],
    variants: [{ given: ['-c', '-t', '-l', '-o', '--stdout', '--test', '--list'], ...READS }],
  },
  patch: {
    operands: ['write', 'read*', 'writes here'],
    read: ['-i', '--input'],
    write: ['-o', '-r'],
    text: ['-p'],
    folder: ['-d', '--directory'],
  },
  strip: {
    ...WRITES,
    write: ['-o'],
    text: ['-R', '-K', '-N'],
    variants: [{ given: ['-o'], ...READS }],
  },
  curl: {
    operands: ['text*'],
    write: ['-o', '-D', '-c', '--dump-header', '--cookie-jar'],
    read: wordsIn(
      '-d -F -T -K -b --data --data-binary --upload-file --cacert --cert --key --unix-socket',
    ),
    text: ['-H', '-X', '-u', '-A', '-w'],
    variants: [{ given: ['-O', '--remote-name'], operands: ['text*', 'writes here'] }],
  },
  wget: {
    operands: ['text*', 'writes here'],
    write: ['-O', '-o', '-a', '-P', '--output-document', '--directory-prefix'],
    read: ['-i'],
    variants: [
      { given: ['-O', '-P', '--output-document', '--directory-prefix'], operands: ['text*'] },
    ],
  },
  perl: {
    operands: ['read', 'name*'],
    insteadOfFirstOperand: ['-e', '-E'],
    code: ['-e', '-E'],
    read: ['-I'],
    text: ['-M'],
    variants: [{ given: ['-i'], operands: ['read', 'write*'] }],
  },
  // These programs count as only reading, since any path that they change is on another machine or
  // in a container.
  'ssh docker kubectl adb': READS,
});

/** A program that is in neither table counts as a tool with this entry. */
export const UNLISTED_TOOL: PathRoles = { operands: ['name*'] };

/** Programs that also write into their working directory. */
export const TOOLS: ReadonlyMap<string, PathRoles> = byNames<PathRoles>({
  'gfortran nvcc nasm': LIKE_GCC,
  kotlinc: { ...READS, write: ['-d', '-s', '-h'] },
  git: { operands: ['name*'], folder: ['-C'], text: ['-m', '-S', '-G', '-c'] },
  'idf.py': CMAKE_PATHS,
  xargs: { operands: ['text*'], text: ['-I', '-J', '-d', '-E'], read: ['-a', '--arg-file'] },
  'mypy flake8 pylint': READS,
  eslint: { ...READS, variants: [{ given: ['--fix'], operands: ['name*'] }] },
  mocha: { operands: ['name*'], text: ['-t', '-g', '--testNamePattern'] },
  'ffmpeg sox convert magick': { operands: ['name*'], read: ['-i'] },
  ...fromPrograms(({ paths }) => paths),
});

/**
 * Options that mean the same to all programs that have them. The one-letter options don't apply to
 * UTILITIES.
 */
export const COMMON_OPTIONS: readonly (readonly [RegExp, Role])[] = [
  [/^-o$/, 'write'],
  [/^--?(?:out(?:put)?(?:-?(?:dir(?:ectory)?|file|path|folder|base))?)$/i, 'write'],
  [/^--?(?:dest(?:ination)?(?:-?dir)?|(?:exec-)?prefix)$/i, 'write'],
  [
    /^--?(?:target|build|install|dist|artifact|bin|lib|declaration|coverage|report)-?(?:dir(?:ectory)?|path)$/i,
    'write',
  ],
  [/^--?(?:log-?file|junit-?xml|(?:cover|cpu|mem)profile)$/i, 'write'],
  [
    /^-[IL]$|^--?(?:isystem|sysroot|cp|class-?path|config(?:-file)?|input|python|with-[\w-]+)$/,
    'read',
  ],
  [/^--(?:grep|filter|match|pattern|regexp?|message|exclude)$/, 'text'],
];

/** Variables that tell a tool where to put what it makes. */
export const OUTPUT_VARIABLES: ReadonlySet<string> = new Set([
  ...variablesOfToolchains('outputs'),
  ...wordsIn(`DESTDIR PREFIX INSTALL_ROOT INSTALL_PREFIX INSTALL_DIR INSTALL_PATH INSTALL_MOD_PATH BINDIR LIBDIR BUILDDIR
    BUILD_DIR BUILD_PATH OBJDIR OUTDIR OUT_DIR OUTPUT_DIR PLATFORMIO_BUILD_DIR`),
]);

/**
 * A variable that the line itself sets is meant for this very command, so names like these count as
 * outputs, too.
 */
export const LIKE_OUTPUT =
  /^(?:O|OUT(?:PUT)?(?:_?(?:FILE|PATH))?|DEST(?:_DIR)?|\w+_OUTPUT_(?:DIRECTORY|PATH)|[\w.]*outputDirectory)$/i;

const LIKE_INPUT =
  /^(?:FC|SHELL|K(?:ERNEL_?)?DIR)$|(?:PATH|FLAGS|_HOME|ROOT|ROOT_DIR|_OPTS|_OPTIONS|LIBS|_PRELOAD|_COMPILER|_LINKER|_LAUNCHER|_CONFIG|_EXECUTABLE|_TOOLCHAIN_FILE|_LIBRAR(?:Y|IES)|INCLUDE\w*|CERT\w*|_BUNDLE)$/;
const INPUTS = variablesOfToolchains('inputs');
/** Whether a variable names a tool, or a place that is only read. Any other path may be written. */
export const namesInput = (name: string): boolean =>
  LIKE_INPUT.test(name) || INPUTS.some((input) => fitsWildcards(input, name));

/**
 * A place of output within a value: `--config 'build.target-dir="/t"'`, `-Wl,-Map=/a`,
 * `--cov-report=html:/b`.
 */
export const OUTPUT_IN_VALUE =
  /(?:\b(?:target|build)-dir ?= ?["']|,-Map[=,]|,-o,|^(?:html|xml|json|lcov):(?=[./\0]))([^"',]+)/;

/** By program, the words with which it installs into places that they need not name. */
export const INSTALLS = byNames({
  meson: INSTALL,
  ...fromPrograms(({ installsOutsideBy }) => installsOutsideBy),
});
