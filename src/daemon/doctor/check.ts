import type { Check } from '../../protocol/doctor.ts';

export type Finding = Omit<Check, 'node'>;

/** With its keys in the order of docs/cli.md. */
export const checkOf = (node: string, { name, ok, found, remedy }: Finding): Check => ({
  name,
  node,
  ok,
  found,
  remedy,
});

export const well = (name: string, found: string): Finding => ({ name, ok: true, found, remedy: null });

/** No fault, and still worth doing. */
export const advice = (name: string, found: string, remedy: string): Finding => ({ name, ok: true, found, remedy });

export const fault = (name: string, found: string, remedy: string | null = null): Finding => ({
  name,
  ok: false,
  found,
  remedy,
});

/** Finds the command in a message that has one in backquotes, such as `meshwork restart`. */
export const commandIn = (text: string): string | null => /`([^`]+)`/.exec(text)?.[1] ?? null;
