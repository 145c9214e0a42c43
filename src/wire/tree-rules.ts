import { z } from 'zod';

/** What an executor needs to look at its tree by the rules of the project at its origin. */
export const treeRulesSchema = z.object({});
export type TreeRules = z.infer<typeof treeRulesSchema>;
