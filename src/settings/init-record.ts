// Remembers in which projects `init` has run, and which lines the user has left unticked there.
import { z } from 'zod';
import { readJsonFile, writeJsonFile } from '../platform/files/json-file.ts';
import type { Home } from './home-paths.ts';

/** The project in which `init` has not run for the longest time is forgotten first. */
const PROJECTS_MAX = 256;

const recordSchema = z.array(z.object({ root: z.string(), unticked: z.array(z.string()) }));

/** A damaged file counts as none, since `init` then only shows its usual ticks again. */
function projectsOf(home: Home): z.infer<typeof recordSchema> {
  const read = readJsonFile(home.initRecord, recordSchema);
  return (read.ok ? read.value : null) ?? [];
}

/** Undefined if `init` has not run in that project, or has only printed its plan. */
export const untickedIn = (home: Home, root: string): readonly string[] | undefined =>
  projectsOf(home).find((one) => one.root === root)?.unticked;

export function recordInit(home: Home, root: string, unticked: readonly string[]): void {
  const others = projectsOf(home).filter((one) => one.root !== root);
  writeJsonFile(home.initRecord, [...others, { root, unticked }].slice(-PROJECTS_MAX));
}
