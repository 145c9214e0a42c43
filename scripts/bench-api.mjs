// The client of the daemon, and jobs submitted through it: shared by the benches.
import { build } from 'esbuild';
import { spawn } from 'node:child_process';
import { CHECKOUT } from './loopback-mesh.mjs';

/** Runs a program without input. @returns how many bytes it wrote to stdout */
export function spawned(file, args, env = process.env, cwd = undefined) {
  return new Promise((resolve, reject) => {
    const child = spawn(file, args, { stdio: ['ignore', 'pipe', 'ignore'], env, cwd });
    let bytes = 0;
    child.stdout.on('data', (chunk) => {
      bytes += chunk.byteLength;
    });
    child.once('error', reject);
    child.once('close', (code) => (code === 0 ? resolve(bytes) : reject(new Error(`${file} ended with ${code}`))));
  });
}

/** Bundles sources of this checkout. @returns all that they export */
export async function loadSources(...paths) {
  const contents = paths.map((path) => `export * from './${path}';`).join('\n');
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: CHECKOUT },
    write: false,
    bundle: true,
    format: 'esm',
    platform: 'node',
    target: 'node20.19',
    logLevel: 'warning',
  });
  return import(`data:text/javascript;base64,${Buffer.from(outputFiles[0].contents).toString('base64')}`);
}

export const { connectDaemon, jobTemplateOf } = await loadSources('src/client/api-client.ts', 'src/client/job-spec.ts');

/** The node that commands are sent to. */
export const PEER = 'tower';
export const onPeer = { kind: 'node', node: PEER };

/**
 * Runs a command that must succeed.
 *
 * @param sync null: no files travel; {}: as they do by default
 * @returns `ranAt`, performance.now() when it began to run, and the bytes of its output
 */
export async function runJob(api, line, target, cwd, sync = null) {
  let ranAt = performance.now();
  const onEvent = (event) => {
    if (event.kind === 'state' && event.state === 'running') ranAt = performance.now();
  };
  let bytes = 0;
  const count = (chunk) => {
    bytes += chunk.byteLength;
  };
  const io = { stdin: null, onStdout: count, onStderr: count, onEvent };
  const template = jobTemplateOf({ cwd, env: {}, submitter: 'bench', requires: {}, target, sync });
  const run = await api.submit({ ...template, command: { kind: 'line', line } }, io).result;
  if (run.return_code !== 0) throw new Error(`${line}: ${JSON.stringify(run)}`);
  return { bytes, run, ranAt };
}
