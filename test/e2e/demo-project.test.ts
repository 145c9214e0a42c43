/** `scripts/demo` needs no network only as long as no node has to install anything for it. */
import { execFileSync } from 'node:child_process';
import { expect, it, onTestFinished } from 'vitest';
import { TestMesh } from '../fixtures/nodes.ts';

const WRITE_PROJECT = `import { testsProject } from './scripts/demo-project.mjs';
process.stdout.write(JSON.stringify(await testsProject(process.argv[1])));`;

it("node_modules of the demo's project goes along to another node", async () => {
  const mesh = await TestMesh.start(['desk', 'tower']);
  onTestFinished(() => mesh.stop());
  const words = ['--input-type=module', '-e', WRITE_PROJECT, mesh.folder('demo')];
  const written = execFileSync(process.execPath, words, { encoding: 'utf8' });
  const { cwd, files } = JSON.parse(written) as { cwd: string; files: string[] };

  // The project's tests look for a file in node_modules that no install makes.
  const line = `npm test -- ${files[0]}`;
  const ran = await mesh.node('desk').run(['run', '--on', 'tower', '--', line], { cwd });

  expect(ran.code, `${ran.stdout}${ran.stderr}`).toBe(0);
});
