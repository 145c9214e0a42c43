// What meshwork is compared with: an sshd with throw-away keys at `there`, and an open connection
// to it from `here`.
import { once } from 'node:events';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { until } from './programs.mjs';

/** For servers that can't choose a port themselves. */
export async function freePort() {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address();
  await once(server.close(), 'close');
  return port;
}

/** @returns the words of commands, in which the other host is called `there` */
export async function startSsh(bed) {
  const { here, there, path } = bed;
  for (const key of ['host_key', 'user_key'])
    await here.run(['ssh-keygen', '-qt', 'ed25519', '-N', '', '-f', path(key)]);
  const port = await freePort();
  const server = [
    `ListenAddress ${there.address}:${port}`,
    `HostKey ${path('host_key')}`,
    `AuthorizedKeysFile ${path('user_key.pub')}`,
    'PidFile none',
    'StrictModes no',
    'UsePAM no',
    'PasswordAuthentication no',
    // bash under sshd reads ~/.bashrc only at level 1. The user's start files are not what is
    // measured.
    'SetEnv SHLVL=5',
  ];
  writeFileSync(path('sshd_config'), `${server.join('\n')}\n`);
  // sshd wants this folder when root runs it, and a machine without a service manager lacks it.
  if (process.getuid() === 0) mkdirSync('/run/sshd', { recursive: true, mode: 0o755 });
  const sshd = (await there.run(['sh', '-c', 'command -v sshd'])).trim();
  await there.serve([sshd, '-D', '-e', '-f', path('sshd_config')], /Server listening/);
  const client = [
    `HostName ${there.address}`,
    `Port ${await bed.portTo(port)}`,
    `IdentityFile ${path('user_key')}`,
    'IdentitiesOnly yes',
    `UserKnownHostsFile ${path('known_hosts')}`,
    `ControlPath ${path('master')}`,
    'StrictHostKeyChecking accept-new',
    'BatchMode yes',
    'LogLevel ERROR',
  ];
  writeFileSync(path('ssh_config'), `${client.join('\n')}\n`);
  const ssh = ['ssh', '-F', path('ssh_config')];
  const master = here.start([...ssh, '-M', '-N', 'there']);
  await until('the connection of ssh', () => existsSync(path('master')) || master.stderr !== '');
  await here.run([...ssh, '-O', 'check', 'there']);
  return {
    open: (...words) => [...ssh, 'there', ...words],
    fresh: (...words) => [...ssh, '-o', 'ControlPath=none', 'there', ...words],
    // By default rsync misses an edit that keeps the size and comes within the same second.
    rsync: (...words) => [
      'rsync',
      '-a',
      '--delete',
      '--modify-window=-1',
      '-e',
      ssh.join(' '),
      ...words,
    ],
  };
}
