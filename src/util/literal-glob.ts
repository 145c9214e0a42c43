/** Makes a glob for this path. Braces become `?`, as a `\` does not quote them, so other names may fit, too. */
export function literalGlob(path: string): string {
  const escaped = path.replaceAll(/[*?[\\]/g, String.raw`\$&`).replaceAll(/[{}]/g, '?');
  return escaped.startsWith('!') ? `\\${escaped}` : escaped;
}
