import { mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { CLI, processesAt, startProgram } from '../fixtures/nodes.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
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
 * Runs the lines in their order, in a shell that has a disk of 20 MiB at `$H`, and meshwork as `m`.
 * @returns by the name of each line, what it said and then its exit code, as in ` → 0`
 */
async function said<Name extends string>(
  lines: Readonly<Record<Name, string>>,
): Promise<Record<Name, string>> {
  const mount = 'mkdir -p "$H" && mount -t tmpfs -o mode=700,size=20m tmpfs "$H"';
  const steps = Object.values<string>(lines).map(
    (line) => `{ ${line}; } 2>&1; echo " → $?"; printf '\\0'`,
  );
  const script = [
    `m() { '${process.execPath}' '${CLI}' --home "$H" "$@"; }`,
    mount,
    ...steps,
    'umount -l "$H"',
  ].join('\n');
  const env = { H: home(), MESHWORK_LISTEN: '127.0.0.1:0', MESHWORK_MDNS: 'false' };
  const args = ['--mount', '--propagation', 'private', 'bash', '-c', script];
  const { stdout } = await startProgram('unshare', args, { env, cwd: root }).done;
  const outputs = stdout.toString().split('\0');
  const named = Object.keys(lines).map((name, at) => [name, outputs[at]]);
  return Object.fromEntries(named) as Record<Name, string>;
}

/**
 * A line for `said` that runs meshwork as the account 12345. That account gets the package and
 * Node.js at other paths, since they may lie in a folder that only root can enter.
 */
const asOtherAccount = (words: string): string => `
  mkdir package && mount --bind '${dirname(dirname(CLI))}' package &&
  touch node && mount --bind '${process.execPath}' node &&
  setpriv --reuid 12345 --regid 12345 --clear-groups env HOME="$H" \\
    ./node 'package/${basename(dirname(CLI))}/${basename(CLI)}' --home "$H" ${words}`;

const FILL = 'cat /dev/zero > "$H/fill" 2>/dev/null || true';
const refusedAsFull = (nodeHome: string) =>
  expect.stringMatching(
    new RegExp(`${nodeHome}[^ ]*: its disk is full: make room there.* → 125\n$`, 's'),
  ) as string;

it("a purge of a home that is a mount point removes only the node's files", async () => {
  const { purged, left } = await said({
    // `jobs` is the node's own. As a mount point, too, it can only be emptied.
    mountJobs: 'mkdir -m 700 "$H/jobs" && mount -t tmpfs -o mode=700,size=5m tmpfs "$H/jobs"',
    up: 'm up',
    writeNotes: 'echo mine > "$H/notes"',
    purged: 'm leave --purge',
    left: 'cd "$H"; echo $(find . -mindepth 1 | sort); cd /',
    unmountJobs: 'umount "$H/jobs"',
  });
  expect(purged).toMatch(/the folder stays: it is a mount point\n → 0/);
  expect(left).toBe('./jobs ./notes\n → 0\n');
});

it("a purge empties a folder of the node's own that is a mount point, and succeeds", async () => {
  const { purged, left } = await said({
    up: 'm up',
    mount: 'mkdir -p "$H/check-codes" && mount -t tmpfs tmpfs "$H/check-codes"',
    write: 'touch "$H/check-codes/1"',
    purged: 'm leave --purge',
    left: 'cd "$H"; echo $(find . -mindepth 1); cd /',
  });
  expect(purged).toMatch(/ → 0\n$/);
  expect(left).toBe('./check-codes\n → 0\n');
});

it('`uninstall` names the cause if a folder of the node is on a read-only disk', async () => {
  const { uninstalled } = await said({
    up: 'm up',
    mount: 'mkdir -p "$H/check-codes" && mount -t tmpfs tmpfs "$H/check-codes"',
    protect: 'touch "$H/check-codes/1" && mount -o remount,ro "$H/check-codes"',
    uninstalled: 'm uninstall --yes',
  });
  expect(uninstalled).toMatch(/check-codes: it can only be read: .*\(EROFS\)/);
});

const filledWhileUp = sharedRun(async () => {
  const outputs = await said({
    up: 'm up',
    fill: FILL,
    run: 'm run --background -- true',
    restart: 'm restart',
    leave: 'm leave',
    status: 'm status',
    purged: 'm leave --purge',
    left: 'ls -A "$H"',
  });
  return { ...outputs, nodeHome: home() };
});

it('a node whose disk is full refuses a job in the background, `restart` and `leave` for that reason', async () => {
  const { run, restart, leave, nodeHome } = await filledWhileUp();
  const refused = refusedAsFull(nodeHome);
  expect({ run, restart, leave }).toEqual({ run: refused, restart: refused, leave: refused });
});

it('a node whose disk is full goes on after a refused restart', async () => {
  const { restart, status } = await filledWhileUp();
  expect(restart).toMatch(/was not restarted and goes on/);
  expect(status).toMatch(/ → 0\n$/);
});

it('a purge of a running node whose disk is full leaves none of its files', async () => {
  const { purged, left } = await filledWhileUp();
  expect(purged).toMatch(/ → 0\n$/);
  expect(left).toBe('fill\n → 0\n');
});

const filledWhileDown = sharedRun(async () => {
  const outputs = await said({
    firstUp: 'm up',
    down: 'm down',
    fill: FILL,
    up: 'm up',
    foreground: 'm up --foreground',
    unforced: 'm leave --purge',
    forced: 'm leave --purge --force',
    left: 'ls -A "$H"',
  });
  return { ...outputs, nodeHome: home() };
});

it('a node whose disk is full starts no daemon', async () => {
  const { up, foreground, nodeHome } = await filledWhileDown();
  const refused = refusedAsFull(nodeHome);
  expect({ up, foreground }).toEqual({ up: refused, foreground: refused });
});

it('a stopped node whose disk is full is purged only with --force', async () => {
  const { unforced, forced, left, nodeHome } = await filledWhileDown();
  expect(unforced).toEqual(refusedAsFull(nodeHome));
  expect(unforced).toMatch(/meshwork leave --purge --force/);
  expect(forced).toMatch(/no other node could be told.* → 0\n$/s);
  expect(left).toBe('fill\n → 0\n');
});

it("a file of root's in the home is refused by its name, with a remedy", async () => {
  const { upAsOther } = await said({
    up: 'm up',
    down: 'm down',
    giveAway: 'chown -R 12345 "$H"; chown root "$H/jobs"; chmod 711 "$H/.."',
    upAsOther: asOtherAccount('up'),
    purge: 'm leave --purge',
  });
  expect(upAsOther).toMatch(
    new RegExp(`${home()}/jobs: this account may not use it.*chown.* → 125`, 's'),
  );
});

it('a full disk costs entries of the audit log, which `status`, `doctor` and `audit` tell', async () => {
  const { statusWhileFull, statusAfterwards, doctor, audit } = await said({
    up: 'm up',
    fill: FILL,
    run: 'm run --local -- true',
    statusWhileFull: 'm status',
    makeRoom: 'rm "$H/fill"',
    statusAfterwards: 'm status',
    doctor: 'm doctor',
    audit: 'm audit',
    down: 'm down',
  });
  expect(statusWhileFull).toMatch(
    /the audit log cannot be written, and lacks \d+ entr.*its disk is full: make room there/s,
  );
  expect(statusAfterwards).toMatch(/the audit log lacks \d+ entr.*can be again/s);
  expect(doctor).toMatch(/^! audit log +lacks \d+ entr.*→ meshwork restart --home /ms);
  expect(audit).toMatch(/tells of a gap: \d+ entr.* is whole but for that: .* → 0\n$/s);
});

it.each(['500', '0'])(
  '`doctor` advises chmod to the owner of a home with mode %s, among its other checks',
  async (mode) => {
    const { doctorAsOwner: found } = await said({
      up: 'm up',
      down: 'm down',
      giveAway: `chown -R 12345 "$H"; chmod 711 "$H/.."; chmod ${mode} "$H"`,
      doctorAsOwner: asOtherAccount('doctor'),
    });
    expect(found).toMatch(new RegExp(`^! home .*\n +→ chmod u\\+rwX '${home()}'$`, 'm'));
    expect(found).toMatch(/^ {2}disk .* → 1\n$/ms);
    expect(found).not.toContain('chown');
  },
);
