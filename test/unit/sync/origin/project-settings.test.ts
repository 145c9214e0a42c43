import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'smol-toml';
import { describe, expect, it } from 'vitest';
import {
  PROJECT_SETTING_NAMES,
  readProjectSettings,
} from '../../../../src/sync/origin/project-settings.ts';
import { SAVED_FORMS, UNCLEAR_FORMS } from '../../../fixtures/saved-texts.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const DEFAULTS = {
  outputs: [],
  locks: {},
  classes: { heavy: [], bound: [] },
  prepare: { run: null, inputs: [], makes: [] },
  route: {},
  split: { independent: false, list: null, run: null, junit: null, command: null },
  ship: { ignored: [], include: [], exclude: [], git: true },
};

function read(toml: string | Buffer) {
  const root = folder();
  writeFileSync(join(root, '.meshwork.toml'), toml);
  return readProjectSettings(root);
}

async function failure(toml: string | Buffer): Promise<string> {
  try {
    await read(toml);
  } catch (error) {
    expect(error).toMatchObject({ name: 'MeshError', code: 'bad_config' });
    expect(String(error)).toMatch(/\.meshwork\.toml.*Nothing was sent or run/s);
    return String(error);
  }
  throw new Error('the settings were accepted');
}

describe('config/meshwork-project.example.toml', () => {
  const text = readFileSync(
    new URL('../../../../config/meshwork-project.example.toml', import.meta.url),
    'utf8',
  );

  it('config/meshwork-project.example.toml has the defaults for values', async () => {
    expect(await read(text)).toEqual(DEFAULTS);
  });

  it('config/meshwork-project.example.toml names every setting', () => {
    const whole = parse(text.replace(/^# (?=\w+ = )/gm, ''));
    const named = Object.entries(whole).flatMap(([key, value]) =>
      Array.isArray(value) || key === 'locks'
        ? [key]
        : Object.keys(Object(value)).map((inner) => `${key}.${inner}`),
    );
    expect(named.sort()).toEqual([...PROJECT_SETTING_NAMES].sort());
  });

  it('config/meshwork-project.example.toml is accepted with what it shows behind a #', async () => {
    const shown = await read(text.replace(/^# (?=\w+ = )/gm, ''));
    expect(shown.prepare.run).toEqual(['npm ci', 'npm run generate']);
  });
});

describe('.meshwork.toml', () => {
  it.each(['outputs = ["../x"]', '[ship]\nignored = ["a/../../b"]', '[ship]\nexclude = ["!../c"]'])(
    '.meshwork.toml refuses a glob that leads out of the project: %s',
    async (toml) => {
      expect(await failure(toml)).toMatch(
        /(outputs|ship\.\w+) = \[.*\]: must be a list of .*globs.*without "\.\."/,
      );
    },
  );

  it('.meshwork.toml may be absent', async () => {
    expect(await readProjectSettings(folder())).toEqual(DEFAULTS);
  });

  it.each([
    { written: '"make deps"', run: ['make deps'] },
    { written: '["a", "b"]', run: ['a', 'b'] },
    { written: 'false', run: false },
  ])('.meshwork.toml takes $written for prepare.run', async ({ written, run }) => {
    expect((await read(`[prepare]\nrun = ${written}`)).prepare.run).toEqual(run);
  });

  it('.meshwork.toml takes a list of outputs', async () => {
    expect((await read('outputs = ["dist/**"]')).outputs).toEqual(['dist/**']);
  });

  it.each([
    [
      '[prepare]\nrnu = "x"',
      /prepare\.rnu is not a setting of a project; did you mean prepare\.run\?/,
    ],
    ['ignored = ["x"]', /ignored is not a setting of a project; did you mean ship\.ignored\?/],
    ['[shipp]\ngit = true', /shipp is not a setting of a project; did you mean ship\?/],
    ['ship = 1', /ship = 1: must be a table, written as \[ship\]/],
    ['[ship]\ngit = "no"', /ship\.git = "no": must be true or false/],
    [
      '[ship]\nignored = "node_modules"',
      /ship\.ignored = "node_modules": must be a list of at most 64 globs/,
    ],
    ['[prepare]\nrun = true', /prepare\.run = true: must be false, a shell line/],
    ['[prepare]\nrun = "  "', /prepare\.run = " {2}": must be/],
    ['[prepare]\nrun = []', /prepare\.run = \[\]: must be/],
    [`[prepare]\nrun = "${'x'.repeat(8001)}"`, /prepare\.run = .*…: must be/],
    ['[prepare]\ninputs = ["/etc/passwd"]', /prepare\.inputs = .*without "\.\."/],
    ['[prepare]\ninputs = ["a/../../b"]', /prepare\.inputs = /],
    ['[prepare]\nmakes = ["x"]', /prepare\.makes = \["x"\] needs prepare\.run/],
    ['outputs = [""]', /outputs = \[""\]: must be/],
    ['[prepare\n', /line \d+, column \d+/],
  ])('.meshwork.toml refuses %j', async (toml, message) => {
    expect(await failure(toml)).toMatch(message);
  });

  it.each(SAVED_FORMS)('.meshwork.toml is read where it was saved as %s', async (_, saved) => {
    const toml = '# für Entwürfe\noutputs = ["Entwürfe/**"]\n[ship]\ngit = false\n';
    expect(await read(saved(toml))).toMatchObject({
      outputs: ['Entwürfe/**'],
      ship: { git: false },
    });
  });

  it.each(UNCLEAR_FORMS)('.meshwork.toml is refused in %s', async (_, saved) => {
    expect(await failure(saved('outputs = ["Entwürfe/**"]\n'))).toContain('is not saved as UTF-8');
  });

  it('.meshwork.toml may have bytes that are not UTF-8 in its comments', async () => {
    expect((await read(Buffer.from('# für\noutputs = ["a"]\n', 'latin1'))).outputs).toEqual(['a']);
  });

  it('a FIFO in the place of .meshwork.toml is refused, and not waited for', async () => {
    const root = folder();
    execFileSync('mkfifo', [join(root, '.meshwork.toml')]);
    await expect(readProjectSettings(root)).rejects.toThrow(/is no file/);
  });
});
