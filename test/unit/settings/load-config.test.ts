import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'smol-toml';
import { describe, expect, it } from 'vitest';
import {
  configSchema,
  formatHostPort,
  parseHostPort,
  SECTION_NAMES,
  SETTINGS,
} from '../../../src/settings/config-schema.ts';
import {
  type ConfigFlags,
  loadConfig,
  nodeName,
  slotCount,
} from '../../../src/settings/load-config.ts';
import { nearestOf } from '../../../src/settings/setting-faults.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const DEFAULTS = configSchema.parse({});

function load(toml: string, env: Record<string, string> = {}, flags: ConfigFlags = {}) {
  const file = join(folder(), 'config.toml');
  writeFileSync(file, toml);
  return { file, ...loadConfig(file, env, flags) };
}

function failure(toml: string, env: Record<string, string> = {}, flags: ConfigFlags = {}): string {
  try {
    load(toml, env, flags);
  } catch (error) {
    expect(error).toMatchObject({ name: 'MeshError', code: 'bad_config' });
    return String(error);
  }
  throw new Error('the settings were accepted');
}

describe('config/meshwork.example.toml', () => {
  const text = readFileSync(
    new URL('../../../config/meshwork.example.toml', import.meta.url),
    'utf8',
  );
  const example = parse(text);

  it('config/meshwork.example.toml names exactly the settings there are', () => {
    const named = Object.entries(example).flatMap(([key, value]) =>
      SECTION_NAMES.includes(key)
        ? Object.keys(Object(value)).map((inner) => `${key}.${inner}`)
        : [key],
    );
    expect(named.sort()).toEqual([...SETTINGS.keys()].sort());
  });

  it('config/meshwork.example.toml has the defaults for values', () => {
    expect(configSchema.parse(example)).toEqual(DEFAULTS);
  });

  it('config/meshwork.example.toml is accepted without a warning', () => {
    expect(load(text)).toMatchObject({ config: DEFAULTS, warnings: [] });
  });

  it('config/meshwork.example.toml names the default of every setting', () => {
    const blocks = text.split(/\n\n+/);
    for (const [name, setting] of SETTINGS) {
      const key = setting.path.at(-1) ?? '';
      const block =
        blocks.find((candidate) => new RegExp(`^(${key} =|\\[${key}\\])`, 'm').test(candidate)) ??
        '';
      expect(block, name).toMatch(/Default/);
    }
  });

  it('every setting has a text that says which values it accepts', () => {
    for (const [name, setting] of SETTINGS) expect(setting.accepts, name).not.toBe('');
  });
});

