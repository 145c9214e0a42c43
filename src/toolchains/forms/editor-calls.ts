// The form in which a toolchain says how an editor calls its tools.

/**
 * Behind a shim, such a call runs here at once. Each of `linters` is known to be one with `-`,
 * `--stdin…` or `--lsp`, and needs no entry for that. A command is a program and its subcommand or
 * option, and commas separate commands.
 */
export interface EditorCalls {
  /** Further commands for which those words count. */
  readonly likeLinters?: string;
  /** Language servers, and commands that read stdin by a word of their own. */
  readonly always?: string;
  /** The commands that read stdin unless they get a file, each with its options that take the next word. */
  readonly withoutFile?: Readonly<Record<string, string>>;
}
