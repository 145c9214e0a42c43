// Where the bundlers of JavaScript write. Their settings are mostly programs, which can compute a
// folder in any way. So each string in them that leads upward counts as a possible output, too.
import { quotedValueOf, valuesIn } from '../forms/setting-values.ts';
import { endings, SCRIPTS, type ToolChoice, type ToolReads } from '../forms/tool-reads.ts';

/** The quotes and the comma between a `'..'` and the next argument of its call. */
const AFTER_STEP_UP = /["'`](?<=["'`](?:\.\.\/)*\.\..)\s*,\s*["'`](?=[^()[\]{}]{0,200}\))/g;
/** `'..'` or `'../x'`, also after `./` or the file's folder. A `publicPath` is part of a URL. */
const UPWARD =
  /["'`](?<!publicPath\s*:\s*.)(?:(?:\.|\$\{(?:__|import\.meta\.)dirname\})?\/)?(\.\.(?:\/[^"'`\n]*)?)["'`]/g;
const PLAIN_FOLDER_OF_VITE = /\b(?:out|public|env|cache|src)Dir\s*:\s*["'`][^"'`$\n]+["'`]/g;

/** Like `valuesIn`, but the arguments `'..', '..', 'site'` count as one path. */
const pathsIn = (pattern: RegExp, text: string): string[] =>
  valuesIn([pattern], text.replaceAll(AFTER_STEP_UP, '/'));

/** For Vite, a plain path begins at `root`, and one in a call such as `resolve(…)` at the file. */
function belowRoot(paths: readonly string[], text: string): string[] {
  const [root = '.'] = pathsIn(quotedValueOf('root'), text);
  return paths.map((path) => (path.startsWith('/') ? path : `${root}/${path}`));
}

function outputsOfVite(text: string): string[] {
  const plain = pathsIn(/\boutDir\s*:\s*["'`]([^"'`\n]+)/g, text);
  const inCalls = pathsIn(quotedValueOf(String.raw`outDir(?=\s*:\s*\w)`), text);
  return [...belowRoot(plain, text), ...inCalls];
}

function upwardPathsOfVite(text: string): string[] {
  const plain = pathsIn(UPWARD, text.match(PLAIN_FOLDER_OF_VITE)?.join('\n') ?? '');
  return [...belowRoot(plain, text), ...pathsIn(UPWARD, text.replaceAll(PLAIN_FOLDER_OF_VITE, ''))];
}

const settingsOf = (tools: string): ToolChoice => ({
  files: tools.replaceAll(/\S+/g, (tool) => endings(`${tool}.config`, SCRIPTS)),
  fileOption: /(?:^| )(?:-c|--config)[ =]([^-\s]\S*)/,
});
const UPWARD_PATHS: ToolChoice = { finds: (text) => pathsIn(UPWARD, text), isGuess: true };
const OUTPUT_OF_WEBPACK = quotedValueOf(String.raw`output\s*:\s*\{[^{}]{0,400}?\bpath`);

export const BUNDLER_READS: readonly ToolReads[] = [
  {
    readBy: 'vite:build astro:build',
    outputs: [
      { ...settingsOf('vite astro'), finds: outputsOfVite },
      { ...settingsOf('vite astro svelte'), finds: upwardPathsOfVite, isGuess: true },
    ],
  },
  {
    readBy: 'webpack',
    outputs: [{ ...settingsOf('webpack'), finds: (text) => pathsIn(OUTPUT_OF_WEBPACK, text) }],
  },
  ...Object.entries({
    webpack: 'webpack',
    rspack: 'rspack',
    rsbuild: 'rsbuild:build',
    rollup: 'rollup',
    rolldown: 'rolldown',
    tsup: 'tsup',
    tsdown: 'tsdown',
    next: 'next:build',
    nuxt: 'nuxt:build nuxt:generate nuxi:build nuxi:generate',
    vue: 'vue-cli-service:build',
  }).map(([tool, readBy]) => ({ readBy, outputs: [{ ...settingsOf(tool), ...UPWARD_PATHS }] })),
  { readBy: 'ng:build', outputs: [{ files: 'angular.json', ...UPWARD_PATHS }] },
];