describe('settings', () => {
  it('settings are the defaults where there is no file', () => {
    expect(loadConfig('/nowhere/config.toml', {})).toEqual({ config: DEFAULTS, warnings: [] });
  });

  it('the defaults of the port, the load and the time limit are the documented ones', () => {
    expect(DEFAULTS).toMatchObject({
      listen: { host: '0.0.0.0', port: 47_470 },
      overloaded: { cpu_percent: 40, load_per_core: 1, memory_percent: 80 },
      mcp: { timeout_s: 3600 },
    });
  });

  it('settings of the environment win over the file, flags over both', () => {
    const toml =
      'name = "file"\nslots = 1\npeers = ["a:1"]\n[labels]\na = "1"\nb = "1"\n[exec]\nmode = "off"\nuser = "ci"';
    const env = {
      MESHWORK_SLOTS: '2',
      MESHWORK_EXEC_MODE: 'commands',
      MESHWORK_EXEC_ALLOW: 'make, cargo test',
      MESHWORK_LABELS: 'a=2,c=x=y',
      MESHWORK_MDNS: 'false',
      MESHWORK_OVERLOADED_CPU_PERCENT: '55.5',
      MESHWORK_HOME: '/h',
      MESHWORK_FACTS_FILE: '/f',
    };
    const flags = {
      slots: 3,
      peers: ['[fe80::1]:2', 'a:1'],
      labels: { c: '3' },
      listen: '127.0.0.1:0',
      name: undefined,
    };
    const { config, warnings } = load(toml, env, flags);
    expect(warnings).toEqual([]);
    expect(config).toMatchObject({
      name: 'file',
      slots: 3,
      mdns: false,
      listen: { host: '127.0.0.1', port: 0 },
      peers: [
        { host: 'a', port: 1 },
        { host: 'fe80::1', port: 2 },
      ],
      labels: { a: '2', c: '3' },
      exec: { mode: 'commands', user: 'ci', allow: ['make', 'cargo test'] },
      overloaded: { cpu_percent: 55.5, memory_percent: 80 },
    });
  });

  it.each([
    ['slotz = 3', 'slotz is not a setting; did you mean slots?'],
    [
      '[exec]\ntimeout_s_max = 3',
      'exec.timeout_s_max is not a setting; did you mean exec.timeout_max_s?',
    ],
    ['cpu_percent = 40', 'cpu_percent is not a setting; did you mean overloaded.cpu_percent?'],
    ['[audits]\nsegments = 2', 'audits is not a setting; did you mean audit?'],
    [
      '[overloaded]\ncpu_percent = 140',
      'overloaded.cpu_percent = 140: must be a number from 1 to 100',
    ],
    ['slots = -1', 'slots = -1: must be "auto"'],
    ['slots = 1.5', 'slots = 1.5: must be'],
    ['mdns = "perhaps"', 'mdns = "perhaps": must be true or false'],
    [
      '[jobs]\nkeep_days = "2 moons"',
      'jobs.keep_days = "2 moons": must be a whole number from 1 to 3650 (days), or a text such as "2d"',
    ],
    ['[jobs]\nkeep_max_bytes = "0.5k"', 'must be a whole number from 1048576'],
    ['name = "a b"', 'name = "a b": must be'],
    ['exec = "shell"', 'exec = "shell": must be a table, written as [exec]'],
    ['[exec]\nmode = "sh"', 'exec.mode = "sh": must be one of "shell", "commands", "off"'],
    ['[exec]\naccept = ["owner"]', 'exec.accept = ["owner"]: must be "members"'],
    ['[exec]\ncwd_root = "rel"', 'exec.cwd_root = "rel": must be'],
    [
      '[exec]\ntimeout_max_s = 9999999',
      'exec.timeout_max_s = 9999999: must be a whole number from 0 to 2147483 (seconds',
    ],
    ['peers = ["a:99999"]', 'is not HOST:PORT'],
    ['listen = "nowhere:port"', 'listen = "nowhere:port": must be HOST:PORT'],
    ['[labels]\n"bad key" = "x"', 'labels = {"bad key":"x"}: must be a table'],
    ['[classes]\nheavy = [""]', 'classes.heavy = [""]: must be a list'],
    ['[workspace]\ncache = 1', 'workspace is not a setting'],
  ])('the setting %j is refused: %s', (toml, message) => {
    expect(failure(toml)).toContain(message);
    expect(failure(toml)).toContain('config.toml');
  });

  it('settings are read as people write them, with and without quotes', () => {
    const sections = [
      '[exec]\ntimeout_max_s = 1h 30m # at night\nstop_grace_s = "1500ms"',
      '[jobs]\nkeep_max_bytes = 2GB\noutput_max_bytes = "512 MiB"\nkeep_days = 60d',
    ];
    const toml = `mdns = False\r\nslots = "3"\n${sections.join('\n')}`;
    const env = { MESHWORK_MCP_TIMEOUT_S: '10min', MESHWORK_WORKSPACES_QUOTA_BYTES: '1G' };
    expect(load(toml, env).config).toMatchObject({
      mdns: false,
      slots: 3,
      exec: { timeout_max_s: 5400, stop_grace_s: 1.5 },
      jobs: { keep_max_bytes: 2 * 1024 ** 3, output_max_bytes: 512 * 1024 ** 2, keep_days: 60 },
      mcp: { timeout_s: 600 },
      workspaces: { quota_bytes: 1024 ** 3 },
    });
  });

  it('settings that are no TOML are refused with the line', () => {
    expect(failure('name = "a"\nslots = = 2')).toMatch(/config\.toml, line 2, column \d+: [^"]*$/);
  });

  it.each([
    {
      toml: 'mdns = false\nname = desk',
      message: /line 2, column \d+: .*A text needs quotes: name = "desk"/,
    },
    { toml: 'mdns = off', message: /A text needs quotes: mdns = "off"/ },
    { toml: 'name = “desk”', message: /A text needs quotes: name = "desk"\. / },
    { toml: 'name = ”the desk“ # mine', message: /A text needs quotes: name = "the desk"\. / },
  ])('the setting $toml is refused with the form that is accepted', ({ toml, message }) => {
    expect(failure(toml)).toMatch(message);
  });

  it.each(['mdns =\u00A0true', 'mdns\u00A0= true', 'name =\u00A0"desk"', 'slots = 4\u00A0# mine'])(
    'a no-break space is named, and gets no advice about quotes: %j',
    (toml) => {
      expect(failure(toml)).toMatch(/line 1, .*has a no-break space \(U\+00A0\)/);
      expect(failure(toml)).not.toContain('needs quotes');
    },
  );

  it('a no-break space in a comment is not blamed for the fault of its line', () => {
    expect(failure('name = desk # my\u00A0own')).toContain('needs quotes');
  });

  it('a setting that is true or false may be given as a text such as "off"', () => {
    expect(load('mdns = "off"').config.mdns).toBe(false);
  });

  it.each([
    'slots = 4\nslots = 5',
    'name = "a"\nname = "b"',
    '[jobs]\nkeep_days = 60d\nkeep_days = 30d',
  ])('settings that are there twice are refused as such: %j', (text) => {
    const line = text.split('\n').length;
    expect(failure(text)).toMatch(
      new RegExp(`line ${line}, .*This is set above already: remove one of the two\\.`),
    );
  });

  it.each([
    { variable: 'MESHWORK_SLOTS', value: 'many' },
    { variable: 'MESHWORK_EXEC_TIMEOUT_MAX_S', value: '' },
  ])('the message about a wrong value of $variable names the variable', ({ variable, value }) => {
    expect(failure('', { [variable]: value })).toContain(`${variable} = "${value}": must be`);
  });

  it.each([
    { flags: { slots: 5000 }, message: '--slots = 5000: must be' },
    { flags: { name: 'a/b' }, message: '--name = "a/b": must be' },
    { flags: { labels: { 'a b': 'x' } }, message: '--label' },
  ])('the message about the wrong flags $flags names the flag', ({ flags, message }) => {
    expect(failure('', {}, flags)).toContain(message);
  });

  it('variables that name no setting get a warning', () => {
    expect(load('', { MESHWORK_SLOT: '3' }).warnings).toEqual([
      'the variable MESHWORK_SLOT is no setting and is ignored; did you mean MESHWORK_SLOTS?',
    ]);
  });

  it('a folder in the place of the settings file is refused', () => {
    expect(() => loadConfig(folder(), {})).toThrow(expect.objectContaining({ code: 'bad_config' }));
  });
});

describe('what settings become', () => {
  it.each([
    ['10.0.0.1:80', { host: '10.0.0.1', port: 80 }],
    ['[::]:47470', { host: '::', port: 47_470 }],
    ['[fe80::1%eth0]:1', { host: 'fe80::1%eth0', port: 1 }],
  ])('the address %s is read, and written back the same', (text, address) => {
    expect(parseHostPort(text)).toEqual({ ok: true, value: address });
    expect(formatHostPort(address)).toBe(text);
  });

  it('an address without a port has the default port', () => {
    expect(parseHostPort('build.example.com')).toEqual({
      ok: true,
      value: { host: 'build.example.com', port: 47_470 },
    });
  });

  it.each(['', ':80', 'a:b', 'a:70000', '::1', 'a b:1', '[::1', 'http://a:1', '[x]:1'])(
    '%j is no address',
    (text) => {
      expect(parseHostPort(text).ok).toBe(false);
    },
  );

  it('peers may be reached through ssh', () => {
    const { config } = load('peers = ["ssh://ada@box:2222", "10.0.0.1:80"]');
    expect(config.peers.map(formatHostPort)).toEqual(['ssh://ada@box:2222', '10.0.0.1:80']);
  });

  it.each(['peers = ["ssh://-oX"]', 'listen = "ssh://box"'])(
    'the address of ssh in %s is refused',
    (text) => {
      expect(() => load(text)).toThrow(expect.objectContaining({ code: 'bad_config' }));
    },
  );

  it("the setting of a node's name wins over its host name", () => {
    expect(nodeName({ ...DEFAULTS, name: 'desk' }, 'host')).toBe('desk');
  });

  it.each([
    { host: 'My Mac.local', name: 'My-Mac' },
    { host: '日本', name: 'node' },
  ])('a node on the host $host is named $name', ({ host, name }) => {
    expect(nodeName(DEFAULTS, host)).toBe(name);
  });

  it("a long host name is cut to the length of a node's name", () => {
    expect(nodeName(DEFAULTS, 'x'.repeat(200))).toHaveLength(63);
  });

  it.each([
    { cores: 0.5, slots: 1 },
    { cores: 1.5, slots: 2 },
    { cores: 8, slots: 8 },
  ])('a node with $cores cores has $slots slots by default', ({ cores, slots }) => {
    expect(slotCount(DEFAULTS, cores)).toBe(slots);
  });

  it('the setting of slots wins over the number of cores, even if it is 0', () => {
    expect(slotCount({ ...DEFAULTS, slots: 0 }, 8)).toBe(0);
  });

  it.each([
    {
      given: 'exec.timout',
      valid: ['mcp.timeout_s', 'exec.timeout_max_s', 'exec.mode'],
      nearest: 'mcp.timeout_s',
    },
    { given: 'route.arch', valid: ['prepare.run', 'route.os', 'ship.git'], nearest: 'route.os' },
    { given: 'anything', valid: [], nearest: null },
  ])('for the mistyped setting $given, $nearest is suggested', ({ given, valid, nearest }) => {
    expect(nearestOf(given, valid)).toBe(nearest);
  });
});

it.each([
  { toml: '', keepFree: 'never' },
  { toml: '[overloaded]\ncpu_percent = 60', keepFree: 'when_overloaded' },
  { toml: '[overloaded]\ncpu_percent = 60\nkeep_free = "never"', keepFree: 'never' },
])('with the settings $toml, a node is kept free $keepFree', ({ toml, keepFree }) => {
  expect(load(toml).config.overloaded.keep_free).toBe(keepFree);
});
