import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  classListsWith,
  defaultClassLists,
} from '../../../../src/commands/rules/classes/class-lists.ts';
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

const scriptsAt = (directory: string, name: string) =>
  directory === 'sub' && name === 'gen' ? 'make' : null;

describe('the class of a command line', () => {
  it('the table of classes has at least 200 lines', () => {
    expect(COMMAND_TABLE.length).toBeGreaterThan(200);
    expect(new Set(COMMAND_TABLE.map((row) => row.line)).size).toBe(COMMAND_TABLE.length);
  });

  it.each(COMMAND_TABLE)('the class is $expected for $line', ({ line, expected }) => {
    const result = ofLine(line);
    expect(`${result.class} (${result.reason})`).toContain(`${expected} (`);
    expect(result.reason).not.toMatch(/\n/);
    expect(result.reason.length).toBeLessThanOrEqual(CLASS_REASON_CHARS_MAX);
  });
});

it.each<[string, string]>([
  ['vitest', 'bound'],
  ['npx vitest src/x.test.ts', 'bound'],
  ['npm test', 'bound'],
  ['vitest run', 'heavy'],
  ['vitest --run', 'heavy'],
  ['vitest --watch=false', 'heavy'],
  ['jest', 'heavy'],
])('%s is %s where somebody sits at its terminal, and heavy elsewhere', (line, expected) => {
  const scripts = withScripts({ test: 'vitest' });
  expect(ofLine(line, { ...scripts, isAttended: true }).class).toBe(expected);
  expect(ofLine(line, scripts).class).toBe('heavy');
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

  it('the tools a command needs are bounded', () => {
    const line = Array.from({ length: 500 }, (_, i) => `tool${i}`).join('; ');
    expect(ofLine(line).tools).toHaveLength(REQUIRED_TOOLS_MAX);
  });
});

describe('an argv', () => {
  it.each<[string[], string, string[]]>([
    [['make', '-j8'], 'heavy', ['make']],
    [['git', 'commit', '-m', 'a; b'], 'bound', ['git']],
    [['echo', '$(git push)'], 'light', []],
    [['ls', '&&', 'git', 'push'], 'light', ['ls']],
    [['bash', '-c', 'git push'], 'bound', ['bash', 'git']],
    [['env', 'A=1', 'cargo', 'test'], 'heavy', ['env', 'cargo']],
    [['$CC', 'x.c'], 'other', []],
    [['-oProxyCommand=x'], 'other', ['-oProxyCommand=x']],
    [['b; rm -rf /'], 'other', []],
    [['A=1'], 'other', []],
    [[''], 'light', []],
  ])('the argv %j is %s', (argv, expected, tools) => {
    const result = classify({ kind: 'argv', argv }, context);
    expect([result.class, result.tools.filter((tool) => !tool.startsWith('-'))]).toEqual([
      expected,
      tools.filter((tool) => !tool.startsWith('-')),
    ]);
  });
});

describe('package scripts', () => {
  it('package scripts are followed with their pre and post scripts', () => {
    expect(ofLine('npm run x', withScripts({ x: 'echo', prex: 'make' })).class).toBe('heavy');
    expect(ofLine('npm run x', withScripts({ x: 'echo', postx: 'git push' })).class).toBe('bound');
    expect(
      ofLine('npm test', withScripts({ test: 'npm run a', a: 'npm run b', b: 'vitest --watch' }))
        .class,
    ).toBe('bound');
  });

  it('package scripts end where they run themselves', () => {
    for (const name of ['loop', 'ping']) expect(ofLine(`npm run ${name}`).class).toBe('light');
  });

  it('package scripts are followed so far and no further, and what is not followed counts as bound', () => {
    const scripts: Record<string, string> = {};
    for (let i = 0; i < 40; i++) scripts[`s${i}`] = `npm run s${i + 1}; npm run s${i + 1}`;
    expect(ofLine('npm run s0', withScripts(scripts)).class).toBe('bound');
  });

  it('package scripts take their arguments', () => {
    expect(ofLine('npm test -- --watch').class).toBe('bound');
    expect(ofLine('npm run build -- "; git push"').class).toBe('heavy');
    expect(ofLine('yarn test --watch').class).toBe('bound');
  });

  it('package scripts of another directory are asked for there, else judged by name', () => {
    expect(ofLine('cd sub && npm run gen').class).toBe('other');
    expect(ofLine('cd sub && npm run gen', { ...context, scriptsAt }).class).toBe('heavy');
    expect(ofLine('f() { cd sub; }; f; npm run gen', { ...context, scriptsAt }).class).toBe(
      'heavy',
    );
    for (const away of ['cd "$X"', 'cd -', 'cd', 'popd']) {
      expect(ofLine(`${away} && npm run ship`, { ...context, scriptsAt }).class).toBe('other');
    }
    expect(ofLine('cd . && npm run ship', { ...context, scriptsAt }).class).toBe('bound');
    expect(ofLine('(cd sub && ls) && npm run ship', { ...context, scriptsAt }).class).toBe('bound');
  });

  it('the class of a package script comes with its reason', () => {
    expect(ofLine('npm test').reason).toBe('`npm test` runs `vitest run`, which is heavy');
    expect(ofLine('cargo test').reason).toBe('`cargo test` is heavy');
    expect(ofLine('npx playwright test').reason).toBe(
      '`playwright` needs a browser, which another node may lack',
    );
    expect(ofLine('frob x').reason).toBe('`frob` is in no list');
  });
});

