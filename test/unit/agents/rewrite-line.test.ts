import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { rewriteLine } from '../../../src/agents/shell-call.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const rewritten = (line: string, { isZsh = false, defined = '' } = {}): string | undefined =>
  rewriteLine(line, '/', () => ({ isZsh, defines: (name) => name === defined }))?.command;

describe('a heavy line', () => {
  it.each([
    ['npm test', "meshwork run --auto -- 'npm test'"],
    ['make -j$(nproc) 2>&1 | tail -5', "meshwork run --auto -- 'make -j$(nproc) 2>&1 | tail -5'"],
    ["make X='a b'", String.raw`meshwork run --auto -- 'make X='\''a b'\'''`],
    ['(cd sub && make) && make', "meshwork run --auto -- '(cd sub && make) && make'"],
    ['make\nmake check', "meshwork run --auto -- 'make\nmake check'"],
  ])('the heavy line %j goes through meshwork', (line, command) =>
    expect(rewritten(line)).toBe(command),
  );

  it.each([
    ['cd /x && npm test', "cd /x && meshwork run --auto -- 'npm test'"],
    ['cd "a b" && make || true', 'cd "a b" && meshwork run --auto -- \'make || true\''],
    ['cd /home/me/meshwork && make', "cd /home/me/meshwork && meshwork run --auto -- 'make'"],
  ])(
    'the heavy line %j keeps its `cd` outside of meshwork, for the shell itself',
    (line, command) => expect(rewritten(line)).toBe(command),
  );
});

it.each([
  ['is light', 'git status'],
  ['is light with a variable', 'echo ${HOME}'],
  ['is bound', 'make && git push'],
  ['has a here-document', 'make <<EOF\nx\nEOF'],
  ['leaves something running', 'make &'],
  ['leaves something running within', '(make & echo) && make'],
  ['changes the directory later', 'make && cd sub'],
  ['changes the directory twice', 'cd a && cd b && make'],
  ['changes the directory to what only the shell knows', 'cd $X && make'],
  ['changes the directory back', 'cd - && make'],
  ['changes the directory and goes on in any case', 'cd a; make'],
  ['calls meshwork', 'meshwork run -- make'],
  ['calls meshwork within', 'make && /usr/bin/mw run -- make'],
  ['switches meshwork off', 'MESHWORK=off make'],
  ["can't be parsed", 'make "x'],
])('a line that %s stays as typed', (_, line) => expect(rewritten(line)).toBeUndefined());

it('a line that calls a function or alias of the session stays as typed', () => {
  expect(rewritten('make && npm test', { defined: 'npm' })).toBeUndefined();
});

it.each(['eslint src/**/*.ts', 'gcc $FLAGS x.c'])(
  '%j stays in zsh, which reads it in another way than bash',
  (line) => {
    expect(rewritten(line, { isZsh: true })).toBeUndefined();
  },
);

it.each(['gcc "$FLAGS" x.c', 'make -j$(nproc)'])('%j goes through meshwork in zsh, too', (line) => {
  expect(rewritten(line, { isZsh: true })).toBeDefined();
});

