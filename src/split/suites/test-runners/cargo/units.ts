// Joins the units that cargo has started in a listing with what its JSON messages say about their
// targets.
import { basename, dirname, relative, resolve } from 'node:path';
import { z } from 'zod';
import { textIn, UNREADABLE } from '../../../../platform/files/if-there.ts';
import { CannotSplit, type Unit } from '../../test-runner.ts';
import { linesOf } from '../../../shell-lines.ts';
import type { Started } from './report.ts';

const artifactSchema = z.object({
  executable: z.string(),
  manifest_path: z.string(),
  target: z.object({ kind: z.array(z.string()), name: z.string(), src_path: z.string() }),
});
type Artifact = z.infer<typeof artifactSchema>;

/** Cargo selects targets of these kinds by `--KIND NAME`. All other kinds are libraries. */
const NAMED_KINDS = ['bench', 'bin', 'example', 'test'];

export interface CargoUnit extends Unit {
  /** Its place in the order in which cargo starts the units. */
  readonly number: number;
  readonly identity: string;
  /** What cargo prints before it starts the unit. */
  readonly heading: string;
  /** The options that select its target, such as `--test cart`. */
  readonly targetWords: readonly string[];
}

/** What is the same for a unit on every node. The hash in a program's name need not be. */
export const identityOf = (one: Started): string =>
  `${one.kind} ${one.package} ${basename(one.name).replace(/-[0-9a-f]+$/, '')}`;

export const makeupOf = ({ tests }: Started): string | undefined => tests?.join('\n');

/**
 * @param messages what cargo has printed with `--message-format=json`
 * @throws CannotSplit
 */
export function unitsOf(started: readonly Started[], messages: string, cwd: string): CargoUnit[] {
  const artifacts = new Map(
    artifactsIn(messages).map((artifact) => [artifact.executable, artifact]),
  );
  const units = started.map((one, number): CargoUnit => {
    const common = { number, identity: identityOf(one) };
    if (one.kind === 'doctests')
      return {
        ...common,
        id: `${one.package} doctests`,
        heading: `   Doc-tests ${one.name}`,
        targetWords: ['--doc'],
      };
    const artifact = artifacts.get(one.name);
    if (artifact === undefined)
      throw new CannotSplit(`cargo does not say what ${one.name} was built from`);
    return { ...common, ...programOf(one, artifact, cwd) };
  });
  if (new Set(units.map(({ id }) => id)).size < units.length)
    throw new CannotSplit('cargo runs a target more than once');
  return units;
}

/** Macros may print lines of their own between cargo's messages. */
function artifactsIn(messages: string): Artifact[] {
  const lines = linesOf(messages).filter((line) =>
    line.startsWith('{"reason":"compiler-artifact"'),
  );
  return lines.flatMap((line) => artifactSchema.safeParse(JSON.parse(line)).data ?? []);
}

function programOf(
  one: Started,
  artifact: Artifact,
  cwd: string,
): Omit<CargoUnit, 'number' | 'identity'> {
  const { target, executable } = artifact;
  const namedKind = target.kind.find((name) => NAMED_KINDS.includes(name));
  const source = relative(dirname(artifact.manifest_path), target.src_path);
  const what = namedKind === 'test' || namedKind === 'bench' ? source : `unittests ${source}`;
  const makeup = makeupOf(one);
  return {
    id: `${one.package} ${source}`,
    heading: `     Running ${what} (${relative(cwd, executable)})`,
    targetWords: namedKind === undefined ? ['--lib'] : [`--${namedKind}`, target.name],
    sources: sourcesOf(artifact),
    ...(makeup === undefined ? {} : { makeup, tests: one.tests?.length ?? 0, skips: one.ignored }),
  };
}

/**
 * Beside each program, rustc leaves rules for make, with a line `FILE:` for each file that it has
 * read. The first is the target's own file, which shows the folder that they are relative to.
 */
function sourcesOf({ executable, target }: Artifact): string[] {
  const rules = textIn(`${executable}.d`, UNREADABLE) ?? '';
  const files = [...rules.matchAll(/^([^#].*):$/gm)].map(([, file = '']) =>
    file.replaceAll('\\ ', ' '),
  );
  const [first] = files;
  if (first === undefined || !target.src_path.endsWith(first)) return [target.src_path];
  const baseFolder = target.src_path.slice(0, -first.length);
  return files.map((file) => resolve(baseFolder, file));
}
