import { expect, it } from 'vitest';
import { ForeignPeer, type Machine, ZONES } from '../fixtures/foreign-peer.ts';

/**
 * What the words of a command write, remove or change outside of its project belongs to the machine
 * where it was typed.
 */
const machines = new ForeignPeer();

const FILES = {
  app: 'new\n',
  'dir.txt': '/opt/listed\n',
  'package.json': '{"scripts": {"ship": "cp app /srv/shipped"}}',
  Makefile: 'copy:\n\tcat app > /opt/made\ninstall:\n\ttrue\n',
};

const exists = async (machine: Machine, path: string): Promise<boolean> =>
  (await machines.type(machine, '/', `test -e ${path}`)).code === 0;

it.each([
  ['install -D app /usr/local/new/app', '/usr/local/new/app'],
  ['tar czf /opt/backup.tgz app', '/opt/backup.tgz'],
  ['cd /var && echo x > note', '/var/note'],
  ['cp app "$PLACE"', '/etc/placed'],
  ['npm run ship', '/srv/shipped'],
  ['make copy', '/opt/made'],
])('`%s` writes %s here, and its route says so', async (line, path) => {
  const ran = await machines.run(machines.project(FILES), line, '', {
    env: { PLACE: '/etc/placed' },
  });
  expect(ran).toMatchObject({ executed_on: 'desk', return_code: 0 });
  expect(ran.route).toContain(`it writes ${path}, outside the project`);
  expect({ desk: await exists('desk', path), tower: await exists('tower', path) }).toEqual({
    desk: true,
    tower: false,
  });
});

it('a command that removes folders outside its project stays here, also if it computes their paths', async () => {
  const root = machines.project(FILES);
  for (const machine of ['desk', 'tower'] as const)
    await machines.type(machine, '/', 'mkdir /opt/old /opt/listed');
  for (const line of ['rm -rf /opt/old', 'rm -rf "$(cat dir.txt)"'])
    expect(await machines.run(root, line)).toMatchObject({ executed_on: 'desk', return_code: 0 });
  expect((await machines.type('desk', '/', 'ls -d /opt/old /opt/listed')).stdout).toBe('');
  expect((await machines.type('tower', '/', 'ls -d /opt/old /opt/listed')).stdout).toBe(
    '/opt/listed\n/opt/old\n',
  );
});

it.each([
  ['', 'cargo build --target-dir /var/target', '/var/target'],
  ['', 'make DESTDIR=/opt/stage', '/opt/stage'],
  ['', 'chgrp staff app', 'the owner or ACL of app'],
  ['', 'pio run -t upload', 'needs this machine'],
  [
    '--on tower',
    'rm -r /opt/named',
    'it removes /opt/named, outside the project: on tower it changes',
  ],
  ['--no-sync', 'touch /opt/unsent', '/opt/unsent'],
])('explain %s names what ties `%s` to this machine', async (flags, line, decisive) => {
  const { stdout } = await machines.type(
    'desk',
    machines.project(FILES),
    `meshwork explain ${flags} -- '${line}'`,
  );
  expect(stdout).toContain(decisive);
});

it('meshwork tells whose files a command changes on a node that was named', async () => {
  const root = machines.project(FILES);
  const whose = 'on tower it changes the files of tower, not those of this machine';
  const copied = await machines.run(root, 'cp -t /srv app', '--on tower');
  expect(copied.notices).toContain(`it writes /srv, outside the project: ${whose}`);
  expect({
    desk: await exists('desk', '/srv/app'),
    tower: await exists('tower', '/srv/app'),
  }).toEqual({ desk: false, tower: true });
  for (const line of ['make install', 'chgrp "$(id -g)" app'])
    expect((await machines.run(root, line, '--on tower')).notices.join()).toContain(whose);
});

it('meshwork says nothing of whose files a command changes if the named node is this one', async () => {
  const root = machines.project(FILES);
  const run = await machines.run(root, 'touch /srv/own', '--on desk');
  expect(run).toMatchObject({ return_code: 0, notices: [] });
});

it('meshwork sends a command away that reads the system and writes only its project and temporary files', async () => {
  const line =
    't=$(mktemp -d); for f in *.txt; do cat /etc/timezone > "${f%.txt}.zone"; done; chmod 600 app; rm -r "$t"';
  const root = machines.project(FILES);
  expect(await machines.run(root, line)).toMatchObject({ executed_on: 'tower', return_code: 0 });
  expect((await machines.type('desk', root, 'cat dir.zone')).stdout).toBe(`${ZONES.tower}\n`);
});
