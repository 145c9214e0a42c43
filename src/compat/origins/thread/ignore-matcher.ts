import type { IgnoreRules } from '../../../protocol/sync/tree-session.ts';
import { Patterns } from '../../../sync/patterns/ignore-matcher.ts';

/** Decides which paths of a tree are ignored, by the rules that an old origin sent and the tree's .gitignore files. */
export class IgnoreMatcher {
  readonly #project = new Patterns();
  /** By their top folders, the deepest first. A repository within another follows only its own rules. */
  readonly #repositories: readonly (readonly [top: string, rules: Patterns])[];

  /** @param isGit true if .gitignore files count @param rules what counts besides those files */
  constructor(isGit: boolean, rules: IgnoreRules) {
    const repositories = new Map(isGit ? [['', new Patterns()]] : []);
    for (const { folder, text, source } of rules) {
      if (source === 'project') this.#project.add(folder, text);
      else repositories.set(folder, (repositories.get(folder) ?? new Patterns()).add(folder, text));
    }
    this.#repositories = [...repositories].toSorted(([one], [other]) => other.length - one.length);
  }

  /** Adds a .gitignore file that was found on the way. Call it before asking about anything in that folder. */
  learnGitignore(folder: string, text: string): void {
    this.#repositoryOf(`${folder}/`)?.add(folder, text);
  }

  /** True if git's rules or the project's own ignore the path or a folder above it. */
  isIgnored(path: string, isFolder: boolean): boolean {
    return this.isLeftOut(path, isFolder) || this.#repositoryOf(path)?.match(path, isFolder) === true;
  }

  /** True if the project's own rules leave the path out: .meshworkignore, options, defaults. */
  isLeftOut(path: string, isFolder: boolean): boolean {
    return this.#project.match(path, isFolder);
  }

  #repositoryOf(path: string): Patterns | undefined {
    return this.#repositories.find(([top]) => top === '' || path.startsWith(`${top}/`))?.[1];
  }
}
