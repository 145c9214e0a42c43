// Bundles our code and the packages that it uses into dist/: one CommonJS file for each kind of
// process or thread. The package has no dependencies of its own, so it installs without a registry.
import { build } from 'esbuild';
import { execFileSync, spawnSync } from 'node:child_process';
import { chmod, cp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { basename } from 'node:path';
import { fileURLToPath } from 'node:url';

/**
 * Where the two libraries that can't be a part of a bundle lie in dist/. See
 * src/platform/libraries.ts.
 */
const LIBRARIES = {
  'node-pty': './terminals/lib/index.js',
  systeminformation: './systeminformation.cjs',
};

/**
 * Bundles Zod without its texts in other languages. That takes 6 instead of 18 MiB in each daemon
 * and thread.
 */
const loadsLittle = {
  name: 'loads-little',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^zod$/ }, () => ({ path: fileURLToPath(import.meta.resolve('zod')) }));
    onResolve({ filter: /^\.\.\/locales\/index\.js$/ }, () => ({
      path: 'zod-locales',
      namespace: 'empty',
    }));
    onLoad({ filter: /.*/, namespace: 'empty' }, () => ({ contents: 'export {};' }));
  },
};

/**
 * Modules of Node.js that take milliseconds to load, and that most commands never call a function
 * of.
 */
const SLOW_BUILTINS = /^node:(child_process|crypto|fs\/promises|timers\/promises)$/;
/**
 * Loads each of SLOW_BUILTINS when one of its functions is first called. Its classes and constants
 * are not offered.
 */
const loadsLate = {
  name: 'loads-late',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: SLOW_BUILTINS }, ({ path }) => ({ path, namespace: 'late' }));
    onLoad({ filter: /.*/, namespace: 'late' }, ({ path }) => {
      const names = Object.entries(process.getBuiltinModule(path)).flatMap(([name, value]) =>
        typeof value === 'function' ? [name] : [],
      );
      const functions = names.map(
        (name) => `export const ${name} = (...args) => loaded().${name}(...args);`,
      );
      const lines = [
        `const loaded = () => process.getBuiltinModule('${path}');`,
        ...functions,
        // commander imports the whole module as its default export.
        'export default /* @__PURE__ */ new Proxy({}, { get: (_, name) => loaded()[name] });',
      ];
      return { contents: lines.join('\n') };
    });
  },
};
/**
 * Leaves out each of our files that is loaded by `import()`, except for program.ts and those for
 * which `isKept(path, importer)` is true. Code that reaches such an import fails when it runs.
 */
const keeps = (isKept) => ({
  name: 'keeps',
  setup({ onResolve }) {
    onResolve({ filter: /^\./ }, ({ kind, path, importer }) =>
      kind !== 'dynamic-import' || path.endsWith('/program.ts') || isKept(path, importer)
        ? null
        : { path, external: true },
    );
  },
});

/**
 * The commit of these sources, for `--version`. A repository around them, or one that GIT_DIR
 * names, is not theirs.
 */
async function commit() {
  // `git archive` writes it into this file (.gitattributes). npm fetches such an archive for a URL
  // at GitHub or GitLab.
  const archived = await readFile('scripts/commit.txt', 'utf8');
  const { stdout } = spawnSync('git', ['--git-dir=.git', 'rev-parse', 'HEAD'], {
    encoding: 'utf8',
  });
  return /^[0-9a-f]{8}/m.exec(`${archived}\n${stdout}`)?.[0] ?? 'unknown';
}

await rm('dist', { recursive: true, force: true });
const OPTIONS = {
  outdir: 'dist',
  bundle: true,
  // ES modules can't be loaded with a cache of their code, and Node.js takes 10 ms to start their
  // loader.
  format: 'cjs',
  supported: { 'dynamic-import': false },
  platform: 'node',
  // The ES modules of a package are preferred, since esbuild can drop their unused code.
  mainFields: ['module', 'main'],
  target: 'node26',
  define: {
    'import.meta.url': '__filename',
    LIBRARY_FILES: JSON.stringify(LIBRARIES),
    BUILD_VERSION: JSON.stringify(JSON.parse(await readFile('package.json', 'utf8')).version),
    BUILD_COMMIT: JSON.stringify(await commit()),
  },
  banner: { js: '"use strict";' },
  metafile: true,
  // Without comments and white space there is half as much to read. Names stay, and lines stay
  // short, so that a stack trace can be read.
  minifyWhitespace: true,
  minifySyntax: true,
  lineLimit: 120,
  logLevel: 'warning',
};
/**
 * Runs a module of the sources.
 * @returns what it exports
 */