describe('settings', () => {
  const withSettings = (settings: Parameters<typeof classListsWith>[0]): ClassContext => {
    const lists = classListsWith(settings);
    if (!lists.ok) throw new Error(lists.error);
    return { ...context, lists: lists.value };
  };

  it('the settings of classes add tools and win over what is built in, however short', () => {
    const ctx = withSettings({
      bound: ['mytool', 'make flash'],
      heavy: ['stage scene'],
      light: ['docker'],
    });
    expect(ofLine('mytool x', ctx).class).toBe('bound');
    expect(ofLine('make -j4 flash', ctx).class).toBe('bound');
    expect(ofLine('make -j4', ctx).class).toBe('heavy');
    expect(ofLine('stage scene 1', ctx).class).toBe('heavy');
    expect(ofLine('stage other', ctx).class).toBe('other');
    expect(ofLine('docker build .', ctx).class).toBe('light');
    expect(ofLine('npx playwright test', withSettings({ heavy: ['playwright test'] })).class).toBe(
      'heavy',
    );
    expect(
      ofLine('./gradlew :app:stageAll', withSettings({ bound: ['gradle stage*'] })).class,
    ).toBe('bound');
    expect(ofLine('env A=1 timeout 5 mytool', ctx).class).toBe('bound');
  });

  it('the settings of classes decide about a package script without looking into it', () => {
    expect(ofLine('npm run dev', withSettings({ heavy: ['npm run dev'] })).class).toBe('heavy');
    expect(ofLine('npm run dev', withSettings({ heavy: ['npm run dev'] })).reason).toBe(
      '`npm run dev` is heavy by settings',
    );
  });

  it('the settings of classes refuse what is no pattern', () => {
    for (const bad of ['', '  ', '-x', '$', 'a b c d e f g h i', 'x'.repeat(300)]) {
      expect(classListsWith({ bound: [bad] }).ok).toBe(false);
    }
    expect(classListsWith({ light: Array.from({ length: 1001 }, (_, i) => `t${i}`) }).ok).toBe(
      false,
    );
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
  const total = (line: string): void => {
    const result = ofLine(line);
    expect(['bound', 'heavy', 'other', 'light']).toContain(result.class);
    expect(result.reason).not.toMatch(/\p{C}/u);
    expect(result.tools.length).toBeLessThanOrEqual(REQUIRED_TOOLS_MAX);
  };

  it('any command has a class, as text', () => {
    fc.assert(fc.property(fc.string({ unit: anyCharacter, maxLength: 300 }), total));
  });

  it.runIf(thorough)('any command has a class, as words', () => {
    fc.assert(
      fc.property(fc.array(fc.constantFrom(...WORDS), { maxLength: 40 }), (words) =>
        total(words.join(' ')),
      ),
      { numRuns: fewer(600) },
    );
    fc.assert(
      fc.property(fc.array(fc.constantFrom(...WORDS), { minLength: 1, maxLength: 20 }), (words) => {
        classify({ kind: 'argv', argv: words }, context);
      }),
      { numRuns: fewer(600) },
    );
  });

  it('any command that is quoted is data', () => {
    fc.assert(
      fc.property(fc.string({ unit: anyCharacter, maxLength: 100 }), (text) => {
        expect(ofLine(`echo '${text.replaceAll("'", "'\\''")}'`).class).toBe('light');
      }),
    );
  });

  it('a command with a bound part is bound', () => {
    fc.assert(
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
      total(unit.repeat(Math.floor(LONG_LINE_CHARS / unit.length)));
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
