import type { z } from 'zod';
import { err, ok, type Result } from '../util/index.ts';
import { queryMessageSchema, type QueryMessage } from './job-query.ts';
import { jobMessageSchema, type JobMessage } from './jobs.ts';
import { memberMessageSchema, type MemberMessage } from './membership.ts';
import { trustMessageSchema, type TrustMessage } from './trust.ts';
import { tunnelMessageSchema, type TunnelMessage } from './ports.ts';
import { treeMessageSchema, type TreeMessage } from './sync/tree-session.ts';

export type PeerMessage =
  | { readonly family: 'member'; readonly message: MemberMessage }
  | { readonly family: 'trust'; readonly message: TrustMessage }
  | { readonly family: 'job'; readonly message: JobMessage }
  | { readonly family: 'query'; readonly message: QueryMessage }
  | { readonly family: 'port'; readonly message: TunnelMessage }
  | { readonly family: 'ws'; readonly message: TreeMessage };

const ISSUE_CHARS_MAX = 200;

/** Parses any control message between two linked nodes. After an error the link should be closed. */
export function parsePeerMessage(json: string): Result<PeerMessage, string> {
  let raw: unknown;
  try {
    raw = JSON.parse(json);
  } catch (error) {
    return err(`not JSON: ${error instanceof Error ? error.message.slice(0, ISSUE_CHARS_MAX) : ''}`);
  }
  // `raw.t` is used only if it is a string: converting other values could throw or exhaust the stack.
  const type = typeof raw === 'object' && raw !== null && 't' in raw && typeof raw.t === 'string' ? raw.t : '';
  switch (type.slice(0, type.indexOf('.'))) {
    case 'member':
      return parseWith(memberMessageSchema, raw, type, (message) => ({ family: 'member', message }));
    case 'trust':
      return parseWith(trustMessageSchema, raw, type, (message) => ({ family: 'trust', message }));
    case 'job':
      return parseWith(jobMessageSchema, raw, type, (message) => ({ family: 'job', message }));
    case 'query':
      return parseWith(queryMessageSchema, raw, type, (message) => ({ family: 'query', message }));
    case 'port':
      return parseWith(tunnelMessageSchema, raw, type, (message) => ({ family: 'port', message }));
    case 'ws':
      return parseWith(treeMessageSchema, raw, type, (message) => ({ family: 'ws', message }));
    default:
      return err(`an unknown message "${type.slice(0, 40)}"`);
  }
}

function parseWith<T>(
  schema: z.ZodType<T>,
  raw: unknown,
  type: string,
  wrap: (message: T) => PeerMessage,
): Result<PeerMessage, string> {
  const result = schema.safeParse(raw);
  if (result.success) return ok(wrap(result.data));
  const issue = result.error.issues[0];
  return err(`${type} at ${issue?.path.join('.') ?? ''}: ${issue?.message ?? ''}`.slice(0, ISSUE_CHARS_MAX));
}
