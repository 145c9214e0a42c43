import type { z } from 'zod';
import { err, isTable, messageOf, ok, type Result } from '../util/index.ts';
import { doublesMessageSchema } from './mesh/doubles.ts';
import { queryMessageSchema } from './jobs/job-query.ts';
import { jobMessageSchema } from './jobs/jobs.ts';
import { memberMessageSchema } from './mesh/membership.ts';
import { trustMessageSchema } from './mesh/trust.ts';
import { tunnelMessageSchema } from './ports.ts';
import { treeMessageSchema } from './sync/tree-session.ts';

/** The schema of each family of messages. A message's type begins with its family and a dot. */
export const FAMILIES = {
  member: memberMessageSchema,
  doubles: doublesMessageSchema,
  trust: trustMessageSchema,
  job: jobMessageSchema,
  query: queryMessageSchema,
  port: tunnelMessageSchema,
  ws: treeMessageSchema,
};
type Family = keyof typeof FAMILIES;
type PeerMessage = {
  [F in Family]: { family: F; message: z.infer<(typeof FAMILIES)[F]> };
}[Family];

const isFamily = (name: string): name is Family => Object.hasOwn(FAMILIES, name);

const ISSUE_CHARS_MAX = 200;
const SHOWN_TYPE_CHARS_MAX = 40;

/**
 * Parses any control message between two linked nodes. After an error the link should be closed.
 */
export function parsePeerMessage(json: string): Result<PeerMessage, string> {
  let raw: unknown;
  try {
    raw = JSON.parse(json);
  } catch (error) {
    return err(`not JSON: ${messageOf(error).slice(0, ISSUE_CHARS_MAX)}`);
  }
  // `raw.t` is used only if it is a string: converting other values could throw or exhaust the
  // stack.
  const type = isTable(raw) && typeof raw['t'] === 'string' ? raw['t'] : '';
  const family = type.slice(0, type.indexOf('.'));
  if (!isFamily(family)) return err(`an unknown message "${type.slice(0, SHOWN_TYPE_CHARS_MAX)}"`);
  const result = FAMILIES[family].safeParse(raw);
  if (result.success) return ok({ family, message: result.data } as PeerMessage);
  const issue = result.error.issues[0];
  return err(
    `${type} at ${issue?.path.join('.') ?? ''}: ${issue?.message ?? ''}`.slice(0, ISSUE_CHARS_MAX),
  );
}
