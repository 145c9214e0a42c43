import { mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { CLI, processesAt, startProgram } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';

/** MESHWORK_HOME on a disk of its own that is full, mounted there, or somebody else's. */
let root: string;
const home = (): string => join(root, 'home');

beforeEach(() => {
  root = realpathSync(mkdtempSync(join(tmpdir(), 'mwt-')));
});
afterEach(async () => {
  await until('nothing runs there', () => processesAt(root).length === 0);
  rmSync(root, { recursive: true, force: true });
});

/**
 * @returns what each line of the script said, with its exit code, in a shell that has a disk of 20
 *   MiB at `$H`
 */
async function said(...lines: readonly string[]): Promise<string[]> {
  const mount = 'mkdir -p "$H" && mount -t tmpfs -o mode=700,size=20m tmpfs "$H"';
  const steps = lines.map((line) => `{ ${line}; } 2>&1; echo " → $?"; printf '\\0'`);
  const script = [
    `m() { '${process.execPath}' '${CLI}' --home "$H" "$@"; }`,
    mount,
    ...steps,
    'umount -l "$H"',
  ].join('\n');
  const env = { H: home(), MESHWORK_LISTEN: '127.0.0.1:0', MESHWORK_MDNS: 'false' };
  const args = ['--mount', '--propagation', 'private', 'bash', '-c', script];
  const { stdout } = await startProgram('unshare', args, { env, cwd: root }).done;
  return stdout.toString().split('\0').slice(0, -1);
}

const FILL = 'cat /dev/zero > "$H/fill" 2>/dev/null || true';
const isFull = (code: number) =>
  expect.stringMatching(
    new RegExp(`${home()}[^ ]*: its disk is full: make room there.* → ${code}\n$`, 's'),
  ) as string;

it("a purge empties a home that is a mount point, and leaves the files that are not the node's", async () => {
  // `jobs` is the node's own. As a mount point, too, it can only be emptied.
  const mountJobs = 'mkdir -m 700 "$H/jobs" && mount -t tmpfs -o mode=700,size=5m tmpfs "$H/jobs"';
  const steps = [
    mountJobs,
    'm up',
    'echo mine > "$H/notes"',
    'm leave --purge',
    'cd "$H"; echo $(find . -mindepth 1 | sort); cd /',
  ];
  const [, , , purged, left] = await said(...steps, 'umount "$H/jobs"');
  expect(purged).toMatch(/the folder stays: it is a mount point\n → 0/);
  expect(left).toBe('./jobs ./notes\n → 0\n');
});

it('a node whose disk is full goes on, says so, and leaves no key behind', async () => {
  const steps = [
    'm up',
    FILL,
    'm run --background -- true',
    'm restart',
    'm leave',
    'm status',
    'm leave --purge',
  ];
  const [, , run, restart, leave, status, purged, left] = await said(...steps, 'ls -A "$H"');
  expect({ run, restart, leave }).toEqual({
    run: isFull(125),
    restart: isFull(125),
    leave: isFull(125),
  });
  expect(restart).toMatch(/was not restarted and goes on/);
  expect(status).toMatch(/ → 0\n$/);
  expect({ purged, left }).toEqual({
    purged: expect.stringMatching(/ → 0\n$/),
    left: 'fill\n → 0\n',
  });
});

it('a node whose disk is full starts no daemon, and can be removed without one', async () => {
  const steps = [
    'm up',
    'm down',
    FILL,
    'm up',
    'm up --foreground',
    'm leave --purge',
    'm leave --purge --force',
  ];
  const [, , , up, foreground, refused, purged, left] = await said(...steps, 'ls -A "$H"');
  expect({ up, foreground, refused }).toEqual({
    up: isFull(125),
    foreground: isFull(125),
    refused: isFull(125),
  });
  expect(refused).toMatch(/meshwork leave --purge --force/);
  expect({ purged, left }).toEqual({
    purged: expect.stringMatching(/no other node could be told.* → 0\n$/s),
    left: 'fill\n → 0\n',
  });
});

it("a file of root's in the home is refused by its name, with a remedy", async () => {
  const other = 'setpriv --reuid 12345 --regid 12345 --clear-groups';
  const upAsOther = `${other} env HOME="$H" '${process.execPath}' '${CLI}' --home "$H" up`;
  const steps = [
    'm up',
    'm down',
    'chown -R 12345 "$H"; chown root "$H/jobs"; chmod 711 "$H/.."',
    upAsOther,
    'm leave --purge',
  ];
  const refused = (await said(...steps))[3];
  expect(refused).toMatch(
    new RegExp(`${home()}/jobs: this account may not use it.*chown.* → 125`, 's'),
  );
});

it('a full disk costs entries of the audit log, which `status`, `doctor` and `audit verify` tell', async () => {
  const steps = [
    'm up',
    FILL,
    'm run --local -- true',
    'm status',
    'rm "$H/fill"',
    'm status',
    'm doctor',
    'm audit',
  ];
  const [, , , full, , later, doctor, audit] = await said(...steps, 'm down');
  expect(full).toMatch(
    /the audit log cannot be written, and lacks \d+ entr.*its disk is full: make room there/s,
  );
  expect(later).toMatch(/the audit log lacks \d+ entr.*can be again/s);
  expect(doctor).toMatch(/^! audit log +lacks \d+ entr.*→ meshwork restart --home /ms);
  expect(audit).toMatch(/tells of a gap: \d+ entr.* is whole but for that: .* → 0\n$/s);
});

it.each(['500', '0'])(
  "a home with mode %s is found by `doctor`, which goes on; chmod is the account's remedy",
  async (mode) => {
    const other = 'setpriv --reuid 12345 --regid 12345 --clear-groups';
    const doctorAsOther = `${other} env HOME="$H" '${process.execPath}' '${CLI}' --home "$H" doctor`;
    const steps = [
      'm up',
      'm down',
      `chown -R 12345 "$H"; chmod 711 "$H/.."; chmod ${mode} "$H"`,
      doctorAsOther,
    ];
    const found = (await said(...steps))[3];
    expect(found).toMatch(new RegExp(`^! home .*\n +→ chmod u\\+rwX '${home()}'$`, 'm'));
    expect(found).toMatch(/^ {2}disk .* → 1\n$/ms);
    expect(found).not.toContain('chown');
  },
);
