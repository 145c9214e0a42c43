// A machine may boot with its clock far behind, and get the time later. What it has written by then
// looks old, but is no older than the boot.
import { uptime } from 'node:os';
import { z } from 'zod';
import { DAY_MS, type Logger, MS_PER_SECOND, tryOrWarn } from '../../util/index.ts';
import { readJsonFile, writeJsonFile } from '../files/json-file.ts';
import { system } from '../system/this-system.ts';

const bootSchema = z.object({ id: z.string(), at_ms: z.number() });

export class AgeLimits {
  readonly #uptimeMs: () => number;
  /** When the machine booted, by its clock as the first daemon since then found it. */
  readonly #bootMs: number;

  /** @param file keeps that time for the later daemons of this boot */
  constructor(file: string, log: Logger, uptimeMs = (): number => uptime() * MS_PER_SECOND) {
    this.#uptimeMs = uptimeMs;
    const id = system.bootId();
    const stored = readJsonFile(file, bootSchema);
    if (stored.ok && stored.value?.id === id) {
      this.#bootMs = stored.value.at_ms;
      return;
    }
    this.#bootMs = Date.now() - uptimeMs();
    const boot = { id: id ?? '', at_ms: this.#bootMs };
    tryOrWarn(log, 'the time of this boot could not be stored', {}, () =>
      writeJsonFile(file, boot, { makesFolder: true }),
    );
  }

  /** How old by the clock a thing must look to be older than `days` for certain. */
  daysByClock(days: number): number {
    if (this.#uptimeMs() > days * DAY_MS) return days;
    return Math.max(days, (Date.now() - this.#bootMs) / DAY_MS);
  }
}
