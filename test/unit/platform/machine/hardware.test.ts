import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { detectGpus } from '../../../../src/platform/machine/hardware.ts';
import { Linux } from '../../../../src/platform/system/linux.ts';
import { availableIn } from '../../../../src/platform/system/macos.ts';
import { temporaryFolders, writeScript, writeTree } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const env = { PATH: '/usr/bin:/bin' };

describe('GPUs', () => {
  it('the search for GPUs names those of NVIDIA whose device is here', async () => {
    const root = folder();
    writeTree(root, {
      'proc/driver/nvidia/gpus/0000:01:00.0/information': 'Model: \t\t NVIDIA L4\nIRQ: 1\n',
    });
    const look = () => detectGpus({ root, nvidiaSmi: null, env, timeoutMs: 60_000 });
    expect(await look()).toEqual([]);
    writeTree(root, { 'dev/nvidia0': '', 'dev/nvidiactl': '' });
    expect(await look()).toEqual(['NVIDIA L4']);
  });

  it('the search for GPUs asks nvidia-smi where only that is there', async () => {
    const root = folder();
    const nvidiaSmi = writeScript(
      join(root, 'nvidia-smi'),
      'echo "NVIDIA A100"; echo "NVIDIA A100"',
    );
    expect(await detectGpus({ root, nvidiaSmi, env, timeoutMs: 60_000 })).toEqual([
      'NVIDIA A100',
      'NVIDIA A100',
    ]);
  });

  it('the search for GPUs finds none if nvidia-smi fails', async () => {
    const root = folder();
    const nvidiaSmi = writeScript(join(root, 'broken'), 'echo "has failed because"; exit 9');
    expect(await detectGpus({ root, nvidiaSmi, env, timeoutMs: 60_000 })).toEqual([]);
  });

  it.runIf(process.platform === 'linux')(
    'the search for GPUs names those of other makers without blocking this thread',
    async () => {
      const root = folder();
      // The library asks lspci only about the cards in /sys, unless it can't list those.
      const hidesSys = "require('node:fs/promises').readdir = () => Promise.reject(new Error());";
      writeTree(root, { 'dev/dri/renderD128': '', 'no-sys.cjs': hidesSys });
      // dmidecode ends only once this thread has seen it run, which a blocked thread never would.
      const asked = join(root, 'asked');
      const go = join(root, 'go');
      writeScript(
        join(root, 'dmidecode'),
        `touch ${asked}; until [ -e ${go} ]; do sleep 0.05; done`,
      );
      writeScript(
        join(root, 'lspci'),
        'echo "03:00.0 VGA compatible controller: Intel Corporation Arc A770 (rev 08)"',
      );
      const path = { PATH: `${root}:${env.PATH}`, NODE_OPTIONS: `-r ${root}/no-sys.cjs` };
      const looking = detectGpus({ root, nvidiaSmi: null, env: path, timeoutMs: 60_000 });
      await vi.waitFor(() => expect(existsSync(asked)).toBe(true), { timeout: 60_000 });
      writeFileSync(go, '');
      expect(await looking).toEqual(['Arc A770']);
    },
  );

  it('the search for GPUs on a Mac does not wait for osascript', async () => {
    const root = folder();
    writeTree(root, {
      'dev/dri/renderD128': '',
      'as-mac.cjs': "Object.defineProperty(process, 'platform', { value: 'darwin' });",
    });
    const card = '<dict><key>sppci_model</key><string>Apple M2</string></dict>';
    const list = `<array><dict><key>_items</key><array>${card}</array></dict></array>`;
    writeScript(join(root, 'system_profiler'), `echo '<plist version="1.0">${list}</plist>'`);
    writeScript(join(root, 'osascript'), `touch ${root}/asked`);
    const ofMac = { PATH: `${root}:${env.PATH}`, NODE_OPTIONS: `-r ${root}/as-mac.cjs` };

    const gpus = await detectGpus({ root, nvidiaSmi: null, env: ofMac, timeoutMs: 60_000 });
    expect(gpus).toEqual(['Apple M2']);
    expect(existsSync(join(root, 'asked'))).toBe(false);
  });
});

describe('available memory of macOS', () => {
  it('available memory of macOS is what programs do not hold', () => {
    const lines = [
      'Mach Virtual Memory Statistics: (page size of 16384 bytes)',
      'Pages free:                               50000.',
      'Pages wired down:                        100000.',
      'Pages purgeable:                          10000.',
      'Anonymous pages:                         200000.',
      'Pages occupied by compressor:             30000.',
    ];
    // Wired, anonymous and compressed pages are held, except for the purgeable ones.
    const heldPages = 100_000 + 200_000 + 30_000 - 10_000;
    expect(availableIn(lines.join('\n'), 16 * 2 ** 30)).toBe(16 * 2 ** 30 - heldPages * 16_384);
  });

  it('available memory of macOS is unknown if vm_stat fails', () => {
    expect(availableIn('vm_stat: failed', 16 * 2 ** 30)).toBeNull();
  });
});

describe('battery', () => {
  const supplies = (files: Readonly<Record<string, string>>): Promise<boolean> => {
    const root = folder();
    writeTree(
      root,
      Object.fromEntries(
        Object.entries(files).map(([name, text]) => [`sys/class/power_supply/${name}`, text]),
      ),
    );
    return new Linux().isOnBattery(`${root}/sys/class/power_supply`);
  };

  it.each([
    ['no supply at all', {}, false],
    [
      'discharging',
      {
        'BAT0/type': 'Battery\n',
        'BAT0/status': 'Discharging\n',
        'AC/type': 'Mains\n',
        'AC/online': '0\n',
      },
      true,
    ],
    [
      'plugged in',
      {
        'BAT0/type': 'Battery\n',
        'BAT0/status': 'Discharging\n',
        'AC/type': 'Mains\n',
        'AC/online': '1\n',
      },
      false,
    ],
    [
      "a mouse's battery",
      { 'hid/type': 'Battery\n', 'hid/scope': 'Device\n', 'hid/status': 'Discharging\n' },
      false,
    ],
    ['charging', { 'BAT0/type': 'Battery\n', 'BAT0/status': 'Charging\n' }, false],
  ])('the probe tells whether a machine runs on battery: %s', async (_, files, expected) => {
    expect(await supplies(files)).toBe(expected);
  });
});
