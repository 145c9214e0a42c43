import { assert as checkAll, boolean, constantFrom, integer, property, record } from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { NodeId } from '../../../../../src/util/ids.ts';
import { seededRandom } from '../../../../../src/util/random.ts';
import type { Candidate } from '../../../../../src/jobs/rules/scheduling/candidate.ts';
import { place, type Placement } from '../../../../../src/jobs/rules/scheduling/placement.ts';
import {
  NEUTRAL_TERMS,
  type WorkspaceTerms,
} from '../../../../../src/commands/rules/placement-request.ts';
import type { Reason } from '../../../../../src/protocol/jobs/jobs.ts';
import { missingToolReason } from '../../../../../src/protocol/jobs/refusal-reasons.ts';
import {
  candidate,
  idOf,
  type ProjectFindings,
  request,
  RULES,
  self,
  type Overrides,
} from './nodes.ts';

const MB = 1e6;
const BUSY: Overrides = { load: { overloaded: true, cpu_percent: 95 } };
const FULL: Overrides = { load: { slots_free: 0, jobs_running: 4 } };

type Asked = Omit<NonNullable<Parameters<typeof request>[0]>, 'workspace'>;

const workspace = (terms: Partial<WorkspaceTerms> = {}): WorkspaceTerms => ({
  ...NEUTRAL_TERMS,
  ...terms,
});

function decide(
  { reasonToStay, ...terms }: ProjectFindings,
  nodes: readonly Candidate[],
  asked: Asked = {},
  refusals: ReadonlyMap<NodeId, readonly Reason[]> = new Map(),
  seed = 1,
): Placement {
  const random = seededRandom(seed);
  return place(
    request({ ...asked, workspace: workspace(terms), ...(reasonToStay && { reasonToStay }) }),
    {
      nodes,
      rules: RULES,
      random,
      refusals,
    },
  );
}

const names = (placement: Placement): string[] =>
  placement.kind === 'candidates'
    ? placement.ordered.map(({ name }) => name)
    : [`impossible: ${placement.code}`];
const reasons = (placement: Placement, name: string): string[] =>
  placement.rejected.find((node) => node.name === name)?.reasons.map(({ code }) => code) ?? [];
const route = (placement: Placement): string =>
  placement.kind === 'candidates' ? placement.route : '';
const message = (placement: Placement): string =>
  placement.kind === 'impossible' ? placement.message : '';
const scoreAt = (placement: Placement, name: string) =>
  placement.kind === 'candidates'
    ? placement.ordered.find((one) => one.name === name)?.score
    : undefined;

describe('bytes to send', () => {
  const to = (bytes: Readonly<Record<string, number>>) => ({
    bytesTo: (node: NodeId) =>
      Object.entries(bytes).find(([name]) => idOf(name) === node)?.[1] ?? 0,
  });

  test('bytes to send are part of the score of other nodes, and of this one never', () => {
    const placement = decide(to({ beta: 100 * MB, here: 100 * MB }), [
      self(),
      candidate('beta'),
      candidate('gamma'),
    ]);
    const [here, beta, gamma] = ['here', 'beta', 'gamma'].map((name) => scoreAt(placement, name));
    expect(here).toMatchObject({ syncS: 0, syncBytes: null });
    expect(beta?.syncBytes).toBe(100 * MB);
    expect(gamma?.syncBytes).toBe(0);
    // 100 MB at the 25 MB/s that are assumed of a link which is not measured.
    expect((beta?.syncS ?? 0) - (gamma?.syncS ?? 0)).toBeCloseTo(4);
    expect(gamma?.syncS).toBeGreaterThan(0);
    expect(beta?.finishS).toBeCloseTo((beta?.runS ?? 0) + (beta?.syncS ?? 0) + (beta?.rttS ?? 0));
  });

  test('no bytes are counted if no files are sent', () => {
    const nodes = [self(), candidate('beta')];
    const placement = place(request(), { nodes, rules: RULES, random: seededRandom(1) });
    expect(scoreAt(placement, 'beta')).toMatchObject({ syncS: 0, syncBytes: null });
  });

  /** The order of four equal nodes. Of the three others, only gamma has the project already. */
  function orderOfEquals(here: Candidate, seed: number): string[] {
    const terms = to({ beta: 20 * MB, gamma: 0, delta: 20 * MB });
    const nodes = [candidate('beta'), candidate('delta'), here, candidate('gamma')];
    return names(decide(terms, nodes, {}, new Map(), seed));
  }
  const SEEDS = [1, 2, 3, 4, 5];

  test.each(SEEDS)(
    'between equals this node is first, then the one that has the project (seed %i)',
    (seed) => {
      expect(orderOfEquals(self(), seed).slice(0, 2)).toEqual(['here', 'gamma']);
    },
  );

  test.each(SEEDS)(
    'between equals the node that has the project is first once a job runs here (seed %i)',
    (seed) => {
      const here = self({ load: { jobs_running: 1, slots_free: 3 } });
      expect(orderOfEquals(here, seed)[0]).toBe('gamma');
    },
  );

  test('a large tree goes to a faster node only where that pays', () => {
    const fast = candidate('beta', { facts: { cores: 64, slots: 64 } });
    const slow = self({ facts: { cores: 1, slots: 1 }, load: { slots_free: 1 } });
    expect(names(decide(to({ beta: 100 * MB }), [slow, fast]))[0]).toBe('beta');
    expect(names(decide(to({ beta: 5000 * MB }), [slow, fast]))[0]).toBe('here');
  });

  test('a light command stays where its files are', () => {
    const asked = { jobClass: 'light', target: { kind: 'any' } } as const;
    expect(names(decide({}, [self(), candidate('beta')], asked))[0]).toBe('here');
  });
});

