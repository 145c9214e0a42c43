import { expect, test } from 'vitest';
import { endRound, type Round } from '../../../src/sync/round/running-round.ts';
import { readSyncFacts, SyncState } from '../../../src/sync/round/state/sync-state.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const temporary = temporaryFolders();

test('the notice of a restore is on the disk when its round has ended', async () => {
  const folder = temporary();
  const syncState = new SyncState(folder);
  const unused = { flush: () => undefined, finish: () => undefined };
  const store = { provenance: unused, scanner: unused, endpoint: unused };
  const shelfWriter = { close: () => syncState.update({ restoreNotice: 'restored' }) };

  await endRound({ store, syncState, shelfWriter, atMs: 1 } as unknown as Round);
  expect(readSyncFacts(folder).restoreNotice).toBe('restored');
});
