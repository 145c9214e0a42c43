// Leaves out flags of V8 that a Node.js does not know, since it would not start with them. With
// `--version` it checks its flags and ends at once, after about 10 ms (measured).
import { withoutNodeVariables } from '../own-node/node-variables.ts';
import { runProgram } from '../run-program.ts';

const PROBE_MS_MAX = 3000;

/** Those of `flags` that `node` does not refuse. Without an answer, a flag stays. */
export async function acceptedFlags(node: string, flags: readonly string[]): Promise<string[]> {
  const end = await runProgram({
    file: node,
    args: [...flags, '--version'],
    env: withoutNodeVariables(process.env),
    timeoutMs: PROBE_MS_MAX,
    isUrgent: true,
  });
  if (end.kind !== 'exited' || end.code === 0) return [...flags];
  if (flags.length <= 1) return [];
  return (await Promise.all(flags.map((flag) => acceptedFlags(node, [flag])))).flat();
}

/**
 * Commands of `sh` that start `$node` with the accepted flags and the script's arguments. They end
 * with `exec`, since a service manager watches and signals the process that it has started.
 */
export function startWithAccepted(flags: readonly string[]): string {
  const eachAccepted =
    'for flag in $flags; do "$node" $flag --version >/dev/null && echo $flag; done';
  return [
    `flags='${flags.join(' ')}'`,
    `"$node" $flags --version >/dev/null || flags=$(${eachAccepted})`,
    'exec "$node" $flags "$@"',
  ].join('; ');
}
