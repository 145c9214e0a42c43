// What a tree's note says of the install steps that have run in it, and the hashes by which a step
// is known to be up to date.
import { hash as digest } from 'node:crypto';
import { stat } from 'node:fs/promises';
import { z } from 'zod';
import { isJobId, parseJson } from '../../util/index.ts';
import { isProvidedBy } from '../../toolchains/tables/managed-tools.ts';
import type { NodeProbe } from '../../platform/machine/system-probe.ts';
import { findExecutable } from '../../platform/machine/path-scan.ts';
import { recipeOf } from '../rules/dependency-recipes.ts';
import { whenThere } from '../../platform/files/if-there.ts';
import {
  type InstalledPackage,
  PREPARE_INPUTS_MAX,
  type PrepareStep,
} from '../../protocol/sync/tree-session.ts';

/**
 * A note of this name beside each tree records which install steps ran in the tree, and on which
 * inputs.
 */
export const NOTE = 'prepare';
export const ENTRIES_MAX = 64;

const entrySchema = z.strictObject({
  key: z.string().max(64),
  /** A hash of the step's inputs, from `stampOf`. */
  stamp: z.string().max(64),
  /**
   * The absolute path that commands saw the root at. A Python environment, for example, works at no
   * other path.
   */
  tree: z.string(),
  /**
   * The paths of `makes` that existed after the step. If one is missing later, the step runs again.
   */
  made: z.array(z.string()).max(PREPARE_INPUTS_MAX),
  /** The fingerprint of the origin's install at that time. */
  print: z.string().max(64).optional(),
  /** A hash of the packages that the step left. */
  left: z.string().max(64).optional(),
});
const noteSchema = z.strictObject({
  v: z.literal(1),
  /**
   * A step that has begun in the folder `tree`, and the job that runs it. A stored note may
   * lack `key`.
   */
  begun: z
    .strictObject({
      job: z.string().refine(isJobId),
      tree: z.string(),
      key: z.string().max(64).optional(),
    })
    .nullable(),
  entries: z.array(entrySchema).max(ENTRIES_MAX),
});
export type NoteEntry = z.infer<typeof entrySchema>;
export type PrepareNote = z.infer<typeof noteSchema>;
export const NO_NOTE: PrepareNote = { v: 1, begun: null, entries: [] };

/** A missing note is an empty one, and a damaged one is null. */
export function parseNote(text: string | null): PrepareNote | null {
  return text === null ? NO_NOTE : (noteSchema.safeParse(parseJson(text)).data ?? null);
}

export const keyOf = (step: PrepareStep): string => hash([step.folder, step.run]);

export const entryOf = (note: PrepareNote | null, step: PrepareStep): NoteEntry | undefined =>
  note?.entries.find(({ key }) => key === keyOf(step));

/**
 * A hash of the installed packages. Generated files don't count, since some commands write them at
 * every run.
 */
export const packagesHash = (packages: readonly InstalledPackage[]): string =>
  hash(
    packages.filter(({ kind }) => kind !== 'generated').map(({ name, version }) => [name, version]),
  );

interface StampContext {
  readonly root: string;
  /** The PATH in which the step finds its tools. */
  readonly path: string;
  readonly digests: readonly (string | null)[];
  readonly probe: Pick<NodeProbe, 'facts' | 'whenProbed'>;
  /** The tool versions that version managers give to the job, such as `node@22.1.0`. */
  readonly managedTools: readonly string[];
}

/**
 * A step's "stamp": a hash of all that decides what the step makes. If it has changed, the step
 * must run again.
 */
export async function stampOf(step: PrepareStep, context: StampContext): Promise<string> {
  const { root, path, digests, probe, managedTools } = context;
  // Wait for the tool versions, which are read after the node starts. Without them the stamp would
  // differ.
  await probe.whenProbed();
  const { os, arch, tools } = probe.facts();
  const versionOf = async (tool: string): Promise<string> => {
    if (tool === '') return '';
    const ofVersionManager = managedTools.find((name) => isProvidedBy([name], tool));
    return ofVersionManager || tools[tool] || toolFileOf(tool, path);
  };

  const recipe = recipeOf(step);
  const inputs = step.inputs.map((input, at) => [input, digests[at] ?? null]);
  const machine = [os, arch, await versionOf(step.tool), await versionOf(recipe?.runtime ?? '')];
  const worksAtAnyPath = recipe?.copy === 'works';
  return hash([step.run, step.folder, inputs, machine, worksAtAnyPath ? '' : root]);
}

/**
 * Describes the file of a tool whose version is not known. The result is empty if the tool is
 * missing.
 */
async function toolFileOf(tool: string, path: string): Promise<string> {
  const file = await findExecutable(tool, path);
  const stats = file === null ? null : await whenThere(stat(file));
  return stats === null ? '' : `${file} ${stats.ino} ${stats.size} ${stats.mtimeMs}`;
}

const hash = (value: unknown): string => digest('sha256', JSON.stringify(value), 'hex');
