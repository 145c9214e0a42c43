// Lets a script use the TypeScript sources of this checkout.
import { dirname, join } from 'node:path';
import { build } from 'esbuild';
import { CHECKOUT } from './loopback-mesh.mjs';

/**
 * Bundles sources of this checkout.
 * @returns all that they export
 */
export async function loadSources(...paths) {
  const contents = paths.map((path) => `export * from './${path}';`).join('\n');
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: CHECKOUT },
    write: false,
    bundle: true,
    format: 'esm',
    platform: 'node',
    target: 'node26',
    // The bundle has no file of its own. What the first source reads beside itself is still to be
    // found.
    define: { 'import.meta.dirname': JSON.stringify(dirname(join(CHECKOUT, paths[0]))) },
    logLevel: 'warning',
  });
  return import(
    `data:text/javascript;base64,${Buffer.from(outputFiles[0].contents).toString('base64')}`
  );
}
