// Starts driver.program.mjs, which runs vitest's own command line and takes one step of a split
// call in it.
import { line, shellWords } from '../../../shell-lines.ts';
import type { Schedule, TestRunnerCall, ThisMachine } from '../../test-runner.ts';
import { installedScriptOf } from '../installed-script.ts';
import { type PlacedFiles, Program } from '../program-files.ts';
import TEXT from './driver.program.mjs' with { type: 'text' };

export type Order =
  /** Leaves `listing`, and runs no test. */
  | { readonly step: 'list' }
  /** Runs these files, and leaves `report` and `blob`. */
  | {
      readonly step: 'part';
      readonly units: readonly string[];
      readonly workers: number | undefined;
      readonly schedule: Schedule | undefined;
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

const DRIVER = new Program<Order & { readonly script: string }>('driver.mjs', TEXT);

export function localDriver(call: TestRunnerCall, here: ThisMachine, order: Order): LocalDriver {
  const { node, script } = installedScriptOf(call);
  const placed = DRIVER.placeHere(here, { ...order, script });
  return { ...placed, argv: [...node, placed.path, ...call.args] };
}

export function partLineOf(
  call: TestRunnerCall,
  units: readonly string[],
  workers?: number,
  schedule?: Schedule,
): string {
  const { node, script } = installedScriptOf(call);
  return line(
    DRIVER.placeInPart({ step: 'part', units, workers, schedule, script }),
    shellWords(node),
    `"${DRIVER.pathInPart}"`,
    shellWords(call.args),
  );
}