describe('what keeps a command here', () => {
  const reasonToStay = {
    kind: 'secret file',
    text: 'nobody decided about .env (meshwork secrets send|skip .env)',
  } as const;
  const nodes = [self(), candidate('beta'), candidate('gamma', FULL)];

  test.each(['bash', 'any'] as const)(
    'a command that its project keeps here (%s) runs here, with that reason for every node',
    (kind) => {
      const placement = decide({ reasonToStay }, nodes, { target: { kind } });
      expect(names(placement)).toEqual(['here']);
      expect(route(placement)).toBe(`Runs locally: ${reasonToStay.text}`);
      expect(reasons(placement, 'beta')).toEqual(['secrets']);
      expect(reasons(placement, 'gamma')).toEqual(['secrets']);
    },
  );

  test('what speaks against staying follows the cause, and the remedy comes last', () => {
    const large = {
      kind: 'project too large',
      text: 'the project is too large. Leave out data',
    } as const;
    expect(route(decide({ reasonToStay: large }, nodes, { tools: ['cargo'] }))).toBe(
      'Runs locally: the project is too large, although this machine has no cargo. Leave out data',
    );
  });

  test('a project keeps a command here also where this node is overloaded or full', () => {
    for (const state of [BUSY, FULL])
      expect(names(decide({ reasonToStay }, [self(state), candidate('beta')]))).toEqual(['here']);
  });

  test('a named node takes a command that its project would keep here', () => {
    const placement = decide({ reasonToStay }, nodes, { target: { kind: 'node', node: 'beta' } });
    expect(names(placement)).toEqual(['beta']);
    expect(reasons(placement, 'here')).toEqual(['other']);
  });

  test('a command that is kept here, with a requirement that only others meet, is refused with both reasons', () => {
    const gpu = candidate('beta', { facts: { gpus: ['a gpu'] } });
    const placement = decide({ reasonToStay }, [self(), gpu], {
      requires: { capabilities: ['gpu'] },
    });
    expect(names(placement)).toEqual(['impossible: no_capable_node']);
    expect(reasons(placement, 'here')).toEqual(['capability']);
    expect(reasons(placement, 'beta')).toEqual(['secrets']);
    expect(message(placement)).toContain('here (here): has no gpu');
    expect(message(placement)).toContain(`beta: ${reasonToStay.text}`);
  });

  test('a command that is kept here runs here although its program is missing', () => {
    const placement = decide(
      { reasonToStay },
      [self(), candidate('beta', { facts: { tools: { go: '1' } } })],
      {
        tools: ['go'],
      },
    );
    expect(names(placement)).toEqual(['here']);
    expect(route(placement)).toContain('has no go');
  });
});

