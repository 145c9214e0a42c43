import { readdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { describe, expect, it } from 'vitest';

/** The layers of ARCHITECTURE.md, checked from the source. A rule here is stated there too. */
const ROOT = resolve(import.meta.dirname, '../../src');
const FILE_LINES_MAX = 600;
const BANNED_NAMES = /(^|-)(utils?|helpers?|common|managers?|misc)(-|\.ts$)/;

/** What each layer may import from inside src; its own folder is always allowed. */
const MAY_IMPORT: Record<string, (target: string, from: string) => boolean> = {
  base: () => false,
  // What several layers need of Node.js itself: files that are replaced whole, programs that are asked, pauses.
  host: (target) => under(target, 'base'),
  wire: (target) => under(target, 'base'),
  core: (target) => under(target, 'base', 'wire'),
  ports: (target) => under(target, 'base', 'wire', 'core'),
  // The pure rules of workspaces are carried out in a thread of that adapter.
  adapters: (target, from) =>
    under(target, 'base', 'host', 'wire', 'ports', TIMINGS) ||
    (from.startsWith('adapters/workspace/') && under(target, 'core/workspace')),
  node: (target) => under(target, 'base', 'host', 'wire', 'core', 'ports', 'adapters'),
  // The engine of batches and the hooks of agents are shared by the fronts, which don't know each other. A hook reads
  // shell lines by itself, since it must answer at once and without a daemon. So does `map`, to quote arguments.
  front: (target, from) =>
    under(target, 'base', 'host', 'node/api', 'front/batch', 'front/agents') ||
    (under(from, 'front/agents', 'front/cli/map') && under(target, 'core/policy')),
  runner: (target) => under(target, 'base', 'host', 'wire', 'adapters/process', TIMINGS),
  'main.ts': () => true,
  'cli.ts': (target) => under(target, 'host', 'main.ts', 'front/cli/first-word.ts'),
};

/**
 * Rooms inside of a layer, from the top: a lower one imports nothing of a higher one. Files that lie beside the rooms are
 * above all of them.
 */
const ROOMS: Record<string, readonly string[]> = {
  node: [
    'doctor',
    'control',
    'directory',
    'origin',
    'executor',
    'cluster',
    'tunnels',
    'old-executors',
    'old-origins',
    'projects',
    'workspaces',
    'mesh',
    'api',
    'runtime',
  ],
  'adapters/workspace': [
    'old-executors',
    'old-origins',
    'trees',
    'packages',
    'rounds',
    'shelf',
    'side',
    'look',
    'repository',
    'git',
    'files',
    'patterns',
  ],
};

/** The packages that each layer may use. `node:` stands for Node.js itself. */
const MAY_USE: Record<string, RegExp> = {
  base: /^$/,
  host: /^node:.*$/,
  wire: /^zod$/,
  core: /^unbash$/,
  ports: /^$/,
  adapters: /./,
  node: /^(node:.*|zod|pino|smol-toml|env-paths)$/,
  front: /^(node:.*|anser|preact.*|commander|diff|execa|jsonc-parser|smol-toml|zod|@modelcontextprotocol\/sdk.*)$/,
  runner: /^node:.*$/,
  'main.ts': /^node:.*$/,
  'cli.ts': /^node:.*$/,
};

/** What the pure layers never name: time, randomness and I/O come in as values. */
const PURE = ['base', 'wire', 'core', 'ports'];
const IMPURE =
  /\b(Date\.now|new Date\(\)|Math\.random|performance\.now|setTimeout|setInterval|setImmediate|queueMicrotask|process\.|console\.)/;

/** Waits that depend on each other are in one file, which every layer above the core may read. */
const TIMINGS = 'core/timings.ts';

const under = (target: string, ...folders: string[]): boolean =>
  folders.some((folder) => target === folder || target.startsWith(`${folder}/`));

interface Source {
  readonly path: string;
  readonly text: string;
  readonly code: string;
  readonly imports: readonly { readonly specifier: string; readonly typeOnly: boolean; readonly isLate: boolean }[];
}

const sources = list(ROOT).map(read);

function list(folder: string): string[] {
  return readdirSync(folder).flatMap((name) => {
    const path = join(folder, name);
    return statSync(path).isDirectory() ? list(path) : /\.tsx?$/.test(path) ? [path] : [];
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

const layerOf = (path: string): string => path.split('/')[0] ?? '';

function targetOf(source: Source, specifier: string): string | null {
  return specifier.startsWith('.') ? relative(ROOT, resolve(ROOT, dirname(source.path), specifier)) : null;
}

describe('the layers', () => {
  it('has sources in every layer', () => {
    expect(sources.length).toBeGreaterThan(20);
    expect(new Set(sources.map((source) => layerOf(source.path)))).toEqual(new Set(Object.keys(MAY_IMPORT)));
  });

  it('imports only downwards, and no adapter knows another', () => {
    const wrong = sources.flatMap((source) =>
      source.imports.flatMap(({ specifier }) => {
        const target = targetOf(source, specifier);
        if (target === null) return [];
        const layer = layerOf(source.path);
        const own = layer === 'adapters' || layer === 'front' ? source.path.split('/').slice(0, 2).join('/') : layer;
        return under(target, own) || MAY_IMPORT[layer]?.(target, source.path) === true
          ? []
          : [`${source.path} imports ${target}`];
      }),
    );
    expect(wrong).toEqual([]);
  });

  it.each(Object.entries(ROOMS))('keeps the rooms of %s in their order', (layer, rooms) => {
    const floorOf = (path: string): number => {
      const [room = '', ...rest] = path.slice(layer.length + 1).split('/');
      return rest.length === 0 ? -1 : rooms.indexOf(room);
    };
    const inside = sources.filter(({ path }) => under(path, layer));
    const folders = new Set(
      inside.flatMap(({ path }) =>
        path
          .slice(layer.length + 1)
          .split('/')
          .slice(0, -1),
      ),
    );
    expect([...folders].toSorted()).toEqual([...rooms].toSorted());
    const wrong = inside.flatMap((source) =>
      source.imports
        .map(({ specifier }) => targetOf(source, specifier))
        .filter((target) => target !== null && under(target, layer) && floorOf(target) < floorOf(source.path))
        .map((target) => `${source.path} imports ${target}, which lies above it`),
    );
    expect(wrong).toEqual([]);
  });

  it('uses only the packages of its layer', () => {
    const wrong = sources.flatMap((source) =>
      source.imports
        .filter(({ specifier }) => !specifier.startsWith('.'))
        .filter(({ specifier }) => MAY_USE[layerOf(source.path)]?.test(specifier) !== true)
        .map(({ specifier }) => `${source.path} uses ${specifier}`),
    );
    expect(wrong).toEqual([]);
  });

  it("loads little on the CLI's way to the daemon", () => {
    const loaded = new Set(['main.ts', 'front/cli/program.ts']);
    for (const path of loaded) {
      const source = sources.find((one) => one.path === path);
      for (const { specifier, typeOnly, isLate } of source?.imports ?? []) {
        if (!typeOnly && !isLate) loaded.add((source && targetOf(source, specifier)) ?? specifier);
      }
    }
    const packages = [...loaded].filter((name) => !/\.(ts|sh|fish)$/.test(name) && !name.startsWith('node:'));
    expect(packages).toEqual(['commander', 'env-paths']);
  });

  it('has no import cycles, and in src/core/policy not even one of types', () => {
    const graph = new Map(
      sources.map((source) => [
        source.path,
        source.imports
          .filter(({ typeOnly }) => !typeOnly || under(source.path, 'core/policy'))
          .flatMap(({ specifier }) => targetOf(source, specifier) ?? []),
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
  it('keeps clocks, randomness and I/O out of the pure layers', () => {
    const wrong = sources
      .filter((source) => PURE.includes(layerOf(source.path)))
      .flatMap((source) => (IMPURE.test(source.code) ? [`${source.path}: ${IMPURE.exec(source.code)?.[0]}`] : []));
    expect(wrong).toEqual([]);
  });

  it(`keeps files at or under ${FILE_LINES_MAX} lines and free of catch-all names`, () => {
    const wrong = sources.flatMap((source) => {
      const lines = source.text.split('\n').length - 1;
      const name = source.path.split('/').at(-1) ?? '';
      return [
        ...(lines > FILE_LINES_MAX ? [`${source.path} has ${lines} lines`] : []),
        ...(BANNED_NAMES.test(name) || !/^[a-z0-9-]+(\.d)?\.tsx?$/.test(name) ? [`${source.path}: name`] : []),
      ];
    });
    expect(wrong).toEqual([]);
  });

  it('has no any, no enum, no swallowed error, nothing left for later', () => {
    const banned =
      /:\s*any\b|\bas any\b|<any>|\benum\s+[A-Z]|catch\s*(\([^)]*\))?\s*\{\s*\}|\.catch\(\(\)\s*=>\s*(\{\s*\}|undefined|null)\)|@ts-(ignore|expect-error|nocheck)/;
    const later = /\b(TODO|FIXME|XXX|HACK)\b/;
    const wrong = sources.flatMap((source) => {
      const hit = banned.exec(source.code) ?? later.exec(source.text);
      return hit === null ? [] : [`${source.path}: ${hit[0]}`];
    });
    expect(wrong).toEqual([]);
  });

  it('has shell scripts in files that shellcheck reads, not in strings', () => {
    const script = /^\s*(fi|esac|done)\b[`; ]*$|; (then|do)$/m;
    expect(sources.filter(({ code }) => script.test(code)).map(({ path }) => path)).toEqual([]);
  });

  it('asks for the platform only to choose the adapter of the system, and to name it to peers', () => {
    const asking = sources.flatMap(({ path, code }) =>
      [...code.matchAll(/process\.platform|\bplatform\b[^;]*from 'node:(os|process)'|system\/macos\.ts/g)].map(
        () => path,
      ),
    );
    expect(asking.toSorted()).toEqual(['adapters/os/system-probe.ts', 'host/system/system.ts']);
  });

  it('never starts a front without the API: deleting front/mcp breaks nothing else', () => {
    const wrong = sources.flatMap((source) =>
      source.imports.flatMap(({ specifier }) => {
        const target = targetOf(source, specifier);
        const outside = !under(source.path, 'front/mcp') && source.path !== 'main.ts';
        return target !== null && under(target, 'front/mcp') && outside ? [`${source.path} imports ${target}`] : [];
      }),
    );
    expect(wrong).toEqual([]);
  });
});

describe('the package', () => {
  const manifest = JSON.parse(readFileSync(join(ROOT, '../package.json'), 'utf8')) as Record<
    string,
    Record<string, string>
  >;

  it('pins every dependency exactly', () => {
    const all = Object.entries({ ...manifest['dependencies'], ...manifest['devDependencies'] });
    expect(all.filter(([, version]) => !/^\d+\.\d+\.\d+(-beta\.\d+)?$/.test(version))).toEqual([]);
  });

  it('justifies every dependency by a line in ARCHITECTURE.md', () => {
    const text = readFileSync(join(ROOT, '../ARCHITECTURE.md'), 'utf8');
    const names = Object.keys({ ...manifest['dependencies'], ...manifest['devDependencies'] });
    expect(names.filter((name) => !text.includes(`\`${name}\``))).toEqual([]);
  });
});
