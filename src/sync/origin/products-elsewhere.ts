// Products that are too large to come home, such as builds, stay on the node that made them. A
// command here that would miss them gets a warning, until a job here has made newer ones.
import type { JobId } from '../../util/index.ts';
import type { Classification } from '../../commands/rules/classify.ts';
import { userFiles } from '../../platform/files/user-files.ts';
import { isInProduct } from '../rules/newest-products.ts';
import { namedPaths } from './job-project.ts';
import type { ProjectRef, ProjectRegistry, RegisteredProject } from './project-registry.ts';

/** The jobs that may make new products of a project whose newest products are on another node. */
export class ProducingJobs {
  readonly #registry: ProjectRegistry;
  readonly #projects = new Map<JobId, ProjectRef>();

  constructor(registry: ProjectRegistry) {
    this.#registry = registry;
  }

  addIfProducing(job: JobId, cwd: string, jobClass: Classification['class']): void {
    const project = this.#registry.withProductsElsewhere(cwd);
    const mayProduce = jobClass === 'heavy' || jobClass === 'other';
    if (project !== undefined && mayProduce) this.#projects.set(job, project);
  }

  /** Forgets a job. If it ran on this machine, the newest products may be here now. */
  async finish(job: JobId, { ranHere }: { readonly ranHere: boolean }): Promise<void> {
    const project = this.#projects.get(job);
    this.#projects.delete(job);
    if (project !== undefined && ranHere) await this.#noteIfProductsAreHere(project);
  }

  /** The products are looked for, since a command that failed may have made none. */
  async #noteIfProductsAreHere(project: ProjectRef): Promise<void> {
    const products = this.#registry.productsAt(project);
    const paths = products?.paths ?? [];
    const areHere = paths.length === 0 || (await userFiles.hasAny(project.root, paths));
    const hasChangedMeanwhile = this.#registry.productsAt(project) !== products;
    if (areHere && !hasChangedMeanwhile) this.#registry.setProductsAt(project, null);
  }
}

/**
 * The warning for a command that stays here, if it seems to use products whose newest version is
 * elsewhere; else null.
 */
export function staleProductsNotice(
  { root, products_at: products }: RegisteredProject,
  cwd: string,
  { class: jobClass, tools, typed }: Pick<Classification, 'class' | 'tools' | 'typed'>,
): string | null {
  if (products === null) return null;

  // Commands that publish use the products without naming them.
  const mayPublish = jobClass === 'bound' && tools.some((tool) => tool !== 'git');
  const namesProduct = namedPaths(typed, root, cwd).some((path) =>
    isInProduct(path, products.paths),
  );
  if (!mayPublish && !namesProduct) return null;
  return `it runs locally, without the project's newest generated files (${products.what}): those here are older, or missing`;
}
