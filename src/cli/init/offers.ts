import type { Comparison } from '../../client/compare/comparison.ts';
import { platformOf, platformsOfMesh } from '../../client/other-platforms.ts';
import {
  BUILD_LINES,
  describeChange,
  exclusionOf,
  type SettingChange,
  settingsOf,
} from '../../client/project/this-project.ts';
import type { NodeReport } from '../../client/types.ts';
import { LONG_SUITE_MS } from '../../protocol/timings.ts';
import { namesOf } from '../../util/index.ts';
import { EFFECT_OF_ANY_OS } from '../mesh/platform-offer.ts';
import type { Choice } from './choices.ts';
import { differedOn, passedAlikeOn } from './compare-step.ts';
import { programsThatKeepHere } from './outlook.ts';
import { changeSetting, confirms, confirmsByDefault, say, type Session } from './session.ts';
import { describeTrial, hasGainedBefore, paysToSplit, suitesWorthTrial } from './split-trial.ts';

const EFFECT_OF_SPLIT =
  'shares the suites that gain among the nodes, and any suite or parallel build of over 30 s. That takes their slots, and tests that depend on each other may then fail';
const EFFECT_OF_EXCLUSION = `lets it be offloaded. The tests then no longer update your own build, so run ${BUILD_LINES} before you start that`;

/** The nodes that `os = "any"` would add. Empty if nobody can be asked, or the project has chosen. */
export async function nodesOfOtherPlatforms({ api, root, mode }: Session): Promise<NodeReport[]> {
  if (mode !== 'ask' || (await settingsOf(root)).route.os !== undefined) return [];
  return (await platformsOfMesh(api)).leftOut;
}

/** @param checks null for a check that was not compared */
export async function offerAnyOs(
  session: Session,
  nodes: readonly NodeReport[],
  checks: readonly (Comparison | null)[],
): Promise<void> {
  const agreeing = nodes.filter(({ id }) =>
    checks.every((one) => one !== null && passedAlikeOn(one).includes(id)),
  );
  const anyDiffers = nodes.some(({ id }) =>
    checks.some((one) => one !== null && differedOn(one).includes(id)),
  );
  if (checks.length === 0 || agreeing.length === 0 || anyDiffers) return;

  const names = namesOf(agreeing.map((node) => `${node.name} (${platformOf(node)})`));
  const change = { path: ['route', 'os'], value: 'any' } as const;
  await offer(session, `All checks have also passed on ${names}.`, change, EFFECT_OF_ANY_OS);
}

/** Where each machine keeps its own build, `cargo test` stays for the programs that it also builds. */
export async function offerExclusion(session: Session, { line }: Choice): Promise<void> {
  if (session.mode !== 'ask') return;
  const programs = await programsThatKeepHere(session, line);
  const change = programs.length === 0 ? null : await exclusionOf(session.root, programs);
  if (change === null) return;

  const finding = `\`${line}\` runs locally, since it also builds ${namesOf(programs)}.`;
  await offer(session, finding, change, EFFECT_OF_EXCLUSION);
}

/** The setting also splits suites of over LONG_SUITE_MS that have not gained, so each of those has to. */
export async function offerSplit(
  session: Session,
  comparisons: ReadonlyMap<Choice, Comparison | null>,
): Promise<void> {
  if (session.mode !== 'ask') return;
  const { auto } = (await settingsOf(session.root)).split;
  if (auto === false) return;

  let hasAnyGained = false;
  for (const suite of suitesWorthTrial(comparisons)) {
    const isLong = suite.whole.duration_ms > LONG_SUITE_MS;
    if (auto === true && (isLong || (await hasGainedBefore(session, suite)))) continue;

    say(session, '', describeTrial(suite));
    if ((await confirmsByDefault(session, 'Try one?')) && (await paysToSplit(session, suite)))
      hasAnyGained = true;
    else if (isLong) return;
  }
  if (auto === true || !hasAnyGained) return;

  const change = { path: ['split', 'auto'], value: true } as const;
  await offer(session, 'Splitting pays.', change, EFFECT_OF_SPLIT, confirmsByDefault);
}

async function offer(
  session: Session,
  finding: string,
  change: SettingChange,
  effect: string,
  agrees: typeof confirms = confirms,
): Promise<void> {
  say(session, '', `${finding} ${describeChange(change)} ${effect}.`);
  if (await agrees(session, 'Set it?')) changeSetting(session, change);
}
