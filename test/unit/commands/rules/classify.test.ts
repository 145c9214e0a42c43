import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  builtInPatterns,
  classListsWith,
  defaultClassLists,
} from '../../../../src/commands/rules/classes/class-lists.ts';
import { defaultClassPatterns } from '../../../../src/commands/rules/classes/default-class-patterns.ts';
import {
  classify,
  CLASS_REASON_CHARS_MAX,
  type ClassContext,
} from '../../../../src/commands/rules/classify.ts';
import { REQUIRED_TOOLS_MAX } from '../../../../src/commands/rules/tools/needed-tools.ts';
import { anyCharacter } from '../../../fixtures/any-text.ts';
import { fewer } from '../../../fixtures/short-run.ts';
import { COMMAND_TABLE, TABLE_SCRIPTS } from './command-table.ts';
import { sized, someOf, thorough } from '../../../fixtures/soak.ts';

const context: ClassContext = {
  scripts: (name) => TABLE_SCRIPTS[name] ?? null,
  lists: defaultClassLists,
};
const ofLine = (line: string, ctx: ClassContext = context) => classify({ kind: 'line', line }, ctx);

const withScripts = (scripts: Record<string, string>): ClassContext => ({
  scripts: (name) => scripts[name] ?? null,
  lists: defaultClassLists,
});

/** The folder `sub` has the heavy script `gen`. In TABLE_SCRIPTS, `ship` is bound. */
const scriptsAt = (directory: string, name: string) =>
  directory === 'sub' && name === 'gen' ? 'make' : null;

describe('the class of a command line', () => {
  it('the table of classes has at least 200 lines', () => {
    expect(COMMAND_TABLE.length).toBeGreaterThan(200);
  });

  it('the table of classes has no line twice', () => {
    expect(new Set(COMMAND_TABLE.map((row) => row.line)).size).toBe(COMMAND_TABLE.length);
  });

  it.each(COMMAND_TABLE)('the class is $expected for $line', ({ line, expected }) => {
    const result = ofLine(line);
    expect(`${result.class} (${result.reason})`).toContain(`${expected} (`);
    expect(result.reason).not.toMatch(/\n/);
    expect(result.reason.length).toBeLessThanOrEqual(CLASS_REASON_CHARS_MAX);
  });
});

describe('test runners that may watch', () => {
  const scripts = withScripts({ test: 'vitest' });
  const LINES = [
    { line: 'vitest', atTerminal: 'bound' },
    { line: 'npx vitest src/x.test.ts', atTerminal: 'bound' },
    { line: 'npm test', atTerminal: 'bound' },
    { line: 'vitest run', atTerminal: 'heavy' },
    { line: 'vitest --run', atTerminal: 'heavy' },
    { line: 'vitest --watch=false', atTerminal: 'heavy' },
    { line: 'jest', atTerminal: 'heavy' },
  ];

  it.each(LINES)(
    '$line is $atTerminal where somebody sits at its terminal',
    ({ line, atTerminal }) => {
      expect(ofLine(line, { ...scripts, isAttended: true }).class).toBe(atTerminal);
    },
  );

  it.each(LINES)('$line is heavy where nobody sits at its terminal', ({ line }) => {
    expect(ofLine(line, scripts).class).toBe('heavy');
  });
});

