import { z } from 'zod';
import { projectKeySchema } from '../sync/tree-session.ts';
import { PORTS_MAX, portSchema } from './job-spec.ts';

/** Further containers of one attempt are not followed. */
export const CONTAINERS_MAX = 256;
export const CONTAINER_NAME_CHARS_MAX = 255;
export const START_WORDS_MAX = 256;

export const ENGINES = ['docker', 'podman', 'nerdctl'] as const;
export const engineSchema = z.enum(ENGINES);
export type Engine = z.infer<typeof engineSchema>;
export const containerIdSchema = z.string().regex(/^[0-9a-f]{64}$/);

/** Says which of a node's containers belong to an attempt: see `jobs/rules/containers.ts`. */
export const containerSearchSchema = z.object({
  engines: z.array(engineSchema).max(ENGINES.length),
  /** The project in whose tree the attempt runs. */
  project: projectKeySchema.optional(),
  /** The words of the command's `docker run` or `docker start`. */
  start_words: z.array(z.string().max(CONTAINER_NAME_CHARS_MAX)).max(START_WORDS_MAX).optional(),
  /** The attempt follows these containers, and has no others. */
  ids: z.array(containerIdSchema).max(CONTAINERS_MAX).optional(),
});
export type ContainerSearch = z.infer<typeof containerSearchSchema>;

export const foundContainerSchema = z.object({
  engine: engineSchema,
  id: containerIdSchema,
  name: z.string().max(CONTAINER_NAME_CHARS_MAX),
  age_ms: z.number(),
  /** False if it may run in the foreground of a `docker run`. */
  is_detached: z.boolean(),
  /** It mounts a part of the attempt's tree, or its compose file lies there. */
  is_of_tree: z.boolean(),
  /** False if it is known to mount nothing of that tree. */
  may_see_tree: z.boolean().optional(),
  ports: z.array(portSchema).max(PORTS_MAX),
});
export type FoundContainer = z.infer<typeof foundContainerSchema>;
