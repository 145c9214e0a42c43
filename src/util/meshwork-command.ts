let ownHome: string | null = null;

/** Told once a process knows whose node it works for. `folder` is quoted; null: the usual MESHWORK_HOME. */
export function nameOwnHome(folder: string | null): void {
  ownHome = folder;
}

/** For another thread, which has to be told, too. */
export const namedOwnHome = (): string | null => ownHome;

/** A command to suggest to people at this node: `words` follow `meshwork`, then `--home` if it needs that. */
export const ownCommand = (words: string): string =>
  `meshwork ${ownHome === null ? words : words.replace(/ -- |$/, (end) => ` --home ${ownHome}${end}`)}`;
