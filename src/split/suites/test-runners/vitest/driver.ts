// Starts driver.program.mjs, which runs vitest's own command line and takes one step of a split
// call in it.
import { line, shellWords } from '../../../shell-lines.ts';
import type { TestRunnerCall, ThisMachine } from '../../test-runner.ts';
import { installedScriptOf } from '../installed-script.ts';
import { type PlacedFiles, placeHere, placeInPart, type ProgramFiles } from '../program-files.ts';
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

interface LocalDriver extends PlacedFiles {
  readonly argv: readonly string[];
}

const filesOf = (script: string, order: Order): ProgramFiles => ({
  'driver.mjs': DRIVER,
  'order.json': JSON.stringify({ ...order, script }),
});

export function localDriver(call: TestRunnerCall, here: ThisMachine, order: Order): LocalDriver {
  const { node, script } = installedScriptOf(call);
  const placed = placeHere(here, filesOf(script, order));
  const start = [placed.pathOf('driver.mjs'), placed.pathOf('order.json')];
  return { ...placed, argv: [...node, ...start, ...call.args] };
}

export function partLineOf(
  call: TestRunnerCall,
  units: readonly string[],
  workers?: number,
): string {
  const { node, script } = installedScriptOf(call);
  return line(
    placeInPart(filesOf(script, { step: 'part', units, workers })),
    shellWords(node),
    '"$mw/driver.mjs" "$mw/order.json"',
    shellWords(call.args),
  );
}
