/**
 * Fails each call of a round in turn, as SQLite's tests do. Then both sides edit, rounds go on, and
 * no line may be lost, doubled, torn or stale. A usual run draws some calls of each round, and the
 * way to go on is drawn; under --soak each way follows each failure. MESHWORK_CUT='kill here'
 * runs all such failures, and 'kill here 12' only that one, with all ways to go on.
 */
import { lstatSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { describe, expect, it } from 'vitest';
import { messageOf } from '../../../src/util/errors.ts';
import { CutProject } from '../../fixtures/cut-project.ts';
import { CUT_ROUNDS, type CutRound } from '../../fixtures/cut-rounds.ts';
import type { Failure, Point } from '../../fixtures/failing-nodes.ts';
import { contentsOf } from '../../fixtures/folder-state.ts';
import { sh } from '../../fixtures/round-trips.ts';
import { drawSeed } from '../../fixtures/seed.ts';
import { sized, someOf } from '../../fixtures/soak.ts';
import type { Editor } from '../../fixtures/written-lines.ts';

const FAILURES: readonly Failure[] = [
  'kill here',
  'kill there',
  'full disk here',
  'full disk there',
  'cut link',
];
const ONLY = process.env['MESHWORK_CUT'] ?? '';
const IS_ONE = /\d$/.test(ONLY);
/**
 * Files that no round under test changes. They also keep its deletions from being most of the
 * project.
 */
const BYSTANDERS = ['x-here', 'x-there'];
/** Rounds wait for the disk's clock and for git, and others can go on meanwhile. */
const AT_ONCE = 4;
/** A round has a hundred points or more, and each takes a tenth of a second. */
const POINTS_USUALLY = 15;
const FAULTS_SHOWN_MAX = 3;
/** Under --soak a round has a trial for each of its points. */
const TEST_MS_MAX = sized(1_800_000, 900_000);

type Edit = (editor: Editor, path: string, isHere: boolean) => void;
/** What each side does after the failure to every file that it has. */
const SEQUELS: Readonly<Record<string, Edit | null>> = {
  'other files are edited': null,
  'lines are overwritten': (editor, path, isHere) => editor.change(path, isHere ? 1 : 9),
  'lines are added': (editor, path, isHere) =>
    isHere ? editor.append(path) : editor.change(path, 1, 'insert'),
  'lines are added the other way': (editor, path, isHere) =>
    isHere ? editor.change(path, 1, 'insert') : editor.append(path),
  'the changed line is changed again': (editor, path, isHere) =>
    isHere ? editor.change(path, 5, 'save') : undefined,
};

async function withProject<T>(
  round: CutRound,
  work: (project: CutProject) => Promise<T>,
): Promise<T> {
  const project = new CutProject(round);
  try {
    for (const path of [...round.files, ...BYSTANDERS]) project.here.create(path);
    round.prepare?.(project);
    await project.begin(round);
    await round.change(project);
    return await work(project);
  } finally {
    project.close();
  }
}

async function editBothSides(project: CutProject, edit: Edit | null): Promise<void> {
  const editAll = (editor: Editor, isHere: boolean): void => {
    if (edit === null) editor.append(isHere ? 'x-here' : 'x-there');
    else
      for (const path of editor.files) if (!BYSTANDERS.includes(path)) edit(editor, path, isHere);
  };
  editAll(project.here, true);
  if (project.job === null) await project.begin();
  editAll(project.there, false);
}

/**
 * All that must come out the same with a failure as without one, if only other files are edited
 * afterwards.
 */
function outcomeOf(project: CutProject): Record<string, unknown> {
  const files = contentsOf(project.here.root);
  const names = (path: string): number => lstatSync(join(project.here.root, path)).nlink;
  return {
    ...files,
    'hard links': project.here.files.filter((path) => names(path) > 1),
    'the shelf': [
      ...new Set(project.waiting().map(({ path, after }) => `${path} ${after}`)),
    ].toSorted(),
  };
}

const answersOf = ({ here, there }: CutProject, { asked }: CutRound): string[] =>
  asked === undefined ? [] : [here, there].map(({ root }) => sh(root, asked).stdout);

/** Runs the round without a failure. */
function rehearse(round: CutRound) {
  return withProject(round, async (project) => {
    expect(await project.nodes.during(null, () => round.round(project))).toMatchObject({
      status: 'fulfilled',
    });
    const points = new Map(project.nodes.points);
    await editBothSides(project, null);
    expect(await project.faults(), project.steps.join('\n')).toEqual([]);
    return { points, outcome: outcomeOf(project), answers: answersOf(project, round) };
  });
}

/** @returns a report if a law is broken */
function tryCut(
  round: CutRound,
  whole: Awaited<ReturnType<typeof rehearse>>,
  point: Point,
  turn: number,
) {
  const [sequel, edit = null] = Object.entries(SEQUELS)[turn % Object.keys(SEQUELS).length] ?? [];
  return withProject(round, async (project) => {
    const goOn = async (): Promise<string[]> => {
      await project.cut(point, () => round.round(project));
      // A daemon that lives on remembers what its disk lacks, and one that starts anew knows
      // nothing else.
      if (turn % 2 === 1) for (const side of ['here', 'there'] as const) project.restart(side);
      if (round.isRepeated === true) await round.round(project);
      await editBothSides(project, edit);
      const faults = await project.faults();
      const outcome = edit === null ? outcomeOf(project) : whole.outcome;
      const answers = answersOf(project, round);
      for (const key of Object.keys({ ...outcome, ...whole.outcome })) {
        if (!isDeepStrictEqual(outcome[key], whole.outcome[key]))
          faults.push(
            `not as without the failure: ${key} is ${JSON.stringify(outcome[key])?.slice(0, 300)}`,
          );
      }
      return isDeepStrictEqual(answers, whole.answers)
        ? faults
        : [...faults, `git says ${JSON.stringify(answers)}`];
    };
    const faults = await goOn().catch((error: unknown) => [
      `a later round fails: ${messageOf(error)}`,
    ]);
    const title = `MESHWORK_CUT='${point.failure} ${point.at}' (${project.nodes.failed}), then ${sequel}: ${faults[0]}`;
    return faults.length === 0
      ? []
      : [{ title, story: [title, ...project.steps, ...faults].join('\n  ') }];
  });
}

describe('no line is lost, doubled or stale, at whichever call a round fails', () => {
  it.each(Object.entries(CUT_ROUNDS))(
    'no line is lost, doubled or stale, at whichever call this round fails: %s',
    async (_, round) => {
      const whole = await rehearse(round);
      const points = FAILURES.flatMap((failure) =>
        (whole.points.get(failure) ?? []).map((__, at) => ({ failure, at })),
      );
      expect(points.length).toBeGreaterThan(10);
      const turns = Array.from({ length: 2 * Object.keys(SEQUELS).length }, (__, turn) => turn);
      const named = points.filter(({ failure, at }) =>
        IS_ONE ? `${failure} ${at}` === ONLY : failure.startsWith(ONLY),
      );
      const tried = someOf(named, ONLY === '' ? POINTS_USUALLY : Infinity);
      const trials = tried
        .flatMap((point) =>
          (IS_ONE ? turns : [drawSeed() % turns.length]).map((turn) => ({ point, turn })),
        )
        .values();
      const broken: { title: string; story: string }[] = [];
      const work = async (): Promise<void> => {
        for (const { point, turn } of trials)
          broken.push(...(await tryCut(round, whole, point, turn)));
      };
      await Promise.all(Array.from({ length: round.asked === undefined ? AT_ONCE : 1 }, work));
      const stories = broken.slice(0, FAULTS_SHOWN_MAX).map(({ story }) => story);
      const report = [`${points.length} points`, ...broken.map(({ title }) => title), ...stories];
      expect(broken.length, report.join('\n')).toBe(0);
    },
    TEST_MS_MAX,
  );
});
