import { expect, it } from 'vitest';
import { failedInstallNotice } from '../../../../src/sync/origin/installs/installs.ts';

it.each([
  { who: '`meshwork run`', caller: {}, way: /\. `--on tower` tries/ },
  {
    who: 'an MCP client',
    caller: { from_mcp: true },
    way: /\. offload_to with node_id "tower" tries/,
  },
  {
    who: 'a shim or hook',
    caller: { keeps_leftovers: true },
    way: /\. `meshwork .*run --on tower -- COMMAND.*` tries/,
  },
] as const)(
  'after a failed install, $who is told of a way to try again that it has',
  ({ caller, way }) => {
    expect(failedInstallNotice('tower', 'npm ci failed', caller)).toMatch(way);
  },
);
