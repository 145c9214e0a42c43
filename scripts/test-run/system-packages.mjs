// The Debian packages that the long run needs, and their installation without starting a service.
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';

/** Every long run installs these: they are small, and many tests use them. */
const BASICS = {
  system: ['git', 'bash', 'procps', 'util-linux', 'tzdata', 'acl', 'systemd', 'shellcheck'],
  networks: ['iproute2', 'nftables'],
  terminals: ['zsh', 'fish', 'tcsh', 'busybox', 'tmux', 'vim-tiny', 'direnv'],
  builds: ['gcc', 'g++', 'libc6-dev', 'make', 'cmake', 'ninja-build'],
  python: [
    'python3-venv',
    'python3-setuptools',
    'python3-pytest',
    'python3-pytest-cov',
    'python3-coverage',
  ],
  others: ['sqlite3', 'parallel', 'libarchive-tools', 'rsync', 'patch', 'ripgrep'],
};

/** The further packages, by the names under which test/tools.json lists the tests that need them. */
export const PACKAGES = {
  // install.mjs installs the first package ahead of the others.
  debian13: ['debootstrap'],
  arm64: ['gcc-aarch64-linux-gnu', 'libc6-dev-arm64-cross', 'qemu-user'],
  avahi: ['avahi-daemon', 'avahi-utils', 'dbus'],
  browsers: ['chromium', 'firefox-esr'],
  compilers: ['clang', 'clang-19', 'clang-tools-19', 'distcc', 'ccache', 'meson'],
  composer: ['composer'],
  disks: ['exfat-fuse', 'exfatprogs', 'bindfs'],
  junit: ['junit4'],
  maven: ['maven'],
  postgresql: ['postgresql'],
  slurm: ['munge', 'slurm-client', 'slurmd', 'slurmctld'],
  sshd: ['openssh-server'],
};

/** A package asks this program whether it may start its service: see invoke-rc.d(8). */
const START_POLICY = '/usr/sbin/policy-rc.d';
const START_FORBIDDEN = 101;
/** With this file, a package does not have its service started at boot: see systemd.preset(5). */
const BOOT_POLICY = '/run/systemd/system-preset/00-meshwork-tests.preset';

const APT_ENVIRONMENT = { ...process.env, DEBIAN_FRONTEND: 'noninteractive', LC_ALL: 'C' };
const outputOf = (program, ...words) =>
  spawnSync(program, words, { encoding: 'utf8', env: APT_ENVIRONMENT }).stdout;

export const canUseApt = () =>
  process.geteuid() === 0 && spawnSync('apt-get', ['--version']).status === 0;

/** The tests of Debian 13 need an older system beside it, and that system's mirror. */
export const canBootstrapDebian13 = () =>
  canUseApt() &&
  /^VERSION_CODENAME=bookworm$/m.test(readFileSync('/etc/os-release', 'utf8')) &&
  spawnSync('unshare', ['--mount', 'true']).status === 0;

/**
 * The packages that this run is to install. Only root on a system with apt installs any.
 * @param {string[]} needs names of test/tools.json
 */
export function missingPackages(needs) {
  if (!canUseApt()) return [];
  const further = Object.entries(PACKAGES).filter(([need]) => needs.includes(need));
  const wanted = [...further.flatMap(([, names]) => names), ...Object.values(BASICS).flat()];
  const states = outputOf('dpkg-query', '-W', '-f=${Package} ${db:Status-Status}\n', ...wanted);
  return wanted.filter((name) => !states.split('\n').includes(`${name} installed`));
}

/** Ubuntu, for one, has no packages of the two browsers. */
function offeredAmong(names) {
  const entries = outputOf('apt-cache', 'policy', ...names).split(/^(?=\S)/m);
  return names.filter((name) =>
    entries.some((entry) => entry.startsWith(`${name}:\n`) && /Candidate: (?!\(none)/.test(entry)),
  );
}

/** Runs `install` while no package may start its service, now or at boot. */
async function withoutServices(install) {
  const policies = {
    [START_POLICY]: `#!/bin/sh\nexit ${START_FORBIDDEN}\n`,
    [BOOT_POLICY]: 'disable *\n',
  };
  const written = Object.keys(policies).filter((path) => !existsSync(path));
  const removeWritten = () => written.forEach((path) => rmSync(path, { force: true }));
  // An interrupted run must not leave a machine on which no package starts its service.
  process.once('exit', removeWritten);
  for (const path of written) {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, policies[path], { mode: path === START_POLICY ? 0o755 : 0o644 });
  }
  await install();
  process.off('exit', removeWritten);
  removeWritten();
}

const ownPolicyAllowsStarts = () =>
  existsSync(START_POLICY) && spawnSync(START_POLICY, ['ssh', 'start']).status !== START_FORBIDDEN;

export async function installPackages(steps, names) {
  if (names.length === 0) return;
  if (ownPolicyAllowsStarts()) {
    const what = `${START_POLICY} would let packages start their services, so none is installed`;
    console.log(`${what}. To install them yourself: apt-get install ${names.join(' ')}`);
    return;
  }

  // An apt that went on after this run would start services, and one that is killed breaks packages.
  const options = { env: APT_ENVIRONMENT, mustFinish: true };
  if (!(await steps.check('apt-get update', ['apt-get', '-qq', 'update'], options))) return;
  const offered = offeredAmong(names);
  const others = names.filter((name) => !offered.includes(name));
  if (others.length > 0) console.log(`apt does not offer ${others.join(', ')}.`);

  const install =
    'apt-get -qq install -y --no-install-recommends -o Dpkg::Use-Pty=0 "$@" >/dev/null';
  await withoutServices(() =>
    steps.check('apt-get install', ['sh', '-c', install, 'sh', ...offered], options),
  );
}
