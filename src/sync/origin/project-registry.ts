// What the scheduler remembers about each project: which nodes have a tree of it, which node has
// its newest products or container images, and which nodes have installed its dependencies.
import { z } from 'zod';
import {
  holdsPath,
  type Logger,
  namesOf,
  type NodeId,
  RecentMap,
  tryOrWarn,
} from '../../util/index.ts';
import { readJsonFile, writeJsonFile } from '../../platform/files/json-file.ts';
import { PATH_CHARS_MAX } from '../../protocol/jobs/job-spec.ts';
import { projectKeySchema } from '../../protocol/sync/tree-session.ts';
import { nodeIdSchema } from '../../protocol/mesh/trust.ts';
import type { Project } from '../thread/executor-interface.ts';
import type { TreeTerms } from '../thread/origin-interface.ts';

export const PROJECTS_MAX = 256;
export const NODES_MAX = 32;
const WHAT_CHARS_MAX = 500;
const PRODUCTS_MAX = 64;
const PRODUCTS_NAMED_MAX = 3;
const OF_CHECKS = 'products of checks';

const factsSchema = z.strictObject({
  key: projectKeySchema,
  root: z.string().max(PATH_CHARS_MAX),
  /** The git folder of the repository, if this is one of its linked work trees. */
  repository: z.string().max(PATH_CHARS_MAX).optional(),
  /**
   * `OF_CHECKS` if only checks have left the products. Stored files may have other values. It has
   * this name since 2.1.0, to which a failed upgrade goes back, refuses unknown keys.
   */
  place: z.unknown().optional(),
  /**
   * An entry for each node that has a tree of the project, in the order in which they were noted.
   * `manifest` holds its `SentInstalls` as words, under a name that 2.1.0 accepts. Stored files may
   * have one hash there, which reads as none.
   */
  warm: z
    .array(z.strictObject({ node: nodeIdSchema, manifest: z.string().optional() }))
    .max(NODES_MAX),
  /**
   * The node with the newest ignored products of the project; null if they are here, or if there
   * are none.
   */
  products_at: z
    .strictObject({
      node: nodeIdSchema,
      what: z.string().max(WHAT_CHARS_MAX),
      /**
       * The topmost ignored folders and files that jobs left on that node, relative to the root.
       */
      paths: z.array(z.string().max(PATH_CHARS_MAX)).max(PRODUCTS_MAX),
    })
    .nullable(),
  /** The node on which container commands of the project have left their images. */
  images_at: nodeIdSchema.optional(),
  /**
   * One `installFingerprint` for each node and set of commands that has prepared the project, the
   * latest last.
   */
  prepared: z.array(z.string().max(64)).max(NODES_MAX).optional(),
});
export type ProductsAt = NonNullable<z.infer<typeof factsSchema>['products_at']>;
export type RegisteredProject = z.infer<typeof factsSchema>;
export type WorkTree = RegisteredProject & { readonly repository: string };
export type ProjectRef = Pick<Project, 'key' | 'root'>;
/** The dependencies that a tree was sent, and on which day since 1970 it was last filled. */
interface SentInstalls {
  readonly day: number;
  readonly prints: readonly string[];
}
/** What this daemon knows of a work tree's folder since its start. */
interface Sighting {
  /** When the folder was last seen; 0 if never. */
  seenMs: number;
  /**
   * The nodes that were once told that it is missing, with what they were told last. They may have
   * kept their trees, so they have to learn what becomes of it.
   */
  readonly told: Map<NodeId, 'missing' | 'back'>;
}
const fileSchema = z.array(factsSchema).max(PROJECTS_MAX);

/** The nodes that have a tree of the project, in the order in which they were noted. */
export const nodesWithTreeOf = ({ warm }: RegisteredProject): NodeId[] =>
  warm.map(({ node }) => node);

const treeOn = ({ warm }: RegisteredProject, node: NodeId) =>
  warm.find((tree) => tree.node === node);

