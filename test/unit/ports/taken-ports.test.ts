import { expect, it } from 'vitest';
import { TakenPorts } from '../../../src/ports/taken-ports.ts';
import type { JobId } from '../../../src/util/index.ts';

const HELD = { port: 5173, job: '01JD8Z3K4M5N6P' as JobId, leadsTo: 'tower', isOwn: true };

function noticesAfter(output: string): string[] {
  const taken = new TakenPorts({
    held: () => [HELD],
    commandOf: () => null,
    isOutputRead: true,
  });
  taken.read(Buffer.from(output));
  return taken.notices();
}

it.each(['OSError: Address already in use', 'Port 5173 is in use.', 'Error: listen EADDRINUSE'])(
  'a held port is named after the output "%s"',
  (output) =>
    expect(noticesAfter(output)).toEqual([expect.stringContaining('port 5173 is taken here')]),
);

it.each(['import failed in useEffect', 'invalid address in user.ts', 'the export is still in use'])(
  'no port is blamed for the output "%s"',
  (output) => expect(noticesAfter(output)).toEqual([]),
);
