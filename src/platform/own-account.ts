import { userInfo } from 'node:os';
import { systemCodeOf } from '../util/index.ts';

interface OwnAccount {
  readonly name: string;
  readonly home: string | null;
  readonly shell: string | null;
}

/**
 * What the system's list of accounts says of this process's user. Containers may run with a uid that
 * it does not have. The number then serves as the name.
 */
export function ownAccount(): OwnAccount {
  try {
    const { username, homedir, shell } = userInfo();
    return { name: username, home: homedir, shell };
  } catch (error) {
    if (systemCodeOf(error) !== 'ERR_SYSTEM_ERROR') throw error;
    return { name: String(process.getuid?.() ?? -1), home: null, shell: null };
  }
}
