// The files that `junit` of `[split]` names. Parts take theirs out of the tree, since they may
// write the same ones. At the end, the reports of all parts are put where the whole run would have
// left them.
import { existsSync, mkdirSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, normalize } from 'node:path';
import {
  append,
  fitsWildcards,
  holdsPath,
  literalGlob,
  quoteWord,
} from '../../../../util/index.ts';
import { ifThere, UNREADABLE } from '../../../../platform/files/if-there.ts';
import { withParents } from '../../../../platform/files/with-parents.ts';
import { SYNC_GLOBS_MAX } from '../../../../protocol/jobs/job-spec.ts';
import { junitOf } from '../../junit.ts';
import { CannotSplit, type TestCase, type ThisMachine } from '../../test-runner.ts';
import { linesOf } from '../../../shell-lines.ts';
import type { JunitFile } from './results.ts';

/** The user's own globs need room, too. */
const OWN_GLOBS_MAX = SYNC_GLOBS_MAX / 2;
const JUNIT_ELEMENT = /<test(?:suite|case)/;

export const mergedJunitOf = (cases: readonly TestCase[]): string =>
  junitOf(cases.map((test) => ({ ...test, node: '' })));

export class ReportPattern {
  readonly #root: string;
  readonly #pattern: string;

  /** @param pattern a path in which `*` stands for any characters of a name */
  constructor(root: string, pattern: string) {
    this.#root = root;
    this.#pattern = normalize(pattern);
  }

  /** Null if the pattern has a `*`. */
  get onlyFile(): string | null {
    return this.#pattern.includes('*') ? null : this.#pattern;
  }

  get forShell(): string {
    return `./${this.#pattern.replaceAll(/[^*]+/g, quoteWord)}`;
  }

  /**
   * Globs that keep reports from travelling. Other files that fit the pattern, such as pom.xml,
   * have to travel.
   */
  async ownFiles(here: ThisMachine): Promise<string[]> {
    const glob = this.#pattern.replaceAll(/[^*]+/g, literalGlob);
    if (this.onlyFile !== null) return [glob];
    const { stdout } = await here.ask(['sh', '-c', `printf '%s\\n' ${this.forShell}`]);
    const paths = linesOf(stdout).map((path) => normalize(path));
    const reports = paths.filter((path) => this.#isFreeForReport(path));
    if (reports.length === paths.length) return [glob];
    if (reports.length > OWN_GLOBS_MAX)
      throw new CannotSplit('`junit` of [split] fits other files beside many reports');
    return reports.map(literalGlob);
  }

  /**
   * A file that one part wrote stays as it is. Those that several wrote are merged.
   * @throws CannotSplit
   */
  writeAll(files: readonly JunitFile[]): void {
    const byPath = new Map<string, JunitFile[]>();
    for (const file of files) append(byPath, file.path, file);
    for (const [path, versions] of byPath) {
      if (!this.#mayWrite(path)) throw new CannotSplit(`a part's report can't be put at ${path}`);
      const only = versions.length === 1 ? versions[0] : undefined;
      mkdirSync(dirname(join(this.#root, path)), { recursive: true });
      // A link in the report's place is replaced, and not followed.
      rmSync(join(this.#root, path), { force: true });
      writeFileSync(
        join(this.#root, path),
        only?.content ?? mergedJunitOf(versions.flatMap(({ cases }) => cases)),
      );
    }
  }

  /**
   * Another node has named the path, so it has to fit the pattern, stay in the project, and replace
   * only a report.
   */
  #mayWrite(path: string): boolean {
    // With as many slashes as the pattern has, no `*` can stand for one.
    const hasItsDepth = path.split('/').length === this.#pattern.split('/').length;
    const nearestExisting =
      withParents(join(this.#root, path)).find((one) => existsSync(one)) ?? '/';
    return (
      hasItsDepth &&
      fitsWildcards(this.#pattern, path) &&
      holdsPath(this.#root, realpathSync(nearestExisting)) &&
      this.#isFreeForReport(path)
    );
  }

  #isFreeForReport(path: string): boolean {
    const file = join(this.#root, path);
    if (!existsSync(file)) return true;
    const text = ifThere(() => readFileSync(file, 'latin1'), [...UNREADABLE, 'EISDIR']) ?? '';
    // Without its zero bytes, a report in UTF-16 matches, too.
    return JUNIT_ELEMENT.test(text.replaceAll('\0', ''));
  }
}