describe('what refuses every other node', () => {
  const refused = {
    kind: 'project too large',
    text: 'the project has 3 GiB, 2 GiB are sent at most',
  } as const;

  test('automatic routing keeps a project here that cannot be sent', () => {
    const placement = decide({ reasonToStay: refused }, [self(), candidate('beta')]);
    expect(names(placement)).toEqual(['here']);
    expect(reasons(placement, 'beta')).toEqual(['too_large']);
  });

  test.each([
    { kind: 'project too large', code: 'too_large' },
    { kind: 'no way to install', code: 'needs_prepare' },
  ] as const)(
    'a project that cannot be sent ($code) is refused for a named node',
    ({ kind, code }) => {
      const asked = { target: { kind: 'node', node: 'beta' } } as const;
      const placement = decide(
        { reasonToStay: { ...refused, kind } },
        [self(), candidate('beta')],
        asked,
      );
      expect(names(placement)).toEqual([`impossible: ${code}`]);
      expect(message(placement)).toContain(refused.text);
    },
  );

  test('this node, asked for or named, needs no files sent', () => {
    for (const target of [{ kind: 'local' }, { kind: 'node', node: 'here' }] as const) {
      expect(
        names(decide({ reasonToStay: refused }, [self(), candidate('beta')], { target })),
      ).toEqual(['here']);
    }
  });
});

describe('dependencies without a lockfile', () => {
  const refusal = { code: 'needs_prepare', text: 'no lockfile' } as const;
  const lockAdvice = 'lock them';
  const ofBeta = {
    lockAdvice,
    refusedBy: (node: NodeId) => (node === idOf('beta') ? refusal : null),
  };
  const adviceOf = (placement: Placement): string[] =>
    placement.kind === 'candidates' ? placement.ordered.flatMap((one) => one.lockAdvice ?? []) : [];

  test('a command that stays only for the lack of a lockfile gets the advice', () => {
    expect(adviceOf(decide(ofBeta, [self(), candidate('beta')]))).toEqual([lockAdvice]);
  });

  test('the advice on a lockfile also follows a refusal at the start, as for another Python', () => {
    const refusals = new Map([[idOf('beta'), [refusal]]]);
    const placement = decide({ lockAdvice }, [self(BUSY), candidate('beta')], {}, refusals);
    expect(adviceOf(placement)).toEqual([lockAdvice]);
  });

  test.each<{ why: string; others: readonly Candidate[]; asked?: Asked }>([
    { why: 'another node can take it', others: [candidate('beta'), candidate('gamma')] },
    {
      why: 'the node has another system',
      others: [candidate('beta', { facts: { os: 'darwin' } })],
    },
    { why: 'it is light', others: [candidate('beta')], asked: { jobClass: 'light' } },
  ])('a command gets no advice on a lockfile if $why', ({ others, asked }) => {
    expect(adviceOf(decide(ofBeta, [self(), ...others], asked))).toEqual([]);
  });
});

describe('secret variables that only some nodes have an answer about', () => {
  const reason = { kind: 'secret variable', text: 'nobody has decided' } as const;
  const lacksFile = { refusedBy: () => ({ code: 'secrets', text: 'may not get .env' }) as const };

  function reasonToStayWith(terms: ProjectFindings, answered: readonly string[]) {
    const onlyAnswered = { nodes: answered.map(idOf), reason };
    const placement = decide(terms, [self(), candidate('beta')], { onlyAnswered });
    return placement.kind === 'candidates' ? placement.ordered[0]?.keptHereBy : null;
  }

  test('a command that stays for want of an answer is told so', () => {
    expect(reasonToStayWith({}, ['gamma'])).toEqual(reason);
  });

  test('a command that stays for another secret is not asked for an answer that was given', () => {
    expect(reasonToStayWith(lacksFile, ['beta'])).toBeUndefined();
  });
});

describe('large ignored files', () => {
  const lackedBy = (node: NodeId) =>
    node === idOf('gamma') ? { text: 'data (9 GiB) is too large' } : null;
  const nodes = [self({ load: { overloaded: true } }), candidate('beta'), candidate('gamma')];

  test('automatic routing leaves out the nodes that lack large ignored files', () => {
    const placement = decide({ whyAvoided: lackedBy }, nodes);
    expect(names(placement)).toEqual(['beta', 'here']);
    expect(reasons(placement, 'gamma')).toEqual(['products']);
  });

  test('a named node takes a command although it lacks large ignored files', () => {
    expect(
      names(decide({ whyAvoided: lackedBy }, nodes, { target: { kind: 'node', node: 'gamma' } })),
    ).toEqual(['gamma']);
  });
});