describe('the tools a command needs', () => {
  it.each<[string, string[]]>([
    ['cd x && FOO=1 make -j8 | tee log', ['make', 'tee']],
    ['cargo test', ['cargo']],
    ['time ninja', ['ninja']],
    ['echo hi; printf x; [ -f y ] && true', []],
    ['./build.sh', []],
    ['/usr/bin/make', []],
    ['./gradlew build', ['java']],
    ['npm test', ['npm', 'node']],
    ['npm run native', ['npm', 'node', 'make']],
    ['npx tsc', ['npx', 'node']],
    ['npx -p typescript tsc -b', ['npx', 'node']],
    ['pnpm exec vitest', ['pnpm', 'node']],
    ['timeout 5 env A=1 nice -n 3 gcc x.c', ['timeout', 'env', 'nice', 'gcc']],
    ['sudo -u me make install', ['sudo', 'make']],
    ['nohup python3 x.py &', ['nohup', 'python3']],
    ['find . -name x -exec grep y {} +', ['find', 'grep']],
    ['ls | xargs -n1 gcc -c', ['ls', 'xargs', 'gcc']],
    ['bash -c "make && ctest"', ['bash', 'make', 'ctest']],
    ['command -v cargo', []],
    ['command cargo test', ['cargo']],
    ['exec ninja', ['ninja']],
    ['make; make; make -C x', ['make']],
    ['f() { make; }; f; f', ['make']],
    ['f() { make; }; time f; export -f f; env bash -c f', ['make', 'env', 'bash']],
    ['make() { command make -j8 "$@"; }; make', ['make']],
    ['CC=gcc; $CC x.c', ['gcc']],
    ['$CC x.c', []],
    ['echo $(rustc --version) `go version`', ['rustc', 'go']],
    ['poetry run pytest', ['poetry']],
    ['poetry run make', ['poetry', 'make']],
    ['bundle exec swift test', ['bundle', 'swift']],
    ['nix develop .#ci -c make test', ['nix']],
    ['devbox run -- gcc x.c', ['devbox']],
    ['./mvnw test', ['java']],
    ['. .venv/bin/activate && pytest', []],
    ['PATH=$PWD/bin:$PATH tool x; make', ['make']],
    ['export PATH=/x:$PATH; tool', []],
    ['(export PATH=/x:$PATH; tool); make', ['make']],
    ['env PATH=/x tool', ['env']],
    ['docker build .', ['docker']],
    ['python -m pytest', ['python']],
    ['mvn test', ['mvn', 'java']],
    ['if cmake --version; then ninja; fi', ['cmake', 'ninja']],
    ['bash x.sh', ['bash']],
    ['"we ird" x', []],
    ['ls "unterminated', ['ls']],
  ])('`%s` needs the tools %j', (line, tools) => {
    expect(ofLine(line).tools).toEqual(tools);
  });

  it('the list of the tools that a command needs has a greatest length', () => {
    const line = Array.from({ length: 500 }, (_, i) => `tool${i}`).join('; ');
    expect(ofLine(line).tools).toHaveLength(REQUIRED_TOOLS_MAX);
  });
});

describe('an argv', () => {
  const withoutOptions = (tools: readonly string[]) =>
    tools.filter((tool) => !tool.startsWith('-'));
  const ARGVS = [
    { argv: ['make', '-j8'], expected: 'heavy', tools: ['make'] },
    { argv: ['git', 'commit', '-m', 'a; b'], expected: 'bound', tools: ['git'] },
    { argv: ['echo', '$(git push)'], expected: 'light', tools: [] },
    { argv: ['ls', '&&', 'git', 'push'], expected: 'light', tools: ['ls'] },
    { argv: ['bash', '-c', 'git push'], expected: 'bound', tools: ['bash', 'git'] },
    { argv: ['env', 'A=1', 'cargo', 'test'], expected: 'heavy', tools: ['env', 'cargo'] },
    { argv: ['$CC', 'x.c'], expected: 'other', tools: [] },
    { argv: ['-oProxyCommand=x'], expected: 'other', tools: [] },
    { argv: ['b; rm -rf /'], expected: 'other', tools: [] },
    { argv: ['A=1'], expected: 'other', tools: [] },
    { argv: [''], expected: 'light', tools: [] },
  ];

  it.each(ARGVS)('the argv $argv is $expected', ({ argv, expected }) => {
    expect(classify({ kind: 'argv', argv }, context).class).toBe(expected);
  });

  it.each(ARGVS)('the argv $argv needs the tools $tools', ({ argv, tools }) => {
    expect(withoutOptions(classify({ kind: 'argv', argv }, context).tools)).toEqual(tools);
  });
});

describe('package scripts', () => {
  it('a package script is followed with its pre script', () => {
    expect(ofLine('npm run x', withScripts({ x: 'echo', prex: 'make' })).class).toBe('heavy');
  });

  it('a package script is followed with its post script', () => {
    expect(ofLine('npm run x', withScripts({ x: 'echo', postx: 'git push' })).class).toBe('bound');
  });

  it('a package script is followed into the scripts that it runs', () => {
    const scripts = withScripts({ test: 'npm run a', a: 'npm run b', b: 'vitest --watch' });
    expect(ofLine('npm test', scripts).class).toBe('bound');
  });

  it.each(['loop', 'ping'])('the package script %s is followed until it runs itself', (name) => {
    expect(ofLine(`npm run ${name}`).class).toBe('light');
  });

  it('a line with more than the 64 calls of package scripts that are followed is bound', () => {
    // Each script runs the next one twice.
    const scripts: Record<string, string> = {};
    for (let i = 0; i < 40; i++) scripts[`s${i}`] = `npm run s${i + 1}; npm run s${i + 1}`;
    expect(ofLine('npm run s0', withScripts(scripts)).class).toBe('bound');
  });

  it.each([
    { line: 'npm test -- --watch', expected: 'bound' },
    { line: 'npm run build -- "; git push"', expected: 'heavy' },
    { line: 'yarn test --watch', expected: 'bound' },
  ])('a package script takes its arguments, so $line is $expected', ({ line, expected }) => {
    expect(ofLine(line).class).toBe(expected);
  });

  it('a package script of another directory is judged by its name if nobody can read it there', () => {
    expect(ofLine('cd sub && npm run gen').class).toBe('other');
  });

  it.each(['cd sub && npm run gen', 'f() { cd sub; }; f; npm run gen'])(
    'the package script of `%s` is read in the directory to which the line has changed',
    (line) => expect(ofLine(line, { ...context, scriptsAt }).class).toBe('heavy'),
  );

  it.each(['cd "$X"', 'cd -', 'cd', 'popd'])(
    'after `%s`, no package script is read in the directory in which the line began',
    (away) =>
      expect(ofLine(`${away} && npm run ship`, { ...context, scriptsAt }).class).toBe('other'),
  );

  it.each(['cd .', '(cd sub && ls)'])(
    'after `%s`, a package script is still read in the directory in which the line began',
    (stay) =>
      expect(ofLine(`${stay} && npm run ship`, { ...context, scriptsAt }).class).toBe('bound'),
  );
});

