// Fixed limits on a project's files. Settings can only lower them.

export const MANIFEST_ENTRIES_MAX = 1_000_000;
export const TREE_PATH_BYTES_MAX = 4096;
/** A work tree has decisions about at most so many secret files, and as many variables. */
export const DECISIONS_MAX = 4096;
