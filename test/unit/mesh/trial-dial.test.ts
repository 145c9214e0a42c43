import { expect, test } from 'vitest';
import { TrialDial, type TrialTarget } from '../../../src/mesh/missing-links/trial-dial.ts';
import type { DialFailure } from '../../../src/mesh/transport/link-interface.ts';
import type { NodeId } from '../../../src/util/ids.ts';

const NO_ROUTE: DialFailure = { kind: 'unreachable', message: 'no route', isNoRoute: true };
const ON_LAN: TrialTarget = {
  id: 'builder' as NodeId,
  address: { host: '10.0.0.2', port: 47_470 },
  isOnLan: true,
};
const ON_THIS_MACHINE: TrialTarget = {
  id: 'neighbour' as NodeId,
  address: { host: '127.0.0.1', port: 47_471 },
  isOnLan: false,
};

test.each([
  { linked: 'a member on the LAN', targets: [ON_LAN], result: 'no route' },
  { linked: 'a member on this machine', targets: [ON_THIS_MACHINE], result: 'unknown' },
  { linked: 'a member of each kind', targets: [ON_THIS_MACHINE, ON_LAN], result: 'no route' },
])(
  'on a Mac that is denied the local network, a trial dial of $linked ends as $result',
  async (row) => {
    const trial = new TrialDial(async ({ isOnLan }) => (isOnLan ? NO_ROUTE : null));

    await trial.run(row.targets);

    expect(trial.result).toBe(row.result);
  },
);