it.each([
  { line: 'npm test', reason: '`npm test` runs `vitest run`, which can do long work' },
  { line: 'cargo test', reason: '`cargo test` can do long work' },
  {
    line: 'npx playwright test',
    reason: '`playwright` needs a browser, which another node may not have',
  },
  { line: 'frob x', reason: '`frob` is not known to do long work' },
])('the class of $line comes with its reason', ({ line, reason }) => {
  expect(ofLine(line).reason).toBe(reason);
});

describe('settings', () => {
  const withSettings = (settings: Parameters<typeof classListsWith>[0]): ClassContext => {
    const lists = classListsWith(settings);
    if (!lists.ok) throw new Error(lists.error);
    return { ...context, lists: lists.value };
  };

  const SETTINGS = { bound: ['mytool', 'make flash'], heavy: ['stage scene'], light: ['docker'] };

  it.each([
    { line: 'mytool x', expected: 'bound' },
    { line: 'make -j4 flash', expected: 'bound' },
    { line: 'make -j4', expected: 'heavy' },
    { line: 'stage scene 1', expected: 'heavy' },
    { line: 'stage other', expected: 'other' },
    { line: 'docker build .', expected: 'light' },
    { line: 'env A=1 timeout 5 mytool', expected: 'bound' },
  ])(
    'with settings of classes beside the built-in lists, $line is $expected',
    ({ line, expected }) => {
      expect(ofLine(line, withSettings(SETTINGS)).class).toBe(expected);
    },
  );

  it("a setting of classes wins over what a command's arguments say", () => {
    const settings = withSettings({ heavy: ['playwright test'] });
    expect(ofLine('npx playwright test', settings).class).toBe('heavy');
  });

  it('a setting of classes fits a task of Gradle in any project', () => {
    const settings = withSettings({ bound: ['gradle stage*'] });
    expect(ofLine('./gradlew :app:stageAll', settings).class).toBe('bound');
  });

  it('the settings of classes decide about a package script without looking into it', () => {
    expect(ofLine('npm run dev', withSettings({ heavy: ['npm run dev'] }))).toMatchObject({
      class: 'heavy',
      reason: '`npm run dev` is listed under [classes] heavy in config.toml',
    });
  });

  it.each(['', '  ', '-x', '$', 'a b c d e f g h i', 'x'.repeat(300)])(
    'the settings of classes refuse %j, which is no pattern',
    (bad) => expect(classListsWith({ bound: [bad] }).ok).toBe(false),
  );

  it('the settings of classes refuse more than 1000 patterns', () => {
    const light = Array.from({ length: 1001 }, (_, at) => `t${at}`);
    expect(classListsWith({ light }).ok).toBe(false);
  });
});

const WORDS = [
  'git',
  'push',
  'npm',
  'run',
  'test',
  'npx',
  'yarn',
  'pnpm',
  'bun',
  'bash',
  '-c',
  '-lc',
  'eval',
  'env',
  'timeout',
  '5',
  'xargs',
  'find',
  '-exec',
  ';',
  '+',
  'sudo',
  '-u',
  'python',
  '-m',
  'node',
  '--run',
  'make',
  'all',
  'constructor',

  '__proto__',
  'toString',
  'parallel',
  ':::',
  'watch',
  'trap',
  'run-s',
  'hyperfine',
  '--',
  '-',
  'A=1',
  '$A',
  '$(',
  ')',

  '"',
  "'",
  '`',
  '|',
  '&&',
  '\n',
  '<<EOF',
  'EOF',
  '{',
  '}',
  '(',
  'cd',
  'source',
  'loop',
  'x',
  'uv',
  'poetry',
  'cargo',
];