describe('the scripts of package.json', () => {
  const folder = temporaryFolders();
  const scripts = {
    tc: 'tsc --noEmit',
    fix: 'eslint --fix .',
    test: 'vitest run',
    both: 'run-s t*',
    hello: 'echo hello',
    api: 'tsc && node server.js',
    ship: 'tsc && npm publish',
    lint: 'eslint . && git add .',
  };

  function isHandedOver(line: string, manifest = JSON.stringify({ scripts })): boolean {
    const root = folder();
    writeTree(root, { 'app/package.json': manifest, 'app/src/a.ts': '' });
    const shell = { isZsh: false, defines: () => false };
    return rewriteLine(line, join(root, 'app/src'), () => shell) !== null;
  }

  it.each([
    'pnpm tc',
    'npm run fix 2>&1 | tail',
    'pnpm both',
    'pnpm test -t publish',
    'cd ../../app && yarn tc',
    'cd ../.. && pnpm -C app tc',
    'cd ../.. && timeout 60 npm run fix --prefix=app | tail',
  ])('the hook hands over %j, whose script is heavy', (line) => {
    expect(isHandedOver(line)).toBe(true);
  });

  it.each([
    'pnpm hello',
    'pnpm ship',
    'pnpm tc && git push',
    'cd ../.. && pnpm tc',
    'pnpm -C .. hello',
    'pnpm -C .. ship',
    'pnpm -C .. tc && git push',
  ])('the hook leaves %j as typed, which runs no heavy script or a bound command', (line) =>
    expect(isHandedOver(line)).toBe(false),
  );

  it.each(['pnpm api', 'pnpm -C .. api'])(
    'the hook leaves %j as typed, whose unknown program may be a server',
    (line) => expect(isHandedOver(line)).toBe(false),
  );

  it('the hook hands over a script that is named as a check, whatever it runs', () => {
    expect(isHandedOver('pnpm lint')).toBe(true);
  });

  it('the hook judges scripts by their names if package.json is broken', () => {
    expect(['pnpm test', 'pnpm tc'].filter((line) => isHandedOver(line, '{'))).toEqual([
      'pnpm test',
    ]);
  });
});

describe('a script whose name tells nothing', () => {
  const folder = temporaryFolders();

  function isHandedOver(go: string): boolean {
    const root = folder();
    writeTree(root, { 'package.json': JSON.stringify({ scripts: { go } }) });
    const shell = { isZsh: false, defines: () => false };
    return rewriteLine('pnpm go', root, () => shell) !== null;
  }

  it.each([
    './scripts/test.sh',
    'eslint . && vitest run && node scripts/check-links.js',
    'make backend',
    'turbo run tc',
    'nx run-many -t tc',
    'tsc && pnpm -r tc',
    'tsc && pnpm -C web tc',
    'tsc && npm run tc --workspaces',
  ])('the hook hands over %j, which runs only tasks and checks', (script) => {
    expect(isHandedOver(script)).toBe(true);
  });

  it.each([
    './scripts/fixtures.sh && vitest run',
    'node a.js && echo made && cross-env A=1 node b.js && tsc',
    'node fixtures.js && npx jest',
    'node fixtures.js && make test',
    'node fixtures.js && pnpm -r test',
  ])('the hook hands over %j, whose unknown program has to end before a check', (script) => {
    expect(isHandedOver(script)).toBe(true);
  });

  it.each([
    'node gen.js && tsc && node server.js',
    'node server.js & vitest run',
    'node server.js; tsc',
    'node server.js || tsc',
    'tsc && node server.js && echo done',
    'tsc && node server.js && make stop',
    'node migrate.js reset && jest',
  ])('the hook leaves %j as typed, where no check excuses the unknown program', (script) => {
    expect(isHandedOver(script)).toBe(false);
  });

  it.each(['turbo run tc && node server.js', 'tsc && node test-server.js', 'tsc && ./server'])(
    'the hook leaves %j as typed, which may never end',
    (script) => {
      expect(isHandedOver(script)).toBe(false);
    },
  );
});

describe('in a project with `[classes]`', () => {
  const folder = temporaryFolders();
  const SETTINGS = `[classes]
heavy = ["./simulate all", "npm run gen", "./deploy.sh"]
bound = ["make test-cloud", "npm run e2e"]
`;

  it.each([
    { line: './simulate all 2>&1 | tail', isHandedOver: true },
    { line: 'cd sub && pnpm lint', isHandedOver: true },
    { line: 'npm run gen', isHandedOver: true },
    { line: './simulate reset', isHandedOver: false },
    { line: './deploy.sh', isHandedOver: false },
    { line: 'make test-cloud', isHandedOver: false },
    { line: 'pnpm e2e', isHandedOver: false },
  ])('a hook hands over `$line`: $isHandedOver', ({ line, isHandedOver }) => {
    const root = folder();
    const scripts = { gen: 'node gen.js', e2e: 'jest', lint: 'eslint' };
    writeTree(root, { '.meshwork.toml': SETTINGS, 'package.json': JSON.stringify({ scripts }) });
    const shell = () => ({ isZsh: false, defines: () => false });
    expect(rewriteLine(line, root, shell) !== null).toBe(isHandedOver);
  });
});
