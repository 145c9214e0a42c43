import { constants, openSync, readFileSync, writeSync } from 'node:fs';
import { type Logger, MS_PER_SECOND, tryOrWarn } from '../util/index.ts';
import { ifThere } from '../platform/files/if-there.ts';
import { LOAD_SAMPLE_S, LOAD_SAMPLES_MAX, type LoadSample } from '../protocol/jobs/job-query.ts';
import type { Load } from '../protocol/mesh/load-fields.ts';
import { closing } from '../platform/files/descriptors.ts';

/**
 * A sample is `u32 seconds since 1970 | u8 processor | u8 memory | u16 slots in use`, big endian.
 */
const SAMPLE_BYTES = 8;
const FIELD_AT = { cpu: 4, memory: 5, slots: 6 } as const;
const SLOTS_MAX = 0xffff;
/**
 * This many samples are kept in memory before a write, so that an idle machine's disk can rest. A
 * crash loses them.
 */
const UNWRITTEN_MAX = 30;

const offsetOf = (atS: number): number => ((atS / LOAD_SAMPLE_S) % LOAD_SAMPLES_MAX) * SAMPLE_BYTES;

/**
 * This node's load of the last day, in a file of fixed size. Each sample replaces the sample of 24
 * hours before.
 */
export class LoadHistory {
  readonly #path: string;
  readonly #log: Logger;
  readonly #ring = Buffer.alloc(LOAD_SAMPLES_MAX * SAMPLE_BYTES);
  #unwrittenOffsets: number[] = [];
  #current = { atS: 0, count: 0, cpuSum: 0, memorySum: 0, slotsPeak: 0 };

  constructor(path: string, log: Logger) {
    this.#path = path;
    this.#log = log;
    this.#orWarn(() => ifThere(() => readFileSync(path))?.copy(this.#ring));
  }

  /**
   * Adds a measurement to the current sample, which has the mean CPU and memory use and the peak of
   * used slots.
   */
  note(
    load: Pick<Load, 'cpu_percent' | 'memory_percent' | 'jobs_running' | 'jobs_slotless'>,
    wallMs: number,
  ): void {
    const atS = Math.floor(wallMs / MS_PER_SECOND / LOAD_SAMPLE_S) * LOAD_SAMPLE_S;
    const offset = offsetOf(atS);
    if (atS !== this.#current.atS) {
      if (this.#unwrittenOffsets.length >= UNWRITTEN_MAX) this.write();
      this.#current = { atS, count: 0, cpuSum: 0, memorySum: 0, slotsPeak: 0 };
      this.#unwrittenOffsets.push(offset);
    }

    const sample = this.#current;
    sample.count += 1;
    sample.cpuSum += load.cpu_percent;
    sample.memorySum += load.memory_percent;
    const slotsInUse = load.jobs_running - (load.jobs_slotless ?? 0);
    sample.slotsPeak = Math.min(SLOTS_MAX, Math.max(sample.slotsPeak, slotsInUse));

    this.#ring.writeUInt32BE(atS, offset);
    this.#ring.writeUInt8(Math.round(sample.cpuSum / sample.count), offset + FIELD_AT.cpu);
    this.#ring.writeUInt8(Math.round(sample.memorySum / sample.count), offset + FIELD_AT.memory);
    this.#ring.writeUInt16BE(sample.slotsPeak, offset + FIELD_AT.slots);
  }

  /**
   * The samples of the last seconds, oldest first. A time at which the daemon did not run has none.
   */
  last(seconds: number): LoadSample[] {
    const samples: LoadSample[] = [];
    const backMax = Math.min(LOAD_SAMPLES_MAX - 1, Math.ceil(seconds / LOAD_SAMPLE_S));
    for (let back = backMax; back >= 0; back--) {
      const atS = this.#current.atS - back * LOAD_SAMPLE_S;
      const offset = offsetOf(atS);
      if (atS <= 0 || this.#ring.readUInt32BE(offset) !== atS) continue;
      samples.push([
        atS,
        this.#ring.readUInt8(offset + FIELD_AT.cpu),
        this.#ring.readUInt8(offset + FIELD_AT.memory),
        this.#ring.readUInt16BE(offset + FIELD_AT.slots),
      ]);
    }
    return samples;
  }

  write(): void {
    const offsets = this.#unwrittenOffsets.splice(0);
    if (offsets.length === 0) return;
    const writeAll = (fd: number): void => {
      for (const offset of offsets) writeSync(fd, this.#ring, offset, SAMPLE_BYTES, offset);
    };
    this.#orWarn(() =>
      closing(openSync(this.#path, constants.O_WRONLY | constants.O_CREAT, 0o600), writeAll),
    );
  }

  #orWarn(act: () => unknown): void {
    tryOrWarn(this.#log, 'the load of the last day is not kept', { path: this.#path }, act);
  }
}
