import type { InstalledPackage, PrepareStep } from '../../protocol/sync/tree-session.ts';
import { err, ok, type Result } from '../../util/index.ts';
import { differencesOf, differencesText, isIdentical } from '../rules/package-differences.ts';
import type { InstallRequest, TreeRefusal } from '../thread/executor-interface.ts';
import type { ExecutorFiles } from '../thread/executor-operations.ts';
import { labelOf, shortList } from './prepare-texts.ts';

type InstallPlace = Pick<InstallRequest, 'root' | 'shownRoot' | 'env'>;

export class TreePackages {
  readonly #files: Pick<ExecutorFiles, 'readInstall'>;
  readonly #place: InstallPlace;
  /** Only for steps whose result is compared with the origin's (`step.here`). */
  readonly #lastRead = new Map<PrepareStep, readonly InstalledPackage[]>();

  constructor(files: Pick<ExecutorFiles, 'readInstall'>, place: InstallPlace) {
    this.#files = files;
    this.#place = place;
  }

  /**
   * Lists the packages installed in a step's folders. The list is empty if the origin sent none to
   * compare with.
   */
  async read(step: PrepareStep): Promise<readonly InstalledPackage[]> {
    const { here, ...plain } = step;
    if (here === undefined) return [];

    const { packages } = await this.#files.readInstall({
      ...this.#place,
      isTree: true,
      step: plain,
    });
    this.#lastRead.set(step, packages);
    return packages;
  }

  lastRead(step: PrepareStep): readonly InstalledPackage[] {
    return this.#lastRead.get(step) ?? [];
  }

  /**
   * @returns a notice if the packages that were last read differ from the origin's, or a refusal if
   *   they must not
   */
  compareWithOrigin(step: PrepareStep): Result<readonly string[], TreeRefusal> {
    const differences = differencesOf(step.here?.packages ?? [], this.lastRead(step));
    if (differences.length === 0) return ok([]);

    const message = `dependencies there, made by ${labelOf(step)}, differ from those here: ${differencesText(differences)}`;
    if (step.here?.must_match === true)
      return err({ code: 'needs_prepare', message, differs: true });
    return ok([message]);
  }

  /** Names the packages that have changed since they were last read; null if none has. */
  async changesSince(): Promise<string | null> {
    const names: string[] = [];
    for (const [step, before] of this.#lastRead) {
      const changes = differencesOf(before, await this.read(step), isIdentical);
      names.push(...changes.map(({ name }) => name));
    }
    return names.length === 0 ? null : shortList(names);
  }
}
