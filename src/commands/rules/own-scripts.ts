// The commands that do the work of `cp` and `ports open` on another node.
import COPY_SCRIPT from './copy.sh' with { type: 'text' };

/** Runs one end of `cp`. The name of a function of copy.sh and its arguments follow. */
export const COPY_ARGV: readonly string[] = ['sh', '-c', COPY_SCRIPT, 'sh'];
/** While the job of `ports open` runs, its origin may forward the port, also after a restart. */
export const SLEEP_ARGV: readonly string[] = ['sleep', '2147483647'];
