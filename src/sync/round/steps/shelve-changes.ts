// The third step of a round saves what placing the plan would destroy.
import { noteLostUpdates, noteRivalFolders } from '../notices/lost-updates.ts';
import type { Round } from '../running-round.ts';
import type { Situation } from '../situation.ts';
import type { Decided } from './decide.ts';
import { dropToolRecords } from '../shelving/drop-tool-records.ts';
import { shelve } from '../shelving/shelve-versions.ts';

/**
 * Fills the shelf, and drops the records of build tools that the plan would make wrong.
 * @returns the decision without the paths whose old versions could not be saved
 */
export async function shelveChanges(
  round: Round,
  situation: Situation,
  decided: Decided,
): Promise<Decided> {
  const { plan, postponed, unstored } = await shelve(round, situation, decided);
  const unstoredRecords = await dropToolRecords(round, situation, plan, decided.fetcher);

  const unsteady = new Set([...decided.unsteady, ...unstored, ...unstoredRecords]);
  const shelved = { ...decided, plan, postponed, unsteady };
  noteLostUpdates(round, situation, shelved);
  noteRivalFolders(round, situation);
  return shelved;
}
