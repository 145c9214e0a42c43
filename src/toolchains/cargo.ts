// Rust, with Cargo and rustup.
import { programsOfTests } from './cargo/programs-of-tests.ts';
import { afterSubcommand, anyOption, INSTALL, of } from './forms/commands.ts';
import { LIKE_GCC, LIKE_GO } from './forms/path-roles.ts';
import type { PackageManifests } from './forms/server-clients.ts';
import { quotedValueOf, valuesIn } from './forms/setting-values.ts';
import {
  ANY_TEXT,
  eachVariable,
  type Manifest,
  named,
  nearest,
  TOML_MEMBERS,
  TOML_PATH,
  TOML_SSH,
  type ToolChoice,
} from './forms/tool-reads.ts';
import { type Toolchain, USUAL_SUBCOMMANDS } from './forms/toolchain.ts';
import type { UserSettings } from './forms/user-settings.ts';
import { DASHED } from './forms/version-probe.ts';

const CARGO_HARMLESS_IN_BUILD = /^(?:jobs|incremental|pipelining|rustc(?:-workspace)?-wrapper)$/;
const CARGO_HARMLESS_SECTION =
  /^(?:net|http|registr\w+|credential-alias|term|cache|gc|cargo-new|install|doc|future-.*)$/;
const CARGO_SETTINGS: UserSettings = {
  places: [
    '~/.cargo/config.toml',
    '~/.cargo/config',
    '$CARGO_HOME/config.toml',
    '$CARGO_HOME/config',
  ],
  form: 'toml',
  counts: (key, words) => {
    const [section = '', name = ''] = key.split('.');
    if (section === 'alias' || section === 'target')
      return name.startsWith('cfg(') || words.includes(name);
    // A mirror serves the same crates, but a local folder that replaces a source may hold anything.
    if (section === 'source') return /\.(?:directory|local-registry)$/.test(key);
    if (section === 'build') return !CARGO_HARMLESS_IN_BUILD.test(name);
    return !CARGO_HARMLESS_SECTION.test(section);
  },
};

