import { appendFileSync, readFileSync } from 'node:fs';
import { KIB } from '../util/index.ts';
import { ifThere, UNSEEN } from '../platform/if-there.ts';

const LOG_BYTES_MAX = 64 * KIB;
const UNWRITABLE = [...UNSEEN, 'EROFS', 'ENOSPC', 'EDQUOT'];

/** Logs to `file`, once for each field, that an agent sent its hook something that this version does not know. */
export const noteUnknown =
  (agent: string, file: string) =>
  (field: string): void => {
    const line = `${agent} gives its hook \`${field}\` in a shape that this version of meshwork does not know. Such commands stay as they were typed`;
    const note = (): void => {
      const known = ifThere(() => readFileSync(file, 'utf8')) ?? '';
      if (known.includes(line) || known.length > LOG_BYTES_MAX) return;
      appendFileSync(file, `${new Date().toISOString()} ${line}\n`, { mode: 0o600 });
    };
    // A log that can't be written is ignored: the agent needs its answer even where no node is set up.
    ifThere(note, UNWRITABLE);
  };
