// In a project that pins an older Node.js, as by nvm or mise, that version starts `meshwork`. So this
// file must work in old versions.

/**
 * Replaces this process by a Node.js that can run the program. The PATH stays, so commands still get
 * the project's version. Returns if there is none, or if this version can't replace itself.
 */
export function handOverToNewerNode(cliPath: string): void {
  // find-node.sh starts the program to learn whether this very version runs it.
  if (process.execve === undefined || process.env['MW_NODE_ON_TRIAL'] !== undefined) return;

  const { spawnSync } = process.getBuiltinModule('node:child_process');
  const finder = cliPath.replace(/[^/]*$/, 'find-node.sh');
  const found = spawnSync('/bin/sh', [finder, cliPath, '--version'], { encoding: 'utf8' });
  if (found.status !== 0) return;

  const node = found.stdout.trimEnd();
  process.execve(node, [node, ...process.argv.slice(1)]);
}