describe('the newest products', () => {
  const productsAt = { node: idOf('beta'), what: 'build/' };
  const nodes = [
    self(),
    candidate('beta'),
    candidate('gamma', { facts: { cores: 64, slots: 64 } }),
  ];

  test.each([
    ['bash', 'heavy'],
    ['bash', 'other'],
    ['any', 'heavy'],
    ['any', 'other'],
  ] as const)('a command (%s, %s) goes where the newest products are', (kind, jobClass) => {
    const placement = decide({ productsAt }, nodes, { jobClass, target: { kind } });
    expect(names(placement)).toEqual(['beta']);
    expect(route(placement)).toBe(
      "Runs on beta: the project's newest generated files (build/) are there",
    );
    expect(reasons(placement, 'here')).toEqual(['products']);
    expect(reasons(placement, 'gamma')).toEqual(['products']);
  });

  test('a command waits for the node with the newest products if that is full', () => {
    expect(names(decide({ productsAt }, [self(), candidate('beta', FULL)]))).toEqual(['beta']);
  });

  test('light and bound commands stay here wherever the newest products are', () => {
    expect(names(decide({ productsAt }, nodes, { jobClass: 'light' }))).toEqual(['here']);
    expect(
      names(decide({ productsAt }, nodes, { jobClass: 'bound', target: { kind: 'any' } })),
    ).toEqual(['here']);
  });

  test.each([
    ['dead', candidate('beta', { node: { state: 'dead', reachable: false } }), 'is unreachable'],
    ['another platform', candidate('beta', { facts: { os: 'darwin' } }), 'runs darwin'],
    ['without the tool', candidate('beta', { facts: { tools: {} } }), 'has no make'],
  ] as const)(
    'without the node of the newest products (%s), a command is placed as usual, with a route that says what is missing',
    (_what, beta, why) => {
      const placement = decide({ productsAt }, [self(), beta, candidate('gamma')]);
      expect(names(placement).sort()).toEqual(['gamma', 'here']);
      expect(route(placement)).toContain(
        "the project's newest generated files (build/) are on beta, which ",
      );
      expect(route(placement)).toContain(why);
    },
  );

  test('products on a node that is not known any more bind no command', () => {
    const placement = decide({ productsAt }, [self(), candidate('gamma')], { jobClass: 'other' });
    expect(names(placement)).toEqual(['here']);
    expect(route(placement)).toContain(
      'generated files (build/) are on a node that is not known here any more',
    );
  });

  test('a command is placed as usual if the node with the newest products has refused', () => {
    const refusals = new Map([[idOf('beta'), [{ code: 'sync', text: 'has no room' } as const]]]);
    const placement = decide({ productsAt }, nodes, {}, refusals);
    expect(names(placement)).not.toContain('beta');
    expect(route(placement)).toContain('has no room');
  });

  test.each<Reason>([
    { code: 'not_accepted', text: "can't lead its localhost:80 back to this machine" },
    { code: 'full', text: 'still runs another attempt of this job' },
    { code: 'full', text: 'waits for /mnt, which does not answer' },
    { code: 'locked', text: 'keeps the lock db for job j1, which has waited longer' },
    {
      code: 'sync',
      text: 'said nothing for 60 s while files were sent there',
      grammar: 'predicate',
    },
    { code: 'other', text: "cannot give the command its caller's context" },
  ])("the refusal `$text` follows its node's name in the route", (reason) => {
    const refusals = new Map([[idOf('beta'), [reason]]]);
    const shown = route(decide({}, [self(), candidate('beta')], {}, refusals));
    expect(shown).toContain(`since beta ${reason.text}`);
  });

  test('a route names all programs that a node lacks in one clause', () => {
    const refusals = new Map([[idOf('beta'), ['pnpm', 'cargo'].map(missingToolReason)]]);
    const shown = route(decide({}, [self(), candidate('beta')], {}, refusals));
    expect(shown).toMatch(/since beta has no pnpm and no cargo$/);
  });

  test('a refusal in which another node calls itself "this node" is quoted in the route', () => {
    const text = 'this node runs no commands of others (exec.mode is off)';
    const refusals = new Map([[idOf('beta'), [{ code: 'exec_off', text } as const]]]);
    const shown = route(decide({}, [self(), candidate('beta')], {}, refusals));
    expect(shown).toContain(`since beta says "${text}"`);
  });

  test('a refusal that quotes output is one line of the route', () => {
    const refusals = new Map([
      [idOf('beta'), [{ code: 'sync', text: '`npm ci` failed\nnpm error E' } as const]],
    ]);
    const shown = route(decide({}, [self(), candidate('beta')], {}, refusals));
    expect(shown).toMatch(/since for beta, `npm ci` failed$/);
  });

  test('what keeps a command here is stronger than the place of the newest products', () => {
    const reasonToStay = { kind: 'secret file', text: 'nobody decided about .env' } as const;
    expect(names(decide({ productsAt, reasonToStay }, nodes))).toEqual(['here']);
  });
});

