// Tells which agent makes a call, and where it works. One server may serve several agents, each in
// a work tree of its own.
import { isAbsolute } from 'node:path';
import { z } from 'zod';
import { RecentMap } from '../../util/index.ts';
import { sessionOf, sessionOfAgent } from '../../client/job-spec.ts';

export interface Caller {
  /** Its jobs are submitted under this name. */
  readonly session: string;
  /** Where it works; null if the client has not told that. */
  readonly place: CallersPlace | null;
}

export type CallersPlace =
  | { readonly kind: 'directory'; readonly path: string }
  /** Only the top of its work tree is known. */
  | { readonly kind: 'work tree'; readonly path: string };

/** A call follows its announcement at once, unless the user is asked first or refuses it. */
const ANNOUNCED_MAX = 1024;

/** Claude Code leaves a placeholder such as `${agent_id}` as it is, or empty, if it has no value. */
const idOrNone = z
  .string()
  .regex(/^[\w-]+$/)
  .optional()
  .catch(undefined);

const announcementSchema = z.object({
  tool_use_id: z.string(),
  cwd: z.string().refine(isAbsolute),
  session_id: idOrNone,
  agent_id: idOrNone,
});

const claudeMetaSchema = z.object({ 'claudecode/toolUseId': z.string() });

const codexMetaSchema = z.object({
  threadId: idOrNone,
  'x-codex-turn-metadata': z
    .object({ thread_id: idOrNone, workspaces: z.record(z.string(), z.unknown()).optional() })
    .optional(),
});

export class Callers {
  readonly #announced = new RecentMap<string, Caller>(ANNOUNCED_MAX);
  readonly #ownSession: string;

  /** @param env the server's own */
  constructor(env: NodeJS.ProcessEnv) {
    this.#ownSession = sessionOf(env, `mcp:${process.pid}`);
  }

  /**
   * Takes the word of the plugin's hook on who makes the next call, which Claude Code tells only to
   * hooks. A call whose announcement is not understood counts as unannounced.
   */
  announce(event: unknown): void {
    const { data: told } = announcementSchema.safeParse(event);
    if (told === undefined) return;

    const session =
      told.session_id === undefined
        ? this.#ownSession
        : sessionOfAgent('claude', told.session_id, told.agent_id);
    this.#announced.set(told.tool_use_id, {
      session,
      place: { kind: 'directory', path: told.cwd },
    });
  }

  /** @param meta what the client has sent beside the call's arguments */
  callerOf(meta: unknown): Caller {
    const unannounced = { session: this.#ownSession, place: null };
    return this.#callerInClaude(meta) ?? callerInCodex(meta) ?? unannounced;
  }

  #callerInClaude(meta: unknown): Caller | undefined {
    const toolUse = claudeMetaSchema.safeParse(meta).data?.['claudecode/toolUseId'];
    return toolUse === undefined ? undefined : this.#announced.get(toolUse);
  }
}

function callerInCodex(meta: unknown): Caller | undefined {
  const { data: told } = codexMetaSchema.safeParse(meta);
  const turn = told?.['x-codex-turn-metadata'];
  const thread = told?.threadId ?? turn?.thread_id;
  if (thread === undefined) return undefined;

  const [workTree, ...others] = Object.keys(turn?.workspaces ?? {}).filter(isAbsolute);
  const hasOneWorkTree = workTree !== undefined && others.length === 0;
  return {
    session: sessionOfAgent('codex', thread),
    place: hasOneWorkTree ? { kind: 'work tree', path: workTree } : null,
  };
}
