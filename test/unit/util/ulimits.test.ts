import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { expect, test } from 'vitest';
import { fitLimits, type Limits, limitsToCarry, UNLIMITED } from '../../../src/util/ulimits.ts';
import { MIB } from '../../../src/util/units.ts';
import { ownLimits } from '../../../src/platform/system/limits.ts';

const limit = (soft: number, hard = soft) => ({ soft, hard });
// The keys are the options of `ulimit`: stack, file size, user processes and open files.
const LINUX = {
  s: limit(8 * MIB, UNLIMITED),
  f: limit(UNLIMITED),
  u: limit(63_000),
  n: limit(1024, 524_288),
};
const MAC = {
  s: limit(8176 * 1024, 65_520 * 1024),
  u: limit(2666, 4000),
  n: limit(1_048_575, UNLIMITED),
};
/** Node.js raises its soft limit of open files to the hard one. */
const IN_NODE = { ...LINUX, n: limit(524_288) };

interface Row {
  readonly own: Limits;
  readonly parent: Limits | null;
  readonly session: Limits | null;
  readonly carried: object;
}

test.each<[string, Row]>([
  ['nothing was set', { own: IN_NODE, parent: LINUX, session: LINUX, carried: {} }],
  ['nothing was set on a Mac', { own: MAC, parent: null, session: null, carried: {} }],
  ['npm has raised the open files', { own: IN_NODE, parent: IN_NODE, session: LINUX, carried: {} }],
  [
    'ulimit -S -n',
    {
      own: IN_NODE,
      parent: { ...LINUX, n: limit(99, 524_288) },
      session: LINUX,
      carried: { n: { soft: 99 } },
    },
  ],
  [
    'ulimit -n in a shell that became the client',
    {
      own: { ...LINUX, n: limit(4096) },
      parent: LINUX,
      session: LINUX,
      carried: { n: limit(4096) },
    },
  ],
  [
    'ulimit -n on a Mac',
    { own: { ...MAC, n: limit(4096) }, parent: null, session: null, carried: { n: limit(4096) } },
  ],
  [
    'ulimit -u',
    {
      own: { ...IN_NODE, u: limit(500) },
      parent: LINUX,
      session: LINUX,
      carried: { u: limit(500) },
    },
  ],
  [
    'the whole session has a large stack',
    {
      own: { s: limit(64 * MIB) },
      parent: null,
      session: { s: limit(64 * MIB) },
      carried: { s: { soft: 64 * MIB } },
    },
  ],
])('only the limits that the user has set go along: %s', (_, { own, parent, session, carried }) => {
  expect(limitsToCarry(own, parent, session)).toEqual(carried);
});

test('a limit that the node has already takes no shell', () => {
  expect(fitLimits({ s: { soft: 8 * MIB } }, LINUX)).toEqual({ lines: [], unmet: [] });
});

test("a limit above the node's hard one is lowered to that, and is named", () => {
  const { lines, unmet } = fitLimits({ s: limit(UNLIMITED) }, MAC);
  expect(lines).toEqual([expect.stringMatching(/^ulimit -S -s 65520 /)]);
  expect(unmet).toEqual([expect.stringMatching(/`ulimit -s unlimited`.*65520/)]);
});

// Outside of its POSIX mode, every bash counts file sizes as bash 3.2, the sh of macOS, always
// does.
const SHELLS = [
  ['sh'],
  ['bash', '--posix'],
  ['bash', '+o', 'posix'],
  ...(existsSync('/usr/bin/busybox') ? [['busybox', 'sh']] : []),
];
test.runIf(process.platform === 'linux').each(SHELLS)(
  '%s sets the limits that were asked for',
  (shell, ...flags) => {
    const { lines } = fitLimits(
      { f: limit(MIB, 2 * MIB), u: limit(3000), n: { soft: 9 } },
      ownLimits(),
    );
    const told = execFileSync(shell, [
      ...flags,
      '-c',
      `${lines.join('\n')}\nexec cat /proc/self/limits`,
    ]).toString();
    expect(told).toMatch(/file size +1048576 +2097152.*processes +3000 +3000.*open files +9 /s);
  },
);