async function exportsOf(path) {
  const { outputFiles } = await build({
    entryPoints: [path],
    bundle: true,
    format: 'cjs',
    write: false,
  });
  const file = { exports: {} };
  new Function('module', outputFiles[0].text)(file);
  return file.exports;
}
/**
 * Puts the finished lists of the command classes into the bundle, since computing them takes
 * milliseconds.
 */
const hasLists = {
  name: 'has-lists',
  setup({ onLoad }) {
    onLoad({ filter: /default-class-patterns\.ts$/ }, async ({ path }) => {
      const { defaultClassTexts } = await exportsOf(path);
      return { contents: `export const defaultClassTexts = ${JSON.stringify(defaultClassTexts)};` };
    });
  },
};
const builds = [];
/**
 * Builds one file.
 * @returns its name, which has a hash of its content
 */
async function bundled(name, entryPoint, plugins = [], more = {}) {
  const built = await build({
    ...OPTIONS,
    entryPoints: { [name]: entryPoint },
    entryNames: '[name]-[hash]',
    outExtension: { '.js': '.cjs' },
    plugins: [loadsLittle, ...plugins],
    ...more,
  });
  builds.push(built);
  const [path = ''] = Object.keys(built.metafile.outputs);
  return basename(path);
}
/**
 * Does what `bundled` does, and adds dist/NAME.js, which Node.js can start and which only loads
 * that file.
 */
async function started(name, entryPoint) {
  const file = await bundled(name, entryPoint);
  const contents = `import { loadBundle } from './src/platform/code-cache.ts'; loadBundle('${file}');`;
  await build({
    ...OPTIONS,
    stdin: { contents, resolveDir: '.' },
    outdir: undefined,
    outfile: `dist/${name}.js`,
  });
  return file;
}
const DAEMON = /\/(daemon\/daemon|up-flags|other-commands)\.ts$/;
const MCP = /\/(mcp\/server|version|other-commands)\.ts$/;
const HOOKS = /\/(hooks|other-commands)\.ts$/;
/**
 * Keeps the late imports that `part` matches. Other late imports of main.ts and front/cli belong to
 * other commands and are left out. Those of all other files are kept, since any command may reach
 * them.
 */
const partWith = (part) => (path, importer) =>
  part.test(path) || !/\/src\/(main\.ts|cli\/.*)$/.test(importer);
const main = (name, isKept, ...plugins) =>
  bundled(name, 'src/main.ts', [keeps(isKept), ...plugins]);