describe('any command at all', () => {
  const expectClass = (line: string): void => {
    const result = ofLine(line);
    expect(['bound', 'heavy', 'other', 'light']).toContain(result.class);
    expect(result.reason).not.toMatch(/\p{C}/u);
    expect(result.tools.length).toBeLessThanOrEqual(REQUIRED_TOOLS_MAX);
  };

  it('any text has a class', async () => {
    await fc.assert(fc.property(fc.string({ unit: anyCharacter, maxLength: 300 }), expectClass));
  });

  it.runIf(thorough)(
    'any sequence of words that mean something to the rules has a class',
    async () => {
      await fc.assert(
        fc.property(fc.array(fc.constantFrom(...WORDS), { maxLength: 40 }), (words) =>
          expectClass(words.join(' ')),
        ),
        { numRuns: fewer(600) },
      );
    },
  );

  it.runIf(thorough)('any argv is classified without an exception', async () => {
    await fc.assert(
      fc.property(fc.array(fc.constantFrom(...WORDS), { minLength: 1, maxLength: 20 }), (words) => {
        classify({ kind: 'argv', argv: words }, context);
      }),
      { numRuns: fewer(600) },
    );
  });

  it('an echo of any quoted text is light', async () => {
    await fc.assert(
      fc.property(fc.string({ unit: anyCharacter, maxLength: 100 }), (text) => {
        expect(ofLine(`echo '${text.replaceAll("'", "'\\''")}'`).class).toBe('light');
      }),
    );
  });

  it('a bound, heavy or light line of the table is bound once `git push` follows it', async () => {
    await fc.assert(
      fc.property(
        fc.constantFrom(...COMMAND_TABLE.filter((row) => !/[\n#]/.test(row.line))),
        ({ line, expected }) => {
          const seen = ofLine(`( ${line}\n) && git push`);
          expect(seen.class === 'bound' || expected === 'other').toBe(true);
        },
      ),
    );
  });

  const REPEATED = [
    'a;',
    'git a;',
    'env ',
    'npm run all;',
    'a=1;$a;',
    '$(a)',
    'x|bash;',
    'make a ',
    "bash -c '",
    'eval ',
    'find -exec a \\; ',
    'f(){ a;};',
    'cd x;',
    'cat <<E\n$(a)\nE\n',
    'run-s lint ',
    'sudo -u x ',
  ];
  const LONG_LINE_MS_MAX = 300_000;
  const LONG_LINE_CHARS = sized(100_000, 20_000);

  it.runIf(thorough).each(someOf(REPEATED, 4))(
    'a long line that repeats %j gets a class',
    (unit) => {
      expectClass(unit.repeat(Math.floor(LONG_LINE_CHARS / unit.length)));
    },
    LONG_LINE_MS_MAX,
  );
});

describe('commands for devices', () => {
  const rows = (text: string): string[] => text.split(/[,\n]/).map((line) => line.trim());
  it.each(
    rows(`pio run -t upload, platformio run -e uno --target=upload, pio run -t clean -t uploadfs, pio run -tupload
      python3 -m platformio run --target upload, pio device monitor, dfu-util -D a.bin, avrdude -p m328p -U flash:w:a.hex
      adb install a.apk, fastboot flash boot a.img, idf.py flash, idf.py -p /dev/ttyUSB0 build flash monitor
      idf.py app-flash, python $IDF/tools/idf.py flash, python -m esptool write_flash 0 a.bin, esptool.py chip_id
      openocd -f a.cfg, west flash, west build -t flash, probe-rs run a.elf, cargo flash, arduino-cli upload
      arduino-cli compile -u sketch, make flash, make -j4 all flash-app, cmake --build b --target all flash`),
  )('`%s` works on a device, and is bound', (line) => expect(ofLine(line).class).toBe('bound'));

  it.each(
    rows(`pio run, pio run -e upload, platformio run -t clean, idf.py build, idf.py -B flash build, west build -b x app
      arduino-cli compile sketch, cmake --build b --target flashlight`),
  )('`%s` only builds for a device, and is heavy', (line) =>
    expect(ofLine(line).class).toBe('heavy'),
  );
});

it('every built-in pattern is valid, and is found by the name of its tool', () => {
  const patterns = Object.values(defaultClassPatterns).flat();
  const isFound = (source: string): boolean =>
    builtInPatterns
      .get(source.split(' ')[0] ?? '')
      ?.some(({ pattern }) => pattern.source === source) === true;
  expect(patterns.filter((source) => !isFound(source))).toEqual([]);
});
