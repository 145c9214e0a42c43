/**
 * Random edits, renames, failures and restored backups, against the model of `WrittenLines`.
 * MESHWORK_SEED=N repeats one sequence; MESHWORK_FIRST_SEED=N with MESHWORK_SEEDS=COUNT runs COUNT
 * from N on. Under --soak there are 500.
 */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { messageOf } from '../../../src/util/errors.ts';
import { pick, type Random, seededRandom } from '../../../src/util/random.ts';
import { CutProject } from '../../fixtures/cut-project.ts';
import type { Failure } from '../../fixtures/failing-nodes.ts';
import { seedsOf, sized } from '../../fixtures/soak.ts';
import { type Editor, LARGE } from '../../fixtures/written-lines.ts';

const STEPS = 40;
/** These have shown faults. */
const KNOWN_SEEDS = [219, 246, 1293, 1334, 861_959_828];
const SEEDS = seedsOf({ first: 1, fixed: sized(200, 14), fresh: sized(295, 2) }, KNOWN_SEEDS);
const FOLDERS = ['', '', 'src', 'src/deep', 'docs', 'out'];
const ENDINGS = ['', '.c', '.txt', '.txt', '.log'];
/** With about as many points as a round has for each. A round that has fewer succeeds. */
const FAILURES: readonly (readonly [Failure, number])[] = [
  ['kill here', 50],
  ['kill here', 25],
  ['kill there', 25],
  ['full disk here', 25],
  ['full disk there', 12],
  ['tight disk here', 25],
  ['tight disk there', 12],
  ['cut link', 10],
];

class Sequence {
  readonly project: CutProject;
  readonly #random: Random;
  #names = 0;

  constructor(seed: number) {
    this.#random = seededRandom(seed);
    this.project = new CutProject({ isOnOtherDisk: seed % 3 === 0 });
  }

  async run(): Promise<string[]> {
    const { project } = this;
    for (let count = 0; count < 6; count++) project.here.create(this.#newPath());
    await this.#cut();
    for (let step = 0; step < STEPS; step++) await this.#step();
    // On another disk, temporary files lie in the project. A restore or a rename after a cut loses
    // the note of one, and then it stays: nothing proves that it is not somebody's only copy.
    const faults = [...(await project.faults()), ...(await project.unexplained())];
    return faults.filter((fault) => !(project.isOnOtherDisk && fault.includes('.meshwork-tmp-')));
  }

  async #step(): Promise<void> {
    const { project } = this;
    const draw = this.#below(100);
    const side = this.#one(['here', 'there'] as const);
    if (draw < 60) this.#edit(project.job === null ? project.here : project[side]);
    else if (draw < 80) await this.#cut();
    else if (draw < 90) await this.#round()();
    else if (draw < 93) project.restart(side);
    else if (project.hasBackup(side))
      await project.restore(side, this.#one(['in place', 'as new folders'] as const));
    else project.backUp(side);
  }

  #cut(): Promise<void> {
    const [failure, points] = this.#one(FAILURES);
    return this.project.cut({ failure, at: this.#below(points) }, this.#round());
  }

  #round(): () => Promise<void> {
    const { project } = this;
    const draw = this.#below(10);
    if (project.job === null) return () => project.begin({ isLive: draw < 7 });
    return draw < 7 ? () => project.tick() : () => project.end({ isInterrupted: draw === 9 });
  }

  #edit(editor: Editor): void {
    const draw = this.#below(100);
    const path = pick(this.#random, editor.files);
    if (draw < 1) return editor.create(this.#newPath(), 12, LARGE);
    if (draw < 4) return editor.create(`build/f${++this.#names}`, 3, { isProgram: true });
    if (path === undefined || draw < 15) return editor.create(this.#newPath(), 1 + this.#below(12));
    if (draw < 35) return editor.append(path);
    if (draw < 75)
      return editor.change(
        path,
        this.#below(12),
        this.#one(['insert', 'overwrite', 'save'] as const),
      );
    if (draw < 82) return editor.delete(path);
    const folder = dirname(path);
    if (draw < 92 || folder === '.') return editor.move(path, this.#newPath());
    if (draw < 94) return editor.delete(folder);
    const to = this.#one([...FOLDERS.slice(2), `moved${++this.#names}`]);
    if (!existsSync(join(editor.root, to)) && !to.startsWith(folder)) editor.move(folder, to);
  }

  #newPath(): string {
    return join(this.#one(FOLDERS), `f${++this.#names}${this.#one(ENDINGS)}`);
  }

  #below(count: number): number {
    return Math.floor(this.#random.next() * count);
  }

  #one<T>(items: readonly T[]): T {
    const item = pick(this.#random, items);
    if (item === undefined) throw new Error('nothing to choose from');
    return item;
  }
}

describe('no line is lost, doubled or stale after random cuts, restores and renames', () => {
  it.each(SEEDS)(
    'no line is lost, doubled or stale after the random cuts, restores and renames of MESHWORK_SEED=%i',
    async (seed) => {
      const sequence = new Sequence(seed);
      const { project } = sequence;
      const faults = await sequence
        .run()
        .catch((error: unknown) => [`a round fails by itself: ${messageOf(error)}`]);
      project.close();
      expect(faults, [`MESHWORK_SEED=${seed}`, ...project.steps, ''].join('\n  ')).toEqual([]);
    },
  );
});