export class ProjectRegistry {
  readonly #path: string;
  readonly #log: Logger;
  readonly #projects = new RecentMap<string, RegisteredProject>(PROJECTS_MAX);
  readonly #sightings = new RecentMap<string, Sighting>(PROJECTS_MAX);
  #lastSavedKey: string | null = null;

  /** Never throws: without this file jobs take longer, but stay correct. */
  constructor(path: string, log: Logger) {
    this.#path = path;
    this.#log = log;
    const read = readJsonFile(path, fileSchema);
    if (read.ok) for (const facts of read.value ?? []) this.#projects.set(facts.key, facts);
    else log.warn('what was known of projects is lost', { path, error: read.error.what });
  }

  nodesWithTree({ key }: ProjectRef): readonly NodeId[] {
    const facts = this.#projects.get(key);
    return facts === undefined ? [] : nodesWithTreeOf(facts);
  }

  /** Of the projects with a tree on the node, the one about which something was noted last. */
  latestWithTreeOn(node: NodeId): RegisteredProject | undefined {
    return this.all.findLast((facts) => nodesWithTreeOf(facts).includes(node));
  }

  /** The project about which something was noted last comes last. */
  get all(): readonly RegisteredProject[] {
    return [...this.#projects.values()];
  }

  /** The nodes that have a tree of any project. A node is listed once for each project. */
  get nodes(): readonly NodeId[] {
    return this.all.flatMap(nodesWithTreeOf);
  }

  /** The linked git work trees, removed ones included. */
  get workTrees(): WorkTree[] {
    return this.all.flatMap(({ repository, ...facts }) =>
      repository === undefined ? [] : { ...facts, repository },
    );
  }

  /** A work tree gets a store here even if no node ever takes its files. */
  noteRepository(project: ProjectRef, repository: string | undefined): void {
    const facts = this.#factsOf(project);
    if (facts.repository !== repository) this.#save({ ...facts, repository });
  }

  sightingOf({ key }: ProjectRef): Sighting {
    return this.#sightings.getOrCreate(key, () => ({ seenMs: 0, told: new Map() }));
  }

  noteTreeRemoved({ key }: ProjectRef, node: NodeId): void {
    const facts = this.#projects.get(key);
    if (facts !== undefined)
      this.#save({ ...facts, warm: facts.warm.filter((tree) => tree.node !== node) });
  }

  forget({ key }: ProjectRef): void {
    if (!this.#projects.has(key)) return;
    this.#projects.delete(key);
    this.#write();
  }

  imagesAt({ key }: ProjectRef): NodeId | null {
    return this.#projects.get(key)?.images_at ?? null;
  }

  /**
   * Notes that a container command runs on that node. Only one that builds images replaces a node
   * noted earlier.
   */
  noteContainers(
    project: ProjectRef,
    node: NodeId,
    { makesImages }: { readonly makesImages: boolean },
  ): void {
    const notedNode = this.imagesAt(project);
    if (notedNode === null || (makesImages && notedNode !== node))
      this.#save({ ...this.#factsOf(project), images_at: node });
  }

  hasPrepared({ key }: ProjectRef, fingerprint: string): boolean {
    const fingerprints = this.#projects.get(key)?.prepared ?? [];
    return fingerprints.includes(fingerprint);
  }

  notePrepared(project: ProjectRef, fingerprint: string): void {
    if (this.hasPrepared(project, fingerprint)) return;
    const facts = this.#factsOf(project);
    this.#save({ ...facts, prepared: [...(facts.prepared ?? []), fingerprint].slice(-NODES_MAX) });
  }

  productsAt({ key }: ProjectRef): ProductsAt | null {
    return this.#projects.get(key)?.products_at ?? null;
  }

  /** Whether only checks have left the products of `productsAt`, and only for their size. */
  areProductsOfChecks({ key }: ProjectRef): boolean {
    return this.#projects.get(key)?.place === OF_CHECKS;
  }

  productsOn(project: ProjectRef, node: NodeId): readonly string[] {
    const at = this.productsAt(project);
    return at?.node === node ? at.paths : [];
  }

  /** Notes that these products, and no others, stay on the tree's node. */
  noteProducts(
    { scan: { project }, node, nodeName }: TreeTerms,
    paths: readonly string[],
    areOfChecks = false,
  ): void {
    if (paths.length === 0) {
      if (this.productsAt(project)?.node === node) this.setProductsAt(project, null);
      return;
    }

    const arePathsKnown = paths.join() === this.productsOn(project, node).join();
    if (arePathsKnown && areOfChecks === this.areProductsOfChecks(project)) return;
    const what = `${namesOf(paths, paths.length, PRODUCTS_NAMED_MAX)} on ${nodeName}`;
    this.setProductsAt(project, { node, what, paths: [...paths] }, areOfChecks);
  }

  /**
   * Finds the project around a directory here, if jobs left its newest products, such as builds, on
   * another node.
   */
  withProductsElsewhere(cwd: string): RegisteredProject | undefined {
    return this.all.find(({ root, products_at: at }) => at !== null && holdsPath(root, cwd));
  }

  /**
   * Notes that the node has a tree of the project.
   * @param repository the repository's git folder, if the project is one of its linked work trees
   */
  noteSent(project: ProjectRef, node: NodeId, repository?: string): void {
    const facts = { ...this.#factsOf(project), repository };
    // Most jobs change nothing here. Writing the file would hold up the daemon for milliseconds.
    if (this.#lastSavedKey === project.key && nodesWithTreeOf(facts).includes(node)) return;
    this.#saveWithTree(facts, treeOn(facts, node) ?? { node });
  }

  noteInstalls(project: ProjectRef, node: NodeId, { day, prints }: SentInstalls): void {
    const facts = this.#factsOf(project);
    const manifest = prints.length === 0 ? undefined : [day, ...prints].join(' ');
    if (manifest !== treeOn(facts, node)?.manifest) this.#saveWithTree(facts, { node, manifest });
  }

  /** What the node's trees of all other projects were sent. */
  installsOfOthers({ key }: ProjectRef, node: NodeId): SentInstalls[] {
    const others = this.all.filter((facts) => facts.key !== key);
    return others.map((facts) => {
      const [day, ...prints] = treeOn(facts, node)?.manifest?.split(' ') ?? [];
      return { day: Number(day), prints };
    });
  }

  #saveWithTree(facts: RegisteredProject, tree: RegisteredProject['warm'][number]): void {
    const otherTrees = facts.warm.filter(({ node }) => node !== tree.node);
    this.#save({ ...facts, warm: [...otherTrees, tree].slice(-NODES_MAX) });
  }

  setProductsAt(project: ProjectRef, at: ProductsAt | null, areOfChecks = false): void {
    const facts = { ...this.#factsOf(project), place: areOfChecks ? OF_CHECKS : undefined };
    if (at === null) return this.#save({ ...facts, products_at: null });
    // The values come from another node. If they broke the schema, the whole file could not be read
    // again.
    const paths = at.paths.filter((path) => path.length <= PATH_CHARS_MAX).slice(0, PRODUCTS_MAX);
    const what = at.what.slice(0, WHAT_CHARS_MAX);
    this.#save({ ...facts, products_at: { node: at.node, what, paths } });
  }

  #factsOf({ key, root }: ProjectRef): RegisteredProject {
    return this.#projects.get(key) ?? { key, root, warm: [], products_at: null };
  }

  #save(facts: RegisteredProject): void {
    this.#projects.set(facts.key, facts);
    this.#lastSavedKey = facts.key;
    this.#write();
  }

  /** If the file can't be written, the facts stay in memory, and a warning is logged. */
  #write(): void {
    tryOrWarn(this.#log, 'what is known of projects cannot be written', {}, () =>
      writeJsonFile(this.#path, this.all, { indent: 1, makesFolder: true }),
    );
  }
}
