// The third step of a round saves what placing the plan would destroy.
import type { Round } from '../running-round.ts';
import type { Situation } from '../situation.ts';
import type { Decided } from './decide.ts';
import { dropToolRecords } from '../shelving/drop-tool-records.ts';
import { shelve } from '../shelving/shelve-versions.ts';

/** Fills the shelf, and drops the records of build tools that the plan would make wrong. */
export async function shelveChanges(
  round: Round,
  situation: Situation,
  decided: Decided,
): Promise<void> {
  await shelve(round, situation, decided, round.shelfWriter);
  await dropToolRecords(round, situation, decided);
}
