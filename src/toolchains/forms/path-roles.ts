export type Access =
  /** It reads the path. But the word may also be a pattern, so it counts only if the file exists. */
  | 'search'
  | 'read'
  /** The path is only named: nobody knows whether the program reads or writes it. */
  | 'name'
  | 'write'
  | 'remove'
  /** It changes only the mode. */
  | 'mode'
  /** It changes only the owner, an ACL or other attributes. */
  | 'owner';

export type Role =
  | Access
  /** It names no file. */
  | 'text'
  /** It is a program's text, as after `python -c`, and may have paths in quotes. */
  | 'code'
  /** It becomes the working directory. */
  | 'folder';

/**
 * A role with `*` takes any number of operands. `writes here` takes none: the program also writes
 * into its working directory.
 */
type OperandRole = Role | `${Role}*` | 'writes here';

/**
 * How a program uses its arguments. A field that is named after a role lists the options whose
 * value has that role. An operand such as `of=x` counts as the option `of`.
 */
export interface PathRoles extends Partial<Readonly<Record<Role, readonly string[]>>> {
  /** The roles of the operands in order, such as `read*` and `write` for `cp a b c`. */
  readonly operands: readonly OperandRole[];
  /** These options take the place of the first operand, as `-e` does for the pattern of grep. */
  readonly insteadOfFirstOperand?: readonly string[];
  /** Later variants win. */
  readonly variants?: readonly Variant[];
}

/** What is different if one of some options is given, as with `-i` of sed. */
interface Variant extends Partial<PathRoles> {
  readonly given: readonly string[];
}

export const READS = { operands: ['read*'] } as const;
/** For a compiler with the options of gcc. */
export const LIKE_GCC: PathRoles = {
  ...READS,
  write: ['-MF'],
  read: ['-B', '-T', '-include', '-iquote', '-idirafter', '-isysroot'],
};
/** For a tool with subcommands, which `-C` moves to another folder. */
export const LIKE_GO: PathRoles = {
  operands: ['name*'],
  folder: ['-C'],
  text: ['-run', '-bench', '-skip', '-ldflags'],
};
/** For an interpreter, which runs a file, or the code after `-c` or `-e`. */
export const LIKE_PYTHON: PathRoles = {
  operands: ['read', 'name*'],
  insteadOfFirstOperand: ['-c', '-e', '-p', '-r', '-m', '--eval'],
  code: ['-c', '-e', '-p', '-r', '--eval'],
  text: ['-m', '-W', '-X'],
};
/** For a build tool with the options `-C` and `-f`. */
export const LIKE_MAKE: PathRoles = {
  operands: ['name*'],
  folder: ['-C', '--directory'],
  read: ['-f', '--file', '--makefile'],
  text: ['-o'],
};
