// These lines are only ever parsed. Never hand one of them to a shell.
import { expect, test } from 'vitest';
import {
  describeDestruction,
  destructionOf,
} from '../../../../src/commands/rules/destructive-commands.ts';

const HOME = '/srv/people/me';
const PROJECT = `${HOME}/project`;
const judged = (line: string, cwd = PROJECT) =>
  destructionOf(line, { cwd, home: HOME, variables: { SET: 'build' } });

test.each([
  'rm -rf /',
  'rm -fr /*',
  'rm -R -f //',
  'rm / --recursive',
  'rm --rec --force --no-preserve-root /.',
  'rm -rf -- /usr/..',
  'rm -rf build /',
  String.raw`\rm -rf "/"`,
  '/bin/rm -rfv /',
  'sudo -u root env A=1 time rm -rf /',
  `bash -c 'rm -rf /'`,
  'make && rm -rf /',
  'yes | rm -ri /',
  '(cd / && rm -rf *)',
  'echo $(rm -rf /)',
  'make\nrm -rf /',
  'top=/; rm -rf $top',
  'out=; rm -rf "$out"/*',
  'flags=-rf; rm $flags /',
  'wipe() { rm -rf "$1"; }; wipe /',
  'echo / | xargs rm -rf',
  'find / -delete',
  'find -x / -mindepth 1 -type f -delete',
  'find / -delete -name core',
  'find / -exec rm -f {} +',
])('%j removes the root', (line) => {
  expect(judged(line)).toMatchObject({ kind: 'removes root' });
});

test.each([
  ['rm -rf ~', HOME],
  ['rm -rf ~/', HOME],
  ['rm -rf ~/*', HOME],
  ['rm -rf ~/{*,.*}', HOME],
  ['rm -rf $HOME', HOME],
  ['rm -rf "${HOME}/"', HOME],
  ['rm -rf "${HOME:?}"/*', HOME],
  ['sh -c "rm -rf $HOME"', HOME],
  ['HOME=/tmp/trial make test; rm -rf ~', HOME],
  ['rm -rf ..', HOME],
  ['rm -rf ../*', HOME],
  ['cd && rm -rf .', HOME],
  ['cd ~; rm -rf ./*', HOME],
  ['cd .. && rm -rf "$PWD"', HOME],
  ['npx rimraf ~', HOME],
  ['find ~ -mindepth 1 -maxdepth 1 -exec rm -rf {} +', HOME],
  ['cd ~ && find -delete', HOME],
  ['rm -rf /srv', '/srv'],
  ['rm -rf ~ada', '/home/ada'],
  ['rm -rf ~root/*', '/root'],
  ['cd ~ada && rm -rf *', '/home/ada'],
  ['rm -rf /home', '/home'],
  ['rm -rf /home/*', '/home'],
  ['rm -rf /home/ada/', '/home/ada'],
  ['rm -rf /home/$USER', '/home/…'],
  ['rm -rf /Users/$(whoami)', '/Users/…'],
  ['rm -rf /Users/ada', '/Users/ada'],
  ['rm -rf /root', '/root'],
  ['rm -rf /var/root', '/var/root'],
])('%j removes the home folder in %s', (line, folder) => {
  expect(judged(line)).toMatchObject({ kind: 'removes home', folder });
});

test.each(['rm -rf .', 'rm -rf *', 'find . -delete'])(
  '%j is destructive only if it begins in a home folder',
  (line) => {
    expect(judged(line, '/Users/ada')).toMatchObject({ kind: 'removes home' });
    expect(judged(line, '/Users/ada/app')).toBeNull();
  },
);

