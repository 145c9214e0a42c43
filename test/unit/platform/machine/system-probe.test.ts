import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { MachineProbe, type NodeProbe } from '../../../../src/platform/machine/system-probe.ts';
import { silentLogger } from '../../../../src/util/log.ts';
import type { DetectedFacts } from '../../../../src/platform/machine/machine-interface.ts';
import { factsSchema, loadSchema } from '../../../../src/protocol/mesh/facts.ts';
import { temporaryFolders, writeScript } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const probes: NodeProbe[] = [];
afterEach(() => {
  for (const probe of probes.splice(0)) probe.stop();
});

function probeOf(bin: string, factsFile: string | null = null): NodeProbe {
  // The machine's own compilers and runtimes would all be started and asked for their versions.
  const system = folder();
  symlinkSync('/bin/sh', join(system, 'sh'));
  const probe = new MachineProbe({
    env: { PATH: `${bin}:${system}` },
    home: '/nonexistent',
    user: null,
    labels: { room: 'attic' },
    factsFile,
    coreSpeedFile: join(folder(), 'core-speed.json'),
    log: silentLogger,
  });
  probes.push(probe);
  return probe;
}

describe('the probe of this machine', () => {
  it("a linter's version is not waited for at the start, and is reported afterwards", async () => {
    const bin = folder();
    writeScript(join(bin, 'shellcheck'), 'echo version: 0.9.0');
    const probe = probeOf(bin);
    const onFacts = vi.fn<(facts: DetectedFacts) => void>();

    const atStart = await probe.start(onFacts);

    expect(atStart.tools['shellcheck'] ?? '').toBe('');
    const reported = () => onFacts.mock.lastCall?.[0].tools['shellcheck'];
    await expect.poll(reported, { timeout: 80_000 }).toBe('0.9.0');
  });

  it('the probe of this machine detects facts that the wire accepts', async () => {
    const bin = folder();
    writeScript(join(bin, 'ninja'), 'echo 1.99.0');
    const probe = probeOf(bin);
    const facts = await probe.start(() => undefined);
    expect(factsSchema.parse({ ...facts, name: 'here', slots: 1, version: '0.1.0' })).toMatchObject(
      {
        os: process.platform,
        arch: process.arch,
        labels: { room: 'attic' },
        overridden: false,
      },
    );
    // A busy machine takes longer to tell all versions than a start waits for, and what took too
    // long is asked again.
    await probe.whenProbed();
    await expect.poll(() => probe.facts().tools['ninja'], { timeout: 80_000 }).toBe('1.99.0');
  });

  it('the probe of this machine measures a load that the wire accepts', () => {
    const load = {
      ...probeOf(folder()).sampleLoad(),
      jobs_running: 0,
      jobs_queued: 0,
      slots_free: 1,
      overloaded: false,
    };
    expect(loadSchema.parse(load)).toEqual(load);
  });

  it('the probe of this machine measures the speed of a core after its start', async () => {
    const probe = probeOf(folder());
    await probe.start(() => undefined);
    expect(probe.sampleLoad()).not.toHaveProperty('core_speed');
    await expect.poll(() => probe.sampleLoad().core_speed, { timeout: 60_000 }).toBeGreaterThan(0);
  });

  it('the probe of this machine finds any executable for a requirement', async () => {
    const bin = folder();
    writeScript(join(bin, 'house-tool'));
    const probe = probeOf(bin);
    await probe.start(() => undefined);
    expect(await probe.hasTool('house-tool')).toBe(true);
    expect(await probe.hasTool('sh')).toBe(true);
    expect(await probe.hasTool('no-such-tool')).toBe(false);
  });

  it("the probe of this machine gives the version of each tool that a caller's PATH leads to", async () => {
    const bin = folder();
    const theirs = folder();
    const path = join(folder(), 'facts.json');
    writeScript(join(bin, 'git'), 'echo git version 2.1.0');
    writeScript(join(bin, 'make'), 'echo GNU Make 4.3');
    writeScript(join(theirs, 'make'), 'echo GNU Make 3.8');
    writeScript(join(theirs, 'house-tool'));
    symlinkSync(join(bin, 'git'), join(theirs, 'git'));
    writeFileSync(path, '{"tools": {"git": "2.0", "make": "4.0", "cargo": "1.7"}}');
    const probe = probeOf(bin, path);
    await probe.start(() => undefined);
    // A tool has only seconds to tell its version, and gives way to all else on a busy machine.
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    onTestFinished(() => void vi.useRealTimers());
    const env = { PATH: `${theirs}:${bin}` };
    const found = await probe.toolsOf(['git', 'make', 'cargo', 'house-tool', 'gone'], {
      env,
      cwd: '/',
      pins: {},
    });
    expect(Object.fromEntries([...found].map(([name, { version }]) => [name, version]))).toEqual({
      // The caller's git is the node's own, and no PATH has a cargo, so the facts speak for both.
      git: '2.0',
      cargo: '1.7',
      // The caller has another make, which is asked.
      make: '3.8',
      'house-tool': '',
    });
  });

  it.each([
    { facts: '{"cpu_percent": 95}', version: '1.97.0' },
    { facts: '{"tools": {"cargo": "1.7"}}', version: '1.7' },
  ])("with the facts $facts, a caller's shim has version $version", async ({ facts, version }) => {
    const shims = join(folder(), 'shims');
    const path = join(folder(), 'facts.json');
    writeScript(join(shims, 'cargo'), 'echo cargo "${RUSTUP_TOOLCHAIN:-1.95.0}"');
    writeFileSync(path, facts);
    const probe = probeOf(shims, path);
    await probe.start(() => undefined);
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    onTestFinished(() => void vi.useRealTimers());
    const caller = { env: { RUSTUP_TOOLCHAIN: '1.97.0' }, cwd: '/', pins: {} };
    expect((await probe.toolsOf(['cargo'], caller)).get('cargo')?.version).toBe(version);
  });

  async function probeWithFactsFile() {
    const bin = folder();
    writeScript(join(bin, 'git'), 'echo git version 2.1.0');
    const path = join(bin, 'facts.json');
    writeFileSync(path, '{"tools": {"house-tool": "3.0"}, "cpu_percent": 95, "cores": 8}');
    const probe = probeOf(bin, path);
    const told: DetectedFacts[] = [];
    const facts = await probe.start((changed) => told.push(changed));
    return { probe, facts, path, told };
  }

  it('the probe of this machine lets a facts file speak for its facts and its load', async () => {
    const { probe, facts } = await probeWithFactsFile();
    expect(facts).toMatchObject({ tools: { 'house-tool': '3.0' }, cores: 8, overridden: true });
    expect(probe.sampleLoad().cpu_percent).toBe(95);
  });

  it('the tools of a facts file hide the known tools of the PATH, and no other program', async () => {
    const { probe } = await probeWithFactsFile();
    expect(await probe.hasTool('house-tool')).toBe(true);
    expect(await probe.hasTool('git')).toBe(false);
    expect(await probe.hasTool('sh')).toBe(true);
  });

  it('the probe of this machine tells of the changes of a facts file', async () => {
    const { probe, path, told } = await probeWithFactsFile();
    writeFileSync(path, '{"cpu_percent": 5}');
    await expect.poll(() => told.at(-1)?.tools['git'], { timeout: 80_000 }).toBe('2.1.0');
    expect(probe.sampleLoad().cpu_percent).toBe(5);
  });

  it('the probe of this machine refuses a bad facts file before anything starts', () => {
    const path = join(folder(), 'facts.json');
    writeFileSync(path, '{"cpu": 1}');
    expect(() => probeOf(folder(), path)).toThrow(expect.objectContaining({ code: 'bad_config' }));
  });
});
