import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { expect, test } from 'vitest';
import { fitLimits, type Limits, limitsToCarry, UNLIMITED } from '../../../src/util/ulimits.ts';
import { MIB } from '../../../src/util/units.ts';
import { ownLimits } from '../../../src/platform/system/limits.ts';

const limit = (soft: number, hard = soft) => ({ soft, hard });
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
const IN_NODE = { ...LINUX, n: limit(524_288) };

test.each<[string, Limits, Limits | null, Limits | null, object]>([
  ['nothing was set', IN_NODE, LINUX, LINUX, {}],
  ['nothing was set on a Mac', MAC, null, null, {}],
  ['npm has raised the open files', IN_NODE, IN_NODE, LINUX, {}],
  ['ulimit -S -n', IN_NODE, { ...LINUX, n: limit(99, 524_288) }, LINUX, { n: { soft: 99 } }],
  [
    'ulimit -n in a shell that became the client',
    { ...LINUX, n: limit(4096) },
    LINUX,
    LINUX,
    { n: limit(4096) },
  ],
  ['ulimit -n on a Mac', { ...MAC, n: limit(4096) }, null, null, { n: limit(4096) }],
  ['ulimit -u', { ...IN_NODE, u: limit(500) }, LINUX, LINUX, { u: limit(500) }],
  [
    'the whole session has a large stack',
    { s: limit(64 * MIB) },
    null,
    { s: limit(64 * MIB) },
    { s: { soft: 64 * MIB } },
  ],
])('the right limits go along if %s', (_, own, parent, session, carried) => {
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
