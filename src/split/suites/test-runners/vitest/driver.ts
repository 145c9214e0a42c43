// Starts driver.program.mjs, which runs vitest's own command line and takes one step of a split
// call in it.
import { mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { join, relative, resolve, sep } from 'node:path';
import { ifThere } from '../../../../platform/files/if-there.ts';
import { holdsPath } from '../../../../util/index.ts';
import { line, shellWords, writeFile } from '../../../shell-lines.ts';
import type { TestRunnerCall, ThisMachine } from '../../test-runner.ts';
import DRIVER from './driver.program.mjs' with { type: 'text' };

export type Order =
  /** Leaves `listing`, and runs no test. */
  | { readonly step: 'list' }
  /** Runs these files, and leaves `report` and `blob`. */
  | {
      readonly step: 'part';
      readonly units: readonly string[];
      readonly workers: number | undefined;
    }
  /**
   * Hands the blob reports in this folder to the user's reporters. Leaves `replayed`: true, or an
   * error's message.
   */
  | { readonly step: 'replay'; readonly blobs: string; readonly snapshots: readonly unknown[] }
  /** Runs the call as it is, and leaves `report`. */
  | { readonly step: 'whole' };

export interface LocalDriver {
  readonly argv: readonly string[];
  /** Reads what the driver has left under this name; null if it has not come that far. */
  readonly result: (name: string) => string | null;
}

const nodeOf = ({ program }: TestRunnerCall): readonly string[] => program.slice(0, -1);

/**
 * The project's own vitest is named from the call's folder, since another node may have the project
 * at another path.
 */
function scriptOf({ program, cwd }: TestRunnerCall): string {
  const script = resolve(cwd, program.at(-1) ?? '');
  const [owner = script] = script.split(`${sep}node_modules${sep}`);
  return holdsPath(owner, cwd) ? relative(cwd, script) : script;
}

const orderText = (call: TestRunnerCall, order: Order): string =>
  JSON.stringify({ ...order, script: scriptOf(call) });

export function localDriver(call: TestRunnerCall, here: ThisMachine, order: Order): LocalDriver {
  const folder = mkdtempSync(join(here.scratch, `${order.step}-`));
  mkdirSync(join(folder, 'out'));
  writeFileSync(join(folder, 'driver.mjs'), DRIVER);
  writeFileSync(join(folder, 'order.json'), orderText(call, order));
  return {
    argv: [...nodeOf(call), join(folder, 'driver.mjs'), join(folder, 'order.json'), ...call.args],
    result: (name) => ifThere(() => readFileSync(join(folder, 'out', name), 'utf8')),
  };
}

export function partLineOf(
  call: TestRunnerCall,
  units: readonly string[],
  workers?: number,
): string {
  return line(
    writeFile('driver.mjs', DRIVER),
    writeFile('order.json', orderText(call, { step: 'part', units, workers })),
    shellWords(nodeOf(call)),
    '"$mw/driver.mjs" "$mw/order.json"',
    shellWords(call.args),
  );
}
