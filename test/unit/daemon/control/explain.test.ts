import { describe, expect, test } from 'vitest';
import { seededRandom } from '../../../../src/util/random.ts';
import type { UnseenMember } from '../../../../src/jobs/rules/scheduling/candidate.ts';
import { noHistoryOf } from '../../../../src/commands/rules/placement-request.ts';
import { nowMs } from '../../../../src/platform/machine-loop.ts';
import { ExplainService } from '../../../../src/daemon/control/explain.ts';
import type { JobMessage, Reason } from '../../../../src/protocol/jobs/jobs.ts';
import { idOf, LOAD, RULES, self } from '../../jobs/rules/scheduling/nodes.ts';
import {
  LEASE,
  one,
  OriginWorld,
  slotless,
  submissionOf,
} from '../../jobs/rules/scheduling/origin-world.ts';

const toBeta = submissionOf(1, { target: { kind: 'node', node: 'beta' } });

/** A node in a mesh with `beta`, which is not linked yet. */
class YoungNode {
  unseen: readonly UnseenMember[] = [{ id: idOf('beta'), name: 'beta' }];
  settledAtMs = Number.POSITIVE_INFINITY;
  readonly asked: JobMessage[] = [];
  readonly world = new OriginWorld([slotless], {
    unseen: () => this.unseen,
    settledAtMs: () => this.settledAtMs,
  });
  readonly service: ExplainService;
  refusal: readonly Reason[] | null = null;
  #looks = 0;
  #onLook: (() => void) | null = null;

  constructor() {
    const { origin } = this.world;
    const candidates = origin.candidates.bind(origin);
    origin.candidates = () => {
      this.#looks += 1;
      this.#onLook?.();
      return candidates();
    };
    const basis = {
      rules: RULES,
      random: seededRandom(1),
      historyOf: () => noHistoryOf({ jobClass: 'heavy' }),
    };
    this.service = new ExplainService(origin, basis, (to, message) => {
      this.asked.push(message);
      if (message.t !== 'job.reserve') return false;
      const { job, attempt } = message;
      const terms = { instance: 'i', ttl_ms: 10_000, cwd: '/there', load: LOAD };
      const refusal = to === idOf('beta') ? this.refusal : null;
      const answer: JobMessage =
        refusal === null
          ? { t: 'job.reserved', job, attempt, lease: LEASE, ...terms }
          : { t: 'job.refused', job, attempt, full: false, reasons: [...refusal], load: LOAD };
      queueMicrotask(() => this.service.receive(to, answer));
      return true;
    });
  }

  /** Waits until `explain` has looked at the candidates so often. */
  async looked(times: number): Promise<void> {
    while (this.#looks < times) {
      await new Promise<void>((resolve) => {
        this.#onLook = resolve;
      });
    }
  }

  linkWithBeta(): void {
    this.unseen = [];
    this.world.nodes = [...this.world.nodes, one('beta')];
  }
}

test('a bound command is not said to lack its project elsewhere, as that would go along to a node that is named', async () => {
  const young = new YoungNode();
  young.linkWithBeta();
  const denied = { code: 'denied', text: 'refuses `git`' } as const;
  young.refusal = [{ code: 'files', text: 'has another directory' }, denied];
  const { rejected } = await young.service.explain(
    submissionOf(1, { jobClass: 'bound', target: { kind: 'any' } }),
  );
  expect(rejected.find(({ name }) => name === 'beta')?.reasons).toEqual([
    denied,
    expect.objectContaining({ text: 'gets such a command only if you name it' }),
  ]);
});

test('a light command that stays here is not said to lack its files elsewhere', async () => {
  const young = new YoungNode();
  young.world.nodes = [self()];
  young.linkWithBeta();
  young.refusal = [{ code: 'cwd_missing', text: 'lacks the folder, and its files are not sent' }];
  const { rejected } = await young.service.explain(
    submissionOf(1, { jobClass: 'light', target: { kind: 'bash' } }),
  );
  expect(rejected.find(({ name }) => name === 'beta')?.reasons).toEqual([
    expect.objectContaining({ text: 'sending it would save no time' }),
  ]);
});

describe('a moment after this node has started', () => {
  test('just after a start, a member that is named and not linked yet is waited for, as a job would wait', async () => {
    const young = new YoungNode();
    const explained = young.service.explain(toBeta);
    await young.looked(2);
    expect(young.asked).toEqual([]);
    young.linkWithBeta();
    expect(await explained).toMatchObject({ would_run_on: 'beta' });
    expect(young.asked).toHaveLength(1);
  });

  test('`explain` waits for a member only as long as the first links may take', async () => {
    const young = new YoungNode();
    const explained = young.service.explain(toBeta);
    await young.looked(2);
    young.settledAtMs = nowMs();
    expect(await explained).toMatchObject({
      would_run_on: null,
      error: { code: 'node_unreachable' },
    });
  });

  test('`explain` does not wait for an unknown name once all members are linked', async () => {
    const young = new YoungNode();
    young.linkWithBeta();
    const nobody = submissionOf(2, { target: { kind: 'node', node: 'nobody' } });
    expect(await young.service.explain(nobody)).toMatchObject({ error: { code: 'unknown_node' } });
  });
});
