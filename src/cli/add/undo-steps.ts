import { fileFault } from '../../platform/files/file-fault.ts';
import { messageOf, withSequel } from '../../util/index.ts';

interface UndoStep {
  /** What stays there if the step fails, such as `its node`. */
  readonly what: string;
  readonly act: () => Promise<unknown>;
}

export class UndoSteps {
  /** In the order in which they run. */
  readonly #steps: UndoStep[] = [];

  get isEmpty(): boolean {
    return this.#steps.length === 0;
  }

  /** Adds a step that runs before all that were added earlier. */
  add(what: string, act: UndoStep['act']): void {
    this.#steps.unshift({ what, act });
  }

  addAsLast(what: string, act: UndoStep['act']): void {
    this.#steps.push({ what, act });
  }

  /**
   * Runs all steps, even if some fail.
   * @returns what could not be undone, each with the reason
   */
  async run(): Promise<string[]> {
    const notUndone: string[] = [];
    for (const { what, act } of this.#steps)
      await act().catch((why: unknown) => notUndone.push(`${what} (${messageOf(why)})`));
    return notUndone;
  }
}

/** @returns the error for the user, with the state of the machine */
export async function undoAfter(
  fault: unknown,
  {
    host,
    undo,
    stop,
  }: { readonly host: string; readonly undo: UndoSteps; readonly stop: AbortSignal },
): Promise<unknown> {
  // Ctrl-C also kills each ssh process, which may fail the step first. Report the interruption, not
  // that failure.
  const error: unknown = stop.aborted ? stop.reason : fault;
  const notUndone = await undo.run();
  if (undo.isEmpty && !stop.aborted) return error;

  const state =
    notUndone.length === 0
      ? `${host} is as it was`
      : `at ${host} this could not be undone: ${notUndone.join(', ')}`;
  return withSequel(fileFault(error, "MESHWORK_HOME's disk") ?? error, state);
}
