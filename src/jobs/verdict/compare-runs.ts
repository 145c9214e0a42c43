export interface Run {
  /** Null unless it has exited. */
  readonly exitCode: number | null;
  /** The counts that its summaries have. Absent if its output was not read. */
  readonly tests?: Readonly<Partial<Record<(typeof COUNTS)[number], number | null>>> | undefined;
  /** By path, a hash of what it has left of a source. Those that it has not changed may be left out. */
  readonly sources: ReadonlyMap<string, string>;
}

const COUNTS = ['ran', 'passed', 'failed', 'skipped'] as const;

interface Both<T> {
  readonly first: T | null;
  readonly second: T | null;
}

export type Difference =
  | ({ readonly kind: 'exit code' } & Both<number>)
  | ({ readonly kind: 'tests'; readonly count: (typeof COUNTS)[number] } & Both<number>)
  | ({ readonly kind: 'source'; readonly path: string } & Both<string>);

/** The list is empty if they agree. It says nothing about products, which seldom are the same. */
export function compareRuns(first: Run, second: Run): Difference[] {
  const both = <T>(valueOf: (run: Run) => T | null | undefined): Both<T> => ({
    first: valueOf(first) ?? null,
    second: valueOf(second) ?? null,
  });
  const counts = first.tests === undefined || second.tests === undefined ? [] : COUNTS;
  const paths = [...new Set([...first.sources.keys(), ...second.sources.keys()])].sort();

  const compared: Difference[] = [
    { kind: 'exit code', ...both(({ exitCode }) => exitCode) },
    ...counts.map((count): Difference => ({
      kind: 'tests',
      count,
      ...both(({ tests }) => tests?.[count]),
    })),
    ...paths.map((path): Difference => ({
      kind: 'source',
      path,
      ...both(({ sources }) => sources.get(path)),
    })),
  ];
  return compared.filter((one) => one.first !== one.second);
}
