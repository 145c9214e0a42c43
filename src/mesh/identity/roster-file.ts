// The roster (`trust.json`) has the signed statements that say who belongs to the mesh.
import { rmSync } from 'node:fs';
import { z } from 'zod';
import { readJsonFile, writeJsonFile } from '../../platform/files/json-file.ts';
import {
  meshIdSchema,
  type Statement,
  STATEMENTS_MAX,
  statementSchema,
} from '../../protocol/mesh/trust.ts';
import { MeshError, type MeshId, messageOf, MIB } from '../../util/index.ts';
import type { VerifiedStatement } from '../rules/trust/authority.ts';
import { verifySet } from './signatures.ts';

/** The largest set of statements takes about 5 MiB. */
const ROSTER_BYTES_MAX = 16 * MIB;

const rosterSchema = z.strictObject({
  version: z.literal(1),
  mesh_id: meshIdSchema,
  statements: z.array(statementSchema).min(1).max(STATEMENTS_MAX),
  submit_only: z.boolean().optional(),
});

interface Roster {
  readonly meshId: MeshId;
  readonly statements: readonly VerifiedStatement[];
  /**
   * True after a join with `--submit-only`. Null if not, or in a file of the first release: then
   * the grant decides.
   */
  readonly submitOnly: boolean | null;
}

/**
 * Reads `trust.json` and checks every signature. Null if there is no such file.
 * @throws MeshError `roster_corrupt`
 */
export function loadRoster(path: string): Roster | null {
  const read = readJsonFile(path, rosterSchema, ROSTER_BYTES_MAX);
  if (!read.ok) throw corrupt(path, read.error.what, read.error.cause);
  const roster = read.value;
  if (roster === null) return null;

  const statements = verifySet(roster.statements).genuine;
  const invalidCount = roster.statements.length - statements.length;
  if (invalidCount > 0)
    throw corrupt(path, `holds ${invalidCount} statements that are not signed as they say`);
  if (!statements.some(({ hash }) => hash === roster.mesh_id))
    throw corrupt(path, 'lacks the first statement of its mesh');

  return { meshId: roster.mesh_id, statements, submitOnly: roster.submit_only ?? null };
}

/**
 * Replaces the whole file or nothing. Then it is on the disk, readable by its owner alone.
 * @throws MeshError `io`
 */
export function saveRoster(
  path: string,
  meshId: MeshId,
  statements: readonly Statement[],
  submitOnly: boolean,
): void {
  try {
    // Without the field, the grant decides.
    const submitOnlyField = submitOnly ? { submit_only: true } : {};
    const roster = { version: 1, mesh_id: meshId, ...submitOnlyField, statements };
    writeJsonFile(path, roster, { indent: 1, flush: true });
  } catch (error) {
    const what = `cannot write ${path} (${messageOf(error)})`;
    throw new MeshError(
      'io',
      `${what}. The old file is unchanged. Check its folder's owner and free space`,
      error,
    );
  }
}

export function removeRoster(path: string): void {
  rmSync(path, { force: true });
}

function corrupt(path: string, what: string, cause?: unknown): MeshError {
  const remedy =
    'To go on, restore it from a backup, or move it away: the node then starts as a mesh of one and must be invited again';
  return new MeshError('roster_corrupt', `${path} ${what}. Nothing was changed. ${remedy}`, cause);
}