test.each([
  ['dd if=/dev/zero of=/dev/sda bs=1M', '/dev/sda'],
  ['sudo dd of="/dev/rdisk2" if=x.img', '/dev/rdisk2'],
  ['disk=/dev/nvme0n1; dd if=x of=$disk', '/dev/nvme0n1'],
  ['cd /dev && dd if=x of=vda', '/dev/vda'],
  ['cat x.img > /dev/sdb1', '/dev/sdb1'],
  ['{ echo x; } >>/dev/mmcblk0p1', '/dev/mmcblk0p1'],
  [`sudo sh -c 'echo x &> /dev/xvda'`, '/dev/xvda'],
  ['xzcat x.xz | sudo tee log /dev/disk4s1 >/dev/null', '/dev/disk4s1'],
  ['cp x.iso /dev/disk/by-id/usb-stick', '/dev/disk/by-id/usb-stick'],
  ['curl -Lo /dev/sdc https://example.org/x.img', '/dev/sdc'],
  ['mkfs -t ext4 /dev/md0', '/dev/md0'],
  ['/sbin/mkfs.ext4 -F /dev/mapper/data', '/dev/mapper/data'],
  ['mkswap /dev/vg0/swap', '/dev/vg0/swap'],
  ['wipefs -a /dev/sd*', '/dev/sd…'],
  ['shred -n 1 /dev/hda', '/dev/hda'],
  ['blkdiscard /dev/nvme1n1p2', '/dev/nvme1n1p2'],
  ['sgdisk --zap-all /dev/sda', '/dev/sda'],
  ['parted -s /dev/sda mklabel gpt', '/dev/sda'],
  ['sfdisk /dev/sda < layout', '/dev/sda'],
  ['cryptsetup luksFormat /dev/sda2', '/dev/sda2'],
  ['diskutil eraseDisk APFS Empty disk2', '/dev/disk2'],
  ['diskutil apfs deleteContainer /dev/disk3', '/dev/disk3'],
  ['newfs_apfs disk2s1', '/dev/disk2s1'],
])('%j writes to the disk %s', (line, device) => {
  expect(judged(line)).toMatchObject({ kind: 'writes disk', device });
});

test.each([
  '',
  'make -j8 test 2>&1 | tail -n 20',
  'echo "rm -rf /"',
  'echo rm -rf / # rm -rf ~',
  `git commit -m 'Refuse rm -rf ~'`,
  `grep 'dd of=/dev/sda' notes`,
  'cat > notes <<EOF\nrm -rf /\nEOF',
  'rm -rf ./build dist/* *.o',
  'rm -rf ~/project/dist ~/.cache/* ~/*.log ~/$(date +%F)',
  'rm -rf /tmp/build /home/ada/app /home/*/.cache ~ada/tmp /rootfs /homework',
  `rm -rf '~' "~"`,
  'rm -rf "$OUT" "$SET"/* "$(mktemp -d)"',
  'export HOME=$(mktemp -d); make test; rm -rf "$HOME"',
  'cd ~ && rm -rf "" build',
  'cd ~ && cd project && rm -rf *',
  '(cd ~ && ls); rm -rf *',
  'cd "$OUT" && rm -rf *',
  'rm -f -- -r ~',
  'git rm -r ..',
  'ls -R / ~',
  `find ~ -name '*.pyc' -delete`,
  'find ~ -maxdepth 1 -type l -delete',
  'find /home -name node_modules -exec rm -rf {} +',
  'find ~ -type f -exec wc -l {} +',
  'find ~ -name core | xargs rm -rf',
  'make >/dev/null 2>/dev/stderr; echo x >/dev/stdout >/dev/tty >/dev/shm/sda >/dev/fd/3',
  'echo x > /dev/ttyUSB0 > /dev/tcp/localhost/80 > dev/sda',
  'dd if=/dev/sda of=backup.img',
  'dd if=/dev/zero of=/dev/null count=1',
  'sha256sum < /dev/sda',
  'cp /dev/sda backup.img',
  'cp -t backups /dev/sda',
  'mkfs.ext4 disk.img; mkfs.vfat /dev/loop0; shred secret.txt',
  'wipefs /dev/sda; wipefs -an /dev/sda; fdisk -l /dev/sda; parted /dev/sda print',
  'sgdisk -p /dev/sda; lsblk /dev/sda; diskutil info disk2',
  'diskutil eraseVolume HFS+ RAM $(hdiutil attach -nomount ram://2048)',
])('%j destroys nothing', (line) => {
  expect(judged(line)).toBeNull();
});

test.each([
  ['sudo rm -rf /', '`rm` would remove all that is in /'],
  [
    'find /home -delete',
    '`find` would remove all that is in /home, which is or holds a home folder',
  ],
  ['dd of=/dev/sda', '`dd` would write to the disk /dev/sda'],
  ['echo > /dev/sda', 'a redirection would write to the disk /dev/sda'],
])('what %j destroys is worded as "%s"', (line, clause) => {
  const destruction = judged(line);
  expect(destruction && describeDestruction(destruction)).toBe(clause);
});

test.each(['rm -rf "$UNSET"/*', 'rm -rf $UNSET/'])(
  '%s removes / for want of its variable',
  (line) => {
    expect(judged(line)).toMatchObject({ kind: 'removes root' });
  },
);

test.each([
  'rm -rf "$SET"/*',
  'OUT=$(mktemp -d); rm -rf "$OUT"/*',
  '. ./env.sh && rm -rf "$OUT"/*',
  'rm -rf ~/[0-9]*',
  'rm -rf ~/$(date +%F)*',
])('%s is not known to remove the root or a whole home folder', (line) => {
  expect(judged(line)).toBeNull();
});
