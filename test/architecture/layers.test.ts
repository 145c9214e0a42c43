import { readdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { describe, expect, it } from 'vitest';

/** The subjects of ARCHITECTURE.md, checked from the source. A rule here is stated there too. */
const ROOT = resolve(import.meta.dirname, '../../src');
const BANNED_NAMES = /(^|-)(utils?|helpers?|common|managers?|misc)(-|\.ts$)/;

/** The subjects from the bottom up: a subject imports only those before it. */
const SUBJECTS = [
  'util',
  'protocol',
  'toolchains',
  'platform',
  'settings',
  'commands',
  'processes',
  'mesh',
  'sync',
  'ports',
  'jobs',
  'client',
  'split',
  'daemon',
  'agents',
];
/**
 * The ways to use the product. They do not know each other, and reach the daemon only through its
 * socket.
 */
const INTERFACES = ['cli', 'mcp', 'web'];
const FOR_INTERFACES = [
  'util',
  'platform',
  'client',
  'split',
  'agents',
  'commands/rules',
  'settings/rules',
  'jobs/rules',
];

function mayImport(from: string, target: string): boolean {
  const own = subjectOf(from);
  const other = subjectOf(target);
  if (own === other) return true;
  if (own === 'main.ts') return true;
  if (own === 'cli.ts') return under(target, 'platform', 'main.ts', 'cli/first-word.ts');
  if (INTERFACES.includes(own) || own === 'agents')
    return under(target, 'protocol', ...FOR_INTERFACES);
  return SUBJECTS.includes(other) && SUBJECTS.indexOf(other) < SUBJECTS.indexOf(own);
}

/** Other subjects use these only through their index.ts and their pure rules. */
const WITH_INDEX = ['util', 'commands', 'processes', 'mesh', 'sync', 'ports', 'jobs'];
/**
 * Code in the process of a client, or in the sync thread, takes single files: an index would load
 * the whole daemon.
 */
const TAKES_SINGLE_FILES = [
  'client',
  'split',
  'daemon/doctor',
  'daemon/sync-worker.ts',
  'main.ts',
  'cli.ts',
];

function bypassesIndex(from: string, target: string): boolean {
  const own = subjectOf(from);
  const other = subjectOf(target);
  if (
    own === other ||
    !WITH_INDEX.includes(other) ||
    under(target, `${other}/index.ts`, `${other}/rules`)
  )
    return false;
  return target.endsWith('.ts') && !under(from, ...TAKES_SINGLE_FILES);
}

/**
 * The folders of `sync` that run in its thread, from the top: a lower one imports nothing of a
 * higher one.
 */
const SYNC_THREAD = [
  'thread',
  'trees',
  'packages',
  'check',
  'round',
  'shelf',
  'endpoint',
  'scan',
  'repository',
  'git',
  'files',
  'patterns',
];

/** The packages that each subject may use besides Node.js itself. */
const MAY_USE: Record<string, RegExp> = {
  protocol: /^zod$/,
  platform: /^(zod|@exodus\/bytes.*)$/,
  settings: /^(zod|smol-toml|env-paths)$/,
  commands: /^(unbash|zod|smol-toml|jsonc-parser|yaml)$/,
  mesh: /^(zod|ws|bonjour-service.*|@peculiar\/x509|reflect-metadata)$/,
  sync: /^(zod|diff|smol-toml)$/,
  jobs: /^zod$/,
  daemon: /^(zod|pino)$/,
  client: /^zod$/,
  split: /^(fflate|zod|@rgrove\/parse-xml)$/,
  agents: /^(diff|execa|jsonc-parser|smol-toml|zod)$/,
  cli: /^(commander|diff|execa|get-east-asian-width|zod)$/,
  mcp: /^(zod|@modelcontextprotocol\/sdk.*)$/,
  web: /^(anser|preact.*|zod)$/,
};

/** Pure code never names time, randomness or I/O: these come in as values. */
const isPure = (path: string): boolean =>
  under(path, 'util', 'protocol', 'toolchains', 'jobs/verdict') || path.split('/')[1] === 'rules';
const IMPURE =
  /\b(Date\.now|new Date\(\)|Math\.random|performance\.now|setTimeout|setInterval|setImmediate|queueMicrotask|process\.|console\.)/;

const under = (target: string, ...folders: string[]): boolean =>
  folders.some((folder) => target === folder || target.startsWith(`${folder}/`));

interface Source {
  readonly path: string;
  readonly text: string;
  /** The text without its comments. */
  readonly code: string;
  readonly imports: readonly {
    readonly specifier: string;
    readonly typeOnly: boolean;
    readonly isLate: boolean;
  }[];
}

const sources = list(ROOT).map(read);

function list(folder: string): string[] {
  return readdirSync(folder).flatMap((name) => {
    const path = join(folder, name);
    if (statSync(path).isDirectory()) return list(path);
    return /\.tsx?$/.test(path) ? [path] : [];
  });
}

function read(path: string): Source {
  const text = readFileSync(path, 'utf8');
  const code = text.replaceAll(/\/\*[\s\S]*?\*\//g, '').replaceAll(/(^|\s)\/\/.*$/gm, '');
  const imports = [
    ...code.matchAll(
      /^(?:import|export)\s+(type\s)?[^'";]*?from\s+'([^']+)'|import\('([^']+)'\)|^import\s+'([^']+)'/gm,
    ),
  ].map((match) => ({
    specifier: match[2] ?? match[3] ?? match[4] ?? '',
    typeOnly: match[1] !== undefined,
    isLate: match[3] !== undefined,
  }));
  return { path: relative(ROOT, path), text, code, imports };
}

const subjectOf = (path: string): string => path.split('/')[0] ?? '';

function targetOf(source: Source, specifier: string): string | null {
  return specifier.startsWith('.')
    ? relative(ROOT, resolve(ROOT, dirname(source.path), specifier))
    : null;
}

const IMPORTS = sources.flatMap((source) =>
  source.imports.flatMap(({ specifier }) => {
    const target = targetOf(source, specifier);
    return target === null ? [] : [{ from: source.path, target }];
  }),
);
const importsWhere = (isWrong: (from: string, target: string) => boolean): string[] =>
  IMPORTS.filter(({ from, target }) => isWrong(from, target)).map(
    ({ from, target }) => `${from} imports ${target}`,
  );

/** The files and packages that are loaded as soon as these files are. */
function loadedBy(...entries: string[]): string[] {
  const loaded = new Set(entries);
  for (const path of loaded) {
    const source = sources.find((one) => one.path === path);
    for (const { specifier, typeOnly, isLate } of source?.imports ?? []) {
      if (!typeOnly && !isLate) loaded.add((source && targetOf(source, specifier)) ?? specifier);
    }
  }
  return [...loaded];
}

describe('the subjects', () => {
  it('the subjects of the source are the folders of src', () => {
    expect(readdirSync(ROOT).toSorted()).toEqual(
      [...SUBJECTS, ...INTERFACES, 'cli.ts', 'main.ts'].toSorted(),
    );
  });

  it('the subjects of the source import only downwards, types too', () => {
    expect(importsWhere((from, target) => !mayImport(from, target))).toEqual([]);
  });

  it('the subjects of the source use each other through index.ts', () => {
    expect(importsWhere(bypassesIndex)).toEqual([]);
  });

  it('pure code imports only pure code', () => {
    expect(importsWhere((from, target) => isPure(from) && !isPure(target))).toEqual([]);
  });

  it('the folders of the sync thread import only downwards', () => {
    const levelOf = (path: string): number =>
      under(path, 'sync') ? SYNC_THREAD.indexOf(path.split('/')[1] ?? '') : -1;
    const isWrong = (from: string, target: string): boolean =>
      levelOf(target) >= 0 && levelOf(target) < levelOf(from) && !target.endsWith('-interface.ts');
    expect(importsWhere(isWrong)).toEqual([]);
  });

  it('split suites and spread builds do not import each other', () => {
    const crosses = (one: string, other: string): boolean =>
      under(one, 'split/suites') && under(other, 'split/builds');
    expect(importsWhere((from, target) => crosses(from, target) || crosses(target, from))).toEqual(
      [],
    );
  });

  it('each subject uses only the packages that are listed for it', () => {
    const wrong = sources.flatMap(({ path, imports }) =>
      imports
        .filter(
          ({ specifier }) =>
            !specifier.startsWith('.') && (isPure(path) || !specifier.startsWith('node:')),
        )
        .filter(({ specifier }) => MAY_USE[subjectOf(path)]?.test(specifier) !== true)
        .map(({ specifier }) => `${path} uses ${specifier}`),
    );
    expect(wrong).toEqual([]);
  });

  it("the CLI's way to the daemon loads only three small packages", () => {
    const packages = loadedBy('main.ts', 'cli/program.ts').filter(
      (name) => !/\.(ts|sh|fish)$/.test(name) && !name.startsWith('node:'),
    );
    expect(packages.sort()).toEqual(['commander', 'env-paths', 'get-east-asian-width']);
  });

  it.each([
    ['short commands load', ['main.ts', 'cli/program.ts']],
    ['the runner loads', ['processes/runner/main.ts']],
  ])('%s no toolchain', (_, entries) => {
    expect(loadedBy(...entries).filter((path) => under(path, 'toolchains'))).toEqual([]);
  });

  it('the subjects of the source have no import cycles, not even of types', () => {
    const graph = new Map(
      sources.map((source) => [
        source.path,
        source.imports.flatMap(({ specifier }) => targetOf(source, specifier) ?? []),
      ]),
    );
    const done = new Set<string>();
    const visit = (path: string, trail: readonly string[]): string[] => {
      if (trail.includes(path)) return [[...trail.slice(trail.indexOf(path)), path].join(' -> ')];
      if (done.has(path)) return [];
      const found = (graph.get(path) ?? []).flatMap((next) => visit(next, [...trail, path]));
      done.add(path);
      return found;
    };
    expect([...graph.keys()].flatMap((path) => visit(path, []))).toEqual([]);
  });
});

describe('the house rules', () => {
  it('the source keeps clocks, randomness and I/O out of pure code', () => {
    const wrong = sources
      .filter((source) => isPure(source.path))
      .flatMap((source) =>
        IMPURE.test(source.code) ? [`${source.path}: ${IMPURE.exec(source.code)?.[0]}`] : [],
      );
    expect(wrong).toEqual([]);
  });

  const fileNames = sources.map((source) => source.path.split('/').at(-1) ?? '');

  it('the source gives no file a catch-all name', () => {
    expect(fileNames.filter((name) => BANNED_NAMES.test(name))).toEqual([]);
  });

  it('the source names its files with small letters, digits and hyphens', () => {
    expect(fileNames.filter((name) => !/^[a-z0-9-]+(\.d)?\.tsx?$/.test(name))).toEqual([]);
  });

  it.each([
    { what: 'no `any`', sign: /:\s*any\b|\bas any\b|<any>/ },
    { what: 'no enum', sign: /\benum\s+[A-Z]/ },
    {
      what: 'no swallowed error',
      sign: /catch\s*(\([^)]*\))?\s*\{\s*\}|\.catch\(\(\)\s*=>\s*(\{\s*\}|undefined|null)\)/,
    },
  ])('the source has $what', ({ sign }) => {
    expect(sources.filter(({ code }) => sign.test(code)).map(({ path }) => path)).toEqual([]);
  });

  it('the source has no comment that silences the compiler', () => {
    const order = /@ts-(ignore|expect-error|nocheck)/;
    expect(sources.filter(({ text }) => order.test(text)).map(({ path }) => path)).toEqual([]);
  });

  it('the source has nothing left for later', () => {
    const later = /\b(TODO|FIXME|XXX|HACK)\b/;
    expect(sources.filter(({ text }) => later.test(text)).map(({ path }) => path)).toEqual([]);
  });

  it('the source has shell scripts in files that shellcheck reads, not in strings', () => {
    const script = /^\s*(fi|esac|done)\b[`; ]*$|; (then|do)$/m;
    expect(sources.filter(({ code }) => script.test(code)).map(({ path }) => path)).toEqual([]);
  });

  it('the source asks for the platform only to choose the adapter of the system, and to name it to peers', () => {
    const asking = sources.flatMap(({ path, code }) =>
      [
        ...code.matchAll(
          /process\.platform|\bplatform\b[^;]*from 'node:(os|process)'|system\/macos\.ts/g,
        ),
      ].map(() => path),
    );
    expect(asking.toSorted()).toEqual([
      'platform/machine/system-probe.ts',
      'platform/system/this-system.ts',
    ]);
  });
});

describe('the package', () => {
  const manifest = JSON.parse(readFileSync(join(ROOT, '../package.json'), 'utf8')) as Record<
    string,
    Record<string, string>
  >;

  it('the package pins every dependency exactly', () => {
    const all = Object.entries({ ...manifest['dependencies'], ...manifest['devDependencies'] });
    expect(all.filter(([, version]) => !/^\d+\.\d+\.\d+(-beta\.\d+)?$/.test(version))).toEqual([]);
  });

  it('the package justifies every dependency by a line in CONTRIBUTING.md', () => {
    const text = readFileSync(join(ROOT, '../CONTRIBUTING.md'), 'utf8');
    const names = Object.keys({ ...manifest['dependencies'], ...manifest['devDependencies'] });
    expect(names.filter((name) => !text.includes(`\`${name}\``))).toEqual([]);
  });
});
