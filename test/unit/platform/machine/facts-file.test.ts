import { renameSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import {
  openFactsFile,
  overrideFacts,
  overrideLoad,
} from '../../../../src/platform/machine/facts-file.ts';
import { silentLogger } from '../../../../src/util/log.ts';
import type {
  DetectedFacts,
  MeasuredLoad,
} from '../../../../src/platform/machine/machine-interface.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();

function factsFile(content: string) {
  const path = join(folder(), 'facts.json');
  writeFileSync(path, content);
  const warnings: string[] = [];
  const clock = { nowMs: 0 };
  const log = { ...silentLogger, warn: (message: string) => warnings.push(message) };
  return { path, warnings, clock, open: () => openFactsFile(path, log, () => clock.nowMs) };
}

const DETECTED: DetectedFacts = {
  os: 'linux',
  arch: 'x64',
  cores: 2,
  memory_bytes: 1000,
  tools: { git: '2.39.5', make: '4.3' },
  labels: { room: 'attic', disk: 'ssd' },
  gpus: [],
  on_battery: false,
  overridden: false,
};
const MEASURED: MeasuredLoad = {
  cpu_percent: 5,
  memory_percent: 10,
  memory_available_bytes: 900,
  load_1m: 0.5,
  psi_cpu_some_avg10: 1,
};

describe('MESHWORK_FACTS_FILE', () => {
  const SUBSET =
    '{"os":"darwin","tools":{"node":"22.1.0"},"labels":{"disk":"hdd"},"cpu_percent":95}';

  it('MESHWORK_FACTS_FILE overrides any subset of the facts, and says so', () => {
    const facts = factsFile(SUBSET).open();
    expect(overrideFacts(DETECTED, facts.current())).toEqual({
      ...DETECTED,
      os: 'darwin',
      tools: { node: '22.1.0' },
      labels: { room: 'attic', disk: 'hdd' },
      overridden: true,
    });
  });

  it('MESHWORK_FACTS_FILE overrides any subset of the load', () => {
    const facts = factsFile(SUBSET).open();
    expect(overrideLoad(MEASURED, facts.current(), DETECTED.memory_bytes)).toEqual({
      ...MEASURED,
      cpu_percent: 95,
      psi_cpu_some_avg10: null,
    });
  });

  it('MESHWORK_FACTS_FILE overrides a measured speed', () => {
    const facts = factsFile('{"core_speed": 330}').open();
    const measured = { ...MEASURED, core_speed: 1000 };
    expect(overrideLoad(measured, facts.current(), DETECTED.memory_bytes).core_speed).toBe(330);
  });

  it('MESHWORK_FACTS_FILE makes free memory agree with the percentage', () => {
    expect(overrideLoad(MEASURED, { memory_percent: 75 }, DETECTED.memory_bytes)).toEqual({
      ...MEASURED,
      memory_percent: 75,
      memory_available_bytes: 250,
    });
  });

  it('facts are marked as overridden even if MESHWORK_FACTS_FILE changes none of them', () => {
    expect(overrideFacts(DETECTED, factsFile('{}').open().current())).toEqual({
      ...DETECTED,
      overridden: true,
    });
  });

  it.each([
    ['{"cpu_percent": 140}', 'cpu_percent'],
    ['{"core_speed": 0}', 'core_speed'],
    ['{"core_speed": "fast"}', 'core_speed'],
    ['{"cpus": 4}', '"cpus"'],
    ['{"os": "macos"}', '"os"'],
    ['{"tools": {"git": 2}}', 'tools.git'],
    ['[]', 'expected object'],
    ['null', 'expected object'],
    ['{"os": ', 'not JSON'],
    ['', 'not JSON'],
  ])(
    'at the start, %s in the facts file is an error that names the fault and the file',
    (content, named) => {
      const { open, path } = factsFile(content);
      expect(open).toThrow(
        expect.objectContaining({ code: 'bad_config', message: expect.stringContaining(named) }),
      );
      expect(open).toThrow(path);
    },
  );

  it('at the start, a missing facts file is an error', () => {
    expect(() => openFactsFile('/nowhere/facts.json', silentLogger, () => 0)).toThrow(
      'does not exist',
    );
  });

  it('MESHWORK_FACTS_FILE is read again when it changes, in place or by rename', () => {
    const { open, path } = factsFile('{"cores": 1}');
    const facts = open();
    expect(facts.poll()).toBe(false);
    writeFileSync(path, '{"cores": 2}');
    expect(facts.poll()).toBe(true);
    expect(facts.current()).toEqual({ cores: 2 });
    writeFileSync(`${path}.new`, '{"cores": 3}');
    renameSync(`${path}.new`, path);
    expect(facts.poll()).toBe(true);
    expect(facts.current()).toEqual({ cores: 3 });
  });

  it('a change of the facts file is noticed even if it keeps its size and time', () => {
    const { open, path } = factsFile('{"cores": 1}');
    const soon = Date.now() / 1000 + 60;
    utimesSync(path, soon, soon);
    const facts = open();
    writeFileSync(path, '{"cores": 2}');
    utimesSync(path, soon, soon);
    expect(facts.poll()).toBe(true);
  });

  /** Polls a file that is broken for 50 s, and then once more when it is gone after 70 s. */
  function spoilFactsFile() {
    const { open, path, warnings, clock } = factsFile('{"cores": 1}');
    const facts = open();
    const changes: boolean[] = [];

    writeFileSync(path, '{"cor');
    for (clock.nowMs = 1000; clock.nowMs < 50_000; clock.nowMs += 1000) changes.push(facts.poll());
    const inFirstMinute = warnings.length;

    rmSync(path);
    clock.nowMs = 70_000;
    changes.push(facts.poll());
    return { facts, path, changes, warningCounts: { inFirstMinute, inAll: warnings.length } };
  }

  it('MESHWORK_FACTS_FILE keeps the last good content while the file is broken or gone', () => {
    const { facts, changes } = spoilFactsFile();
    expect(changes).not.toContain(true);
    expect(facts.current()).toEqual({ cores: 1 });
  });

  it('a facts file that is broken or gone is warned of once a minute', () => {
    expect(spoilFactsFile().warningCounts).toEqual({ inFirstMinute: 1, inAll: 2 });
  });

  it('a facts file that was broken counts again once it is mended', () => {
    const { facts, path } = spoilFactsFile();
    writeFileSync(path, '{"cores": 4}');
    expect(facts.poll()).toBe(true);
    expect(facts.current()).toEqual({ cores: 4 });
  });
});
