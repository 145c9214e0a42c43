/** No hard link leaves a view, so pnpm by itself would make a store in the project. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { barePath, MACHINE_TOOLS } from '../fixtures/bare-machine.ts';
import { cleanEnv, TestMesh } from '../fixtures/nodes.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

const FILES = {
  '.gitignore': 'node_modules\n',
  '.meshworkignore': 'node_modules\n',
  'web/package.json': JSON.stringify({ name: 'web', dependencies: { dep: 'file:dep.tgz' } }),
  '../package/package.json': JSON.stringify({ name: 'dep', version: '1.0.0' }),
};
const PRINT_STORE = 'grep storeDir web/node_modules/.modules.yaml; find . -name .pnpm-store';

describe.each(['pnpm', 'pnpm-12'])('%s in a view', (name) => {
  const pnpm = toolFolder(name);
  const PATH = [pnpm, barePath].join(':');

  describe.skipIf(pnpm === null)('on tower', () => {
    let mesh: TestMesh;
    let home: string;
    let projects = 0;

    beforeAll(async () => {
      const facts = { tools: { ...MACHINE_TOOLS, pnpm: '' } };
      mesh = await TestMesh.start(['desk', 'tower'], {
        facts: { desk: facts, tower: facts },
        env: { desk: { PATH }, tower: { PATH } },
        launcherOf: (root) => {
          const hides = `mkdir -p ${root}/work; mount -t tmpfs tmpfs ${root}/work; exec "$@"`;
          return { tower: ['unshare', '--mount', 'sh', '-ec', hides, 'sh'] };
        },
      });
      home = (await run('echo "$HOME"')).trim();
    });
    afterAll(() => mesh.stop());

    async function run(line: string, files: Record<string, string> = {}, before = 'true') {
      projects += 1;
      const cwd = join(mesh.folder(`project-${projects}`), 'app');
      writeTree(cwd, { ...FILES, ...files });
      const env = cleanEnv({ PATH, HOME: mesh.folder('home') });
      const make = `git init -q; tar -czf web/dep.tgz -C .. package; ${before}`;
      execFileSync('sh', ['-ec', make], { cwd, env, stdio: 'pipe' });

      const words = ['run', '--on', 'tower', '--', line];
      return (await mesh.node('desk').run(words, { cwd, env: { PATH } })).stdout.toString();
    }

    const onlyStoreInHome = (): RegExp =>
      new RegExp(`^.*storeDir.*${home}/.local/share/pnpm/store/v\\d+\\W*$`);

    it("a typed install uses the store of the node's user", async () => {
      const line = `pnpm -C web install --offline >&2; ${PRINT_STORE}`;
      expect(await run(line)).toMatch(onlyStoreInHome());
    });

    it("meshwork's own install uses that store", async () => {
      const installed = 'cd web; pnpm install --offline';
      const line = `(cd web; node -e 0); ${PRINT_STORE}`;
      expect(await run(line, {}, installed)).toMatch(onlyStoreInHome());
    });

    it.each(['cd web; pnpm store path', 'pnpm --dir=web store path'])(
      '`%s` tells the store that the project has set',
      async (line) => {
        const files = { 'web/pnpm-workspace.yaml': 'storeDir: of-project\n' };
        expect(await run(line, files)).toContain('/of-project/v');
      },
    );

    it('an install keeps the store in the project from which node_modules is linked', async () => {
      const install = 'pnpm -C web install --offline >&2';
      const line = `${install} --store-dir "$PWD/.pnpm-store"; ${install} && ${PRINT_STORE}`;
      expect(await run(line)).toMatch(/storeDir.*\.pnpm-store/);
    });

    it.skipIf(name === 'pnpm')('a script gets no variable of which npm would warn', async () => {
      const line = 'cd web; pnpm install --offline >&2; pnpm exec env';
      const variables = await run(line);
      expect(variables).toMatch(/^PATH=/m);
      expect(variables).not.toMatch(/^npm_config_store_dir=/m);
    });

    it('a store that the user has set counts', async () => {
      const settings = '"$XDG_CONFIG_HOME/pnpm"';
      const line = `export XDG_CONFIG_HOME=$PWD/config; mkdir -p ${settings}
        echo "store-dir=$PWD/of-user" > ${settings}/rc
        echo "storeDir: $PWD/of-user" > ${settings}/config.yaml; pnpm store path`;
      expect(await run(line)).toContain('/of-user/v');
    });
  });
});