const making = {
  quick: main('front', () => false, loadsLate),
  daemon: main('daemon', partWith(DAEMON)),
  mcp: main('mcp', partWith(MCP)),
  hooks: main('hooks', (path) => HOOKS.test(path), loadsLate),
  map: main('map', (path) => /\/(map-command|input-readers)\.ts$/.test(path), loadsLate),
  rest: main('rest', (path) => !/\/(daemon\/daemon|mcp\/server)\.ts$/.test(path)),
  codex: bundled('hook', 'src/agents/codex-hook.ts', [loadsLate, hasLists], {
    minifyIdentifiers: true,
  }),
  runner: started('runner', 'src/processes/runner/main.ts'),
  mdns: started('mdns-worker', 'src/mesh/discovery/worker.ts'),
  workspace: started('workspace-worker', 'src/daemon/sync-worker.ts'),
};
const files = Object.fromEntries(
  await Promise.all(Object.entries(making).map(async ([key, name]) => [key, await name])),
);
// dist/cli.js contains the hashed names of all these files, so its own hash identifies the build.
const define = { FILES: JSON.stringify(files), HOOK_FILE: JSON.stringify(files.codex) };
const { programHead } = await exportsOf('src/platform/own-node/program-head.ts');
const head = programHead(await readFile('src/platform/own-node/start.sh', 'utf8'));
// Any Node.js that a project pins has to be able to read these two files, and pass their call on.
const OF_ENTRIES = { ...OPTIONS, target: 'node18', banner: { js: `${head}\n"use strict";` } };
await build({ ...OF_ENTRIES, entryPoints: { cli: 'src/cli.ts' }, define });
await build({
  ...OF_ENTRIES,
  entryPoints: { 'codex-hook': 'src/agents/codex-main.ts' },
  outExtension: { '.js': '.cjs' },
  define,
});
await writeFile('dist/package.json', JSON.stringify({ type: 'commonjs' }));
const { codexFilter } = await exportsOf('src/agents/codex-filter.ts');
const filter = codexFilter(await readFile('src/agents/codex-hook.sh', 'utf8'));
await writeFile('dist/codex-hook', filter, { mode: 0o755 });
const { builtShims } = await exportsOf('src/agents/shims/rules.ts');
await writeFile(
  'dist/shims.json',
  JSON.stringify(builtShims(await readFile('src/agents/shims/shim.sh', 'utf8'))),
);
builds.push(
  await build({
    ...OPTIONS,
    entryPoints: { systeminformation: fileURLToPath(import.meta.resolve('systeminformation/gpu')) },
    outExtension: { '.js': '.cjs' },
    // The library uses this where it is installed, for temperatures, which meshwork does not read.
    external: ['macos-smc'],
  }),
  await build({
    entryPoints: { page: 'src/web/page/main.tsx', icon: 'src/web/page/icon.svg' },
    outdir: 'dist/web',
    loader: { '.svg': 'copy' },
    bundle: true,
    minify: true,
    format: 'esm',
    target: 'es2023',
    metafile: true,
    logLevel: 'warning',
  }),
);
await chmod('dist/cli.js', 0o755);
const { CATCHERS_FOLDER, NODE_CATCHER } = await exportsOf('src/split/catcher-files.ts');
await cp(`src/split/catchers/${NODE_CATCHER}`, `dist/${CATCHERS_FOLDER}/${NODE_CATCHER}`);
await chmod(`dist/${CATCHERS_FOLDER}/${NODE_CATCHER}`, 0o644);
await cp('src/platform/service/find-node.sh', 'dist/find-node.sh');
await chmod('dist/find-node.sh', 0o644);
await writeFile('dist/meshwork.1', execFileSync(process.execPath, ['dist/cli.js', 'manual']));

// The binaries of all platforms are taken, so that one package serves every machine.
const TERMINALS =
  /^node_modules\/node-pty(\/(LICENSE|lib(\/\w+\.js)?|prebuilds(\/(darwin|linux)-.*)?))?$/;
await cp('node_modules/node-pty', 'dist/terminals', {
  recursive: true,
  filter: (path) => TERMINALS.test(path),
});

// For a single character beyond Latin-1, V8 holds a whole bundle with two bytes for each character.
// esbuild escapes them in strings, but not in regular expressions.
for (const name of Object.values(files)) {
  const [place] = /.{0,40}\P{ASCII}.{0,40}/u.exec(await readFile(`dist/${name}`, 'utf8')) ?? [];
  if (place !== undefined)
    throw new Error(`dist/${name} has a character beyond ASCII. Write it as \\uXXXX in: ${place}`);
}

// Collects the licences of all bundled packages.
const inputs = builds.flatMap(({ metafile }) => Object.keys(metafile.inputs)).join('\n');
const folders = new Set(inputs.match(/^.*node_modules\/(?:@[^/]+\/)?[^/]+(?=\/)/gm));
const licences = [...folders].toSorted().map(async (folder) => {
  const file = (await readdir(folder)).find((name) => /^licen[cs]e/i.test(name));
  return `${folder.slice(folder.lastIndexOf('node_modules/') + 13)}\n\n${await readFile(`${folder}/${file}`, 'utf8')}`;
});
await writeFile('dist/LICENSES', (await Promise.all(licences)).join(`\n${'-'.repeat(80)}\n\n`));

// By this list, `upgrade` and `add` see that the package is whole before they send it.
const entries = await readdir('dist', { recursive: true, withFileTypes: true });
const paths = entries
  .filter((entry) => entry.isFile())
  .map(({ parentPath, name }) => `${parentPath}/${name}`);
await writeFile('dist/files.json', JSON.stringify(paths.toSorted()));
