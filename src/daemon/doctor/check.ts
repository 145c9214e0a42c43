import type { Check } from '../../protocol/doctor.ts';

export type Finding = Omit<Check, 'node'>;

/** The id is not known of a node whose daemon does not run, nor where a report has only names. */
export interface CheckedNode {
  readonly name: string;
  readonly id?: string;
}

/**
 * Turns a finding into a check of one node, with its keys in the order of docs/reference/json.md.
 */
export function checkOf(node: CheckedNode, { name, ok, found, remedy }: Finding): Check {
  const check = { name, node: node.name, ok, found, remedy };
  return node.id === undefined ? check : { ...check, node_id: node.id };
}

export const pass = (name: string, found: string): Finding => advice(name, found, null);

/** A finding that is no fault, but has a remedy that is worth applying. */
export function advice(name: string, found: string, remedy: string | null): Finding {
  return { name, ok: true, found, remedy };
}

export function fault(name: string, found: string, remedy: string | null = null): Finding {
  return { name, ok: false, found, remedy };
}

/** Finds the command in a message that has one in backquotes, such as `meshwork restart`. */
export const commandIn = (text: string): string | null => /`([^`]+)`/.exec(text)?.[1] ?? null;
