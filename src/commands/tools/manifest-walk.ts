import { basename, dirname, join, relative, resolve } from 'node:path';
import { namesOf } from '../../util/index.ts';
import { pathsIn } from '../../toolchains/forms/setting-values.ts';
import type { Manifest, ToolReads } from '../../toolchains/forms/tool-reads.ts';
import { filesOutside, isInProject } from '../outside-files.ts';
import type { NamedFile } from '../rules/line-needs.ts';
import { BY_AGENT, hasSshAgent, type NeedSearch, type OutsideNeed } from './outside-needs.ts';

const MANIFESTS_MAX = 256;
const LEADS_OUT = /^\/|(?:^|\/)\.\.(?:\/|$)/;

type Manifests = NonNullable<ToolReads['manifests']>;

interface Candidate {
  readonly folder: string;
  readonly name: string;
  /** How it is read. */
  readonly form: Manifest;
}

/**
 * Reads each manifest once, and those that it leads to in the project, such as the members of a
 * workspace.
 */
export class ManifestWalk {
  readonly #search: NeedSearch;
  readonly #seen = new Set<string>();

  constructor(search: NeedSearch) {
    this.#search = search;
  }

  checksIn(folder: string, ofTool: Manifests): Promise<OutsideNeed | null>[] {
    return Object.entries(ofTool).map(([name, form]) =>
      this.#check({ folder, name, form }, ofTool),
    );
  }

  /** The first thing that is not synced, and that this manifest needs, or one that it leads to. */
  async #check(manifest: Candidate, ofTool: Manifests): Promise<OutsideNeed | null> {
    const file = join(manifest.folder, manifest.name);
    const text = await this.#search.reader.text(file);
    if (text === null || this.#seen.has(file) || this.#seen.size >= MANIFESTS_MAX) return null;
    this.#seen.add(file);

    const paths = pathsIn(manifest.form, text).slice(0, MANIFESTS_MAX);
    const outside = await this.#pathsOutside(manifest, paths);
    const shown = relative(this.#search.job.cwd, file);
    if (outside.length > 0)
      return { text: `${shown} names ${namesOf(outside)}, outside the project` };
    if (hasSshAgent(this.#search) && manifest.form.ssh?.test(text) === true)
      return { text: `${shown} names a git repository ${BY_AGENT}` };

    const further = await Promise.all(paths.map((path) => this.#checkAt(path, manifest, ofTool)));
    return further.flat().find((need) => need !== null) ?? null;
  }

  #pathsOutside({ folder, name }: Candidate, paths: readonly string[]): Promise<string[]> {
    // `../packages/*` stands for its folder.
    const files = paths
      .map((path) => path.replace(/\/[^/]*\*.*$/, ''))
      .filter((path) => LEADS_OUT.test(path))
      .flatMap((path) => withExtensions(path, name))
      .map((path): NamedFile => ({ path, access: 'search' }));
    return filesOutside({ ...this.#search.job, cwd: folder }, files);
  }

  async #checkAt(
    path: string,
    from: Candidate,
    ofTool: Manifests,
  ): Promise<(OutsideNeed | null)[]> {
    const place = resolve(from.folder, path);
    if (!isInProject(this.#search.job, place)) return [];

    const folders = path.endsWith('/*') ? await this.#entriesOf(dirname(place)) : [place];
    const name = from.form.leadsTo ?? from.name;
    const inFolders = folders
      .slice(0, MANIFESTS_MAX)
      .map((folder) => ({ folder, name, form: ofTool[name] ?? from.form }));

    const files = from.form.namesFiles ? withExtensions(place, from.name) : [];
    const asFiles = files.map((file) => ({
      folder: dirname(file),
      name: basename(file),
      form: from.form,
    }));
    return Promise.all([...inFolders, ...asFiles].map((one) => this.#check(one, ofTool)));
  }

  async #entriesOf(folder: string): Promise<string[]> {
    return (await this.#search.reader.names(folder)).map((name) => join(folder, name));
  }
}

/** `extends` in a tsconfig.json may leave out the file's extension. */
const withExtensions = (path: string, manifest: string): string[] =>
  manifest.startsWith('tsconfig') && !path.endsWith('.json') ? [path, `${path}.json`] : [path];