describe('the same platform', () => {
  test('the rule of the same platform binds with files sent as without', () => {
    const placement = decide({}, [self(), candidate('beta', { facts: { arch: 'arm64' } })]);
    expect(names(placement)).toEqual(['here']);
    expect(reasons(placement, 'beta')).toEqual(['arch']);
  });
});

describe('whatever is known of nodes and files', () => {
  const node = record({
    state: constantFrom('alive', 'suspect', 'dead'),
    os: constantFrom('linux', 'darwin'),
    slotsFree: integer({ min: 0, max: 4 }),
    hasMake: boolean(),
    overloaded: boolean(),
    bytes: integer({ min: 0, max: 10_000 * MB }),
  });
  const asked = record({
    jobClass: constantFrom('bound', 'heavy', 'other', 'light'),
    kind: constantFrom('bash', 'any', 'local', 'beta'),
    stays: boolean(),
    refused: boolean(),
    productsAt: constantFrom('beta', 'gamma', 'delta', null),
    seed: integer({ min: 1, max: 1000 }),
  });

  test('each node is a candidate or has a reason, and files go only where they may', async () => {
    await checkAll(
      property(node, node, node, asked, (own, one, two, ask) => {
        const make = (name: string, known: typeof own): Candidate => {
          const { state, os, slotsFree, hasMake, overloaded } = known;
          const load = { slots_free: slotsFree, jobs_running: 4 - slotsFree, overloaded };
          const facts = { os, tools: hasMake ? { make: '4.3' } : {} } as const;
          if (name === 'here') return self({ facts: { ...facts, os: 'linux' }, load });
          return candidate(name, { facts, load, node: { state, reachable: state === 'alive' } });
        };
        const nodes = [make('here', own), make('beta', one), make('gamma', two)];
        const target =
          ask.kind === 'beta'
            ? ({ kind: 'node', node: 'beta' } as const)
            : ({ kind: ask.kind } as const);
        const products = ask.productsAt;
        const terms: ProjectFindings = {
          ...(ask.stays && { reasonToStay: { kind: 'secret file', text: 'has secrets' } }),
          ...(ask.refused && { reasonToStay: { kind: 'project too large', text: 'is too large' } }),
          bytesTo: (id) => (id === idOf('beta') ? one.bytes : two.bytes),
          productsAt: products === null ? null : { node: idOf(products), what: 'build/' },
        };
        const placement = decide(
          terms,
          nodes,
          { jobClass: ask.jobClass, target },
          new Map(),
          ask.seed,
        );
        const ordered = placement.kind === 'candidates' ? placement.ordered : [];
        const isAutomatic = ask.kind === 'bash' || ask.kind === 'any';
        const told = [
          ...ordered.map(({ name }) => name),
          ...placement.rejected.map(({ name }) => name),
        ];
        expect(told.sort()).toEqual(['beta', 'gamma', 'here']);
        for (const { reasons: why } of placement.rejected)
          if (isAutomatic) expect(why).not.toEqual([]);
        const mayLeave = !ask.refused && !(ask.stays && isAutomatic);
        if (!mayLeave) expect(ordered.filter(({ isSelf }) => !isSelf)).toEqual([]);
        for (const { isSelf, score } of ordered) {
          expect(score.syncBytes === null).toBe(isSelf);
          expect(Number.isFinite(score.finishS)).toBe(true);
        }
        const goesToProducts =
          isAutomatic && (ask.jobClass === 'heavy' || ask.jobClass === 'other');
        if (goesToProducts && products !== null && ordered.some(({ name }) => name === products)) {
          expect(ordered).toHaveLength(1);
        }
      }),
    );
  });
});
