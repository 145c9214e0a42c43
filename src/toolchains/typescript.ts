// TypeScript's compilers. What they read as programs of Node.js stands in node.ts.
import { of } from './forms/commands.ts';
import { READS } from './forms/path-roles.ts';
import { quotedValueOf } from './forms/setting-values.ts';
import { type Manifest, nearest } from './forms/tool-reads.ts';
import type { Toolchain } from './forms/toolchain.ts';
import { DASHED } from './forms/version-probe.ts';

export const TYPESCRIPT_COMPILERS = ['tsc', 'vue-tsc', 'tsgo'];

const OTHER_TSCONFIGS = /"(?:extends|path)"\s*:\s*("[^"\n]+"|\[[^[\]]*\])/g;
const TSCONFIG: Manifest = {
  paths: [/"(\.\.\/[^"\n]+)"/g, OTHER_TSCONFIGS],
  namesFiles: true,
};

export const typescript: Toolchain = {
  programs: {
    tsc: {
      version: DASHED,
      script: /node_modules\/.+\/(tsc)\.m?js$/,
      paths: { ...READS, write: ['--tsBuildInfoFile'] },
    },
  },
  commands: {
    builds: TYPESCRIPT_COMPILERS,
    checks: ['tsx --test'],
    light: of('tsc', '--version, -v, --showConfig, --init'),
    bound: [],
    live: [...of('tsc', '-w, --watch, -watch'), ...of('tsx', 'watch, --watch'), 'vue-tsc --watch'],
  },
  editorCalls: { always: 'tsc --lsp, tsgo --lsp' },
  machineCode: null,
  dependencies: [],
  reads: [
    {
      readBy: 'tsc vue-tsc tsgo',
      outputs: [
        {
          onlyForWords: /^(?!.*--noEmit(?! false))/,
          files: 'tsconfig.json',
          fileOption: /(?:^| )(?:-p|--project|-b|--build)[ =]([^-\s]\S*)/,
          finds: [quotedValueOf('(?:outDir|outFile|declarationDir|tsBuildInfoFile)')],
          leadsTo: [OTHER_TSCONFIGS],
        },
      ],
    },
    {
      readBy: 'tsc vue-tsc tsx ts-node vite vitest jest esbuild bun',
      above: [nearest('tsconfig.json')],
      manifests: { 'tsconfig.json': TSCONFIG, 'tsconfig.build.json': TSCONFIG },
    },
  ],
  caches: { record: /\.tsbuildinfo$/ },
};