const CARGO_CONFIG: Manifest = {
  paths: [
    TOML_PATH,
    /^paths[ \t]*=[ \t]*\[([^[\]]*)\]/gm,
    /^(?:directory|local-registry)[ \t]*=[ \t]*["']([^"'\n]+)/gm,
  ],
};

/** The words of a call that may compile. */
const CARGO_BUILDS =
  /^(?!(?:\+\S+ )?(?:fmt|tree|metadata|update|fetch|add|remove|new|init|search|help|version|-V|--version)\b)/;
const CARGO_FILES: ToolChoice = {
  onlyForWords: CARGO_BUILDS,
  files: '.cargo/config.toml .cargo/config',
  userSettings: CARGO_SETTINGS,
};
const CARGO_OUTPUTS: readonly ToolChoice[] = [
  {
    ...CARGO_FILES,
    variables: 'CARGO_TARGET_DIR CARGO_BUILD_TARGET_DIR',
    finds: [quotedValueOf('target-dir')],
  },
  { ...CARGO_FILES, variables: 'CARGO_BUILD_BUILD_DIR', finds: [quotedValueOf('build-dir')] },
];
const CARGO_PROGRAMS = ['rustc', 'rustc-wrapper', 'rustc-workspace-wrapper'].map((key) => {
  const name = key.toUpperCase().replaceAll('-', '_');
  return { ...CARGO_FILES, variables: `${name} CARGO_BUILD_${name}`, finds: [quotedValueOf(key)] };
});
/** A build script may run a compiler of C. */
const CARGO_COMPILERS = eachVariable('CC CXX', {
  onlyForWords: CARGO_BUILDS,
  onlyWithFiles: { 'Cargo.lock': /^name = "cc"$/m, 'build.rs': ANY_TEXT },
});

/** As in `redis = "1"`, `redis.workspace = true` and `[dependencies.redis]`. A list is a feature. */
const CRATE = /^(?:\[[\w-]*dependencies\.)?([\w-]+)(?:[\].]|[ \t]*=[ \t]*["{])/gm;
const DRIVER_FEATURES = /^(?:sqlx|diesel)\b[^[}]*\[([^[\]]*)/gm;

const CARGO_MANIFESTS: PackageManifests = {
  manifests: /^Cargo\.toml$/,
  dependenciesIn: (text) => valuesIn([CRATE, DRIVER_FEATURES], text),
  members: [TOML_MEMBERS],
};

export const cargo: Toolchain = {
  programs: {
    cargo: {
      version: DASHED,
      printsVersionFor: '-V',
      isAlwaysInPath: true,
      valuedOptions: '--manifest-path --target-dir --config -Z --color -C',
      changesFolderBy: 'option or manifest',
      paths: LIKE_GO,
      installsOutsideBy: INSTALL,
      tasks: { are: 'first operand', subcommands: ['make', 'xtask'], listedAmong: 'builds' },
      tests: {
        wordsForTests: afterSubcommand('test', 't'),
        prints: anyOption(String.raw`--, -q, -v+, --quiet, --verbose, --no-?capture, --show-output
          --no-fail-fast, --color=\w+, --message-format=[\w-]+, --format=(?:pretty|terse)
          --test-threads=\d+, -j ?\d+, --jobs=\d+, --offline, --locked, --frozen`),
        namesTests: /^--exact$/,
        namesTargets: anyOption(`--(?:lib|doc|bins|tests|examples|benches|all-targets)
          --(?:bin|test|example|bench|package)=.+, -p .+, --workspace, --all`),
        flags: anyOption('-r, --release, --(?:all|no-default)-features, --(?:include-)?ignored'),
        operands: 'names',
      },
      programsOfTests,
      copiedBuild: {
        folder: 'target',
        lockfile: 'Cargo.lock',
        programsBeside: '.cargo-lock',
        subfolders: ['examples'],
      },
      buildScript: {
        name: 'build.rs',
        beside: { ...CARGO_MANIFESTS, members: [TOML_MEMBERS, TOML_PATH] },
      },
    },
    rustc: {
      version: DASHED,
      printsVersionFor: '-V',
      isAlwaysInPath: true,
      paths: LIKE_GCC,
    },
    rustup: {},
  },
  usualLines: [{ files: 'Cargo.toml', lines: ['cargo test', 'cargo clippy', 'cargo build'] }],
  commands: {
    builds: of(
      'cargo',
      `build, b, test, t, check, c, clippy, bench, doc, d, rustc, rustdoc, fix, fmt, nextest, miri
      package, llvm-cov, tarpaulin, audit, deny, udeps, hack, machete, mutants, expand, bloat
      cross, zigbuild, insta, flamegraph, criterion, fuzz, semver-checks, lipo, ndk, component
      geiger, outdated`,
    ),
    checks: [],
    linters: ['rustfmt', 'clippy-driver'],
    compileSteps: ['rustc', 'rustdoc'],
    light: [
      ...of(
        'cargo',
        `-V, metadata, tree, search, version, locate-project, pkgid, help, info, read-manifest
        --list`,
      ),
      ...of('rustup', 'show, which, doc --path'),
      'rustc -V',
    ],
    bound: [
      ...of(
        'cargo',
        `flash, embed, espflash, espmonitor, dfu, install, fetch, uninstall, binstall, publish
        yank, owner, login, logout, release, install-update, clean gc, cache, component publish
        component serve, tarpaulin --coveralls`,
      ),
      'rustup',
    ],
    live: ['cargo watch'],
    other: ['rustup run'],
  },
  editorCalls: {
    withoutFile: {
      rustfmt: '--edition --style-edition --emit --config --config-path --color --file-lines',
    },
  },
  wrappers: {
    'cargo watch': { lineOptions: ['-s', '--shell'] },
    'rustup run': { operands: 1, hasOwnSearchPath: true },
  },
  testSummaries: [
    { of: 'cargo test', counts: /test result: \w+\. \d+ passed; \d+ failed; (\d+) ignored/ },
    {
      of: 'cargo nextest',
      counts: / tests? run: .{0,80} (\d+) skipped/,
      namesTests: /^(?:-E|--filter)/,
    },
  ],
  machineCode: {
    sources: 'rs',
    madeBy: {
      cargo: { ...USUAL_SUBCOMMANDS, check: 't c', onlyCompile: 'build b' },
      cross: USUAL_SUBCOMMANDS,
      rustc: 'compiler',
    },
    buildState: '.rustc_info.json',
    // Its crates fit only those that they were compiled with.
    ownFiles: [
      { mark: '.fingerprint', paths: /^\/(?:(?:\.fingerprint|build|incremental)\/|deps\/.*\.)/ },
    ],
    ownPrograms: [/\/(?:deps|examples)\/[^/]+-[\da-f]{16}$/],
    // It notes where the sources of fetched packages lie, and compiles them again if that changes
    // (github.com/rust-lang/cargo/blob/00b9882b9c/src/cargo/core/compiler/fingerprint/mod.rs).
    recordedHomes: [
      { key: 'cargo', title: "Cargo's packages", lockfile: 'Cargo.lock', holding: /^source = /m },
    ],
  },
  dependencies: [
    {
      tool: 'cargo',
      runtime: null,
      makes: ['target'],
      hasEverydayName: true,
      // A library often has no Cargo.lock.
      locks: ['Cargo.toml'],
      inputs: ['Cargo.toml', 'Cargo.lock'],
      run: null,
      copy: 'is made again',
      isProduct: true,
      leftOut: '/target/',
    },
  ],
  serverClients: {
    ...CARGO_MANIFESTS,
    names: {
      postgres: 'postgres tokio-postgres deadpool-postgres',
      mysql: 'mysql mysql_async',
      redis: 'redis deadpool-redis fred',
      mongo: 'mongodb',
    },
  },
  reads: [
    {
      readBy: 'cargo',
      above: [
        { finds: named('.cargo/config.toml .cargo/config'), until: {}, like: CARGO_SETTINGS },
        nearest('Cargo.toml'),
        { finds: { 'Cargo.toml': /^[ \t]*\[workspace[\].]/m } },
      ],
      manifests: {
        'Cargo.toml': {
          paths: [TOML_PATH, TOML_MEMBERS, /^workspace[ \t]*=[ \t]*"([^"\n]+)"/gm],
          ssh: TOML_SSH,
        },
        'Cargo.lock': { ssh: /^source = "git\+ssh:/m },
        '.cargo/config.toml': CARGO_CONFIG,
        '.cargo/config': CARGO_CONFIG,
      },
      settings: [CARGO_SETTINGS],
      outputs: CARGO_OUTPUTS,
      programs: [...CARGO_PROGRAMS, ...CARGO_COMPILERS],
    },
    {
      readBy: 'cargo rustc',
      above: [{ ...nearest('rust-toolchain.toml rust-toolchain'), unless: 'RUSTUP_TOOLCHAIN' }],
    },
    { readBy: 'cargo:fmt rustfmt', above: [nearest('rustfmt.toml .rustfmt.toml')] },
    { readBy: 'cargo:clippy', above: [nearest('clippy.toml .clippy.toml')] },
  ],
  variables: {
    printing: 'RUST_BACKTRACE CARGO_TERM_COLOR CARGO_TERM_QUIET',
    settings: 'CARGO CARGO_* RUST_*',
    inputs: 'RUSTC*',
    ownFolders: 'CARGO_HOME RUSTUP_HOME',
    ofMachine: 'RUSTUP_*',
    ofPlatform: `RUSTFLAGS CARGO_ENCODED_RUSTFLAGS CARGO_BUILD_RUSTFLAGS CARGO_BUILD_TARGET
      CARGO_TARGET_*_LINKER CARGO_TARGET_*_RUNNER CARGO_TARGET_*_RUSTFLAGS
      BINDGEN_EXTRA_CLANG_ARGS`,
    buildHelpers: 'RUSTC RUSTC_* CARGO_BUILD_RUSTC*',
    outputs: 'CARGO_TARGET_DIR CARGO_BUILD_TARGET_DIR CARGO_BUILD_BUILD_DIR CARGO_INSTALL_ROOT',
    perNode: 'CARGO_HOME',
    whileAsked: { RUSTUP_AUTO_INSTALL: '0' },
  },
  logins: { secretFiles: '.cargo/credentials .cargo/credentials.toml' },
  family: {
    name: 'rustc',
    title: 'Rust',
    installs: ['rustup toolchain install ', 'mise install rust@', 'asdf install rust latest:'],
    programs: 'rustc cargo',
    plugin: 'rust',
    alsoPins: 'cargo',
    pinFiles: 'rust-toolchain.toml rust-toolchain',
    pinIn: /^\s*channel\s*=\s*["']([^"']*)["']/m,
    managers: [{ variable: 'RUSTUP_HOME', usual: '.rustup', versions: 'toolchains' }],
  },
  installedIn: '.cargo/bin',
};
