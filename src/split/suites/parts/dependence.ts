// The ways in which the parts of a suite may depend on each other, so that their results are not
// those of one run, and the words for them.
import type { WriteClash } from '../../../protocol/sync/part-writes.ts';

/** A dependence that a test runner can tell. `[split] independent` overrules it. */
export type ReportedDependence =
  /** A hook that runs after all tests, in their process. It may judge what they have left there. */
  | { readonly kind: 'shared memory'; readonly hook: string }
  /** The plugin may have missed a test that another part has run. */
  | { readonly kind: 'skip by plugin'; readonly plugin: string; readonly unit: string };

export type Dependence =
  | ReportedDependence
  /**
   * A hook that runs after all tests, in another process. It may judge the files that they wrote.
   */
  | { readonly kind: 'teardown'; readonly hook: string; readonly path: string }
  /** No round can tell which of the parts in a cluster's tree has done what to a file. */
  | { readonly kind: 'shared tree'; readonly path: string }
  | { readonly kind: 'files'; readonly clash: WriteClash };

const IF_INDEPENDENT =
  'If its files are independent, `independent = true` under [split] in .meshwork.toml allows a split';

/** Completes the words "it runs whole: ". */
export function describeDependence(dependence: Dependence): string {
  switch (dependence.kind) {
    case 'shared memory':
      return `${dependence.hook} may check what all tests have done. ${IF_INDEPENDENT}`;
    case 'skip by plugin':
      return `${dependence.plugin} skips a test of ${dependence.unit}, perhaps for want of a test in another part. ${IF_INDEPENDENT}`;
    case 'teardown':
      return `${dependence.hook} may check the files of all tests, such as ${dependence.path}. ${IF_INDEPENDENT}`;
    case 'shared tree':
      return `parts that shared a cluster's disk changed ${dependence.path}, and may have destroyed each other's files. From now on a cluster runs one part at a time. If you don't need that file, naming it in .meshworkignore allows more`;
    case 'files':
      return `${describeClash(dependence.clash)}. If you don't need that file, naming it in .meshworkignore allows a split`;
  }
}

/** A split with a teardown gets this notice, since the hook may judge more than the project's files. */
export function teardownNotice(hook: string): string {
  const fact = `each part ran ${hook} for itself, where it saw only that part's tests`;
  const remedy =
    'If it checks nothing, `independent = true` under [split] in .meshwork.toml ends this notice';
  return `${fact}. ${remedy}`;
}

function describeClash({ kind, path }: WriteClash): string {
  if (kind === 'deleted older')
    return `a part deleted ${path}, which another may have written anew`;
  return `a part ${kind} ${path}, which another had written`;
}
