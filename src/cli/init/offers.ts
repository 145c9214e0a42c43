import type { ComparedRun, Comparison } from '../../client/compare/comparison.ts';
import { platformOf, platformsOfMesh } from '../../client/other-platforms.ts';
import {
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
import { changeSetting, confirms, say, type Session } from './session.ts';
import { paysToSplit } from './split-trial.ts';

const EFFECT_OF_SPLIT =
  'shares each long suite among the nodes. That takes their slots, and tests that depend on each other may then fail';
const EFFECT_OF_EXCLUSION =
  'lets it be offloaded. The tests then no longer update your own build, so run `cargo build` before you start that';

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

/** The setting holds for all long suites of the project, so each of them has to gain by it. */
export async function offerSplit(
  session: Session,
  comparisons: ReadonlyMap<Choice, Comparison | null>,
): Promise<void> {
  if (session.mode !== 'ask' || (await settingsOf(session.root)).split.auto) return;
  const suites = [...comparisons].flatMap(([{ line }, comparison]) => {
    const whole = comparison?.outcome === 'all pass' ? quickestRunOf(comparison) : undefined;
    return whole?.tests?.passed != null && whole.duration_ms > LONG_SUITE_MS ? { line, whole } : [];
  });
  if (suites.length === 0) return;

  for (const { line, whole } of suites) {
    say(session, '', `\`${line}\` takes long, and a split run may be quicker.`);
    if (!(await confirms(session, 'Try one?')) || !(await paysToSplit(session, line, whole)))
      return;
  }
  const change = { path: ['split', 'auto'], value: true } as const;
  await offer(session, 'Splitting pays.', change, EFFECT_OF_SPLIT);
}

const quickestRunOf = ({ runs }: Comparison): ComparedRun | undefined =>
  runs
    .filter(({ verdict }) => verdict !== 'not compared')
    .toSorted((one, other) => one.duration_ms - other.duration_ms)[0];

async function offer(
  session: Session,
  finding: string,
  change: SettingChange,
  effect: string,
): Promise<void> {
  say(session, '', `${finding} ${describeChange(change)} ${effect}.`);
  if (await confirms(session, 'Set it?')) changeSetting(session, change);
}
