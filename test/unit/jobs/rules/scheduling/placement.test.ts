import { describe, expect, test } from 'vitest';
import type { NodeId } from '../../../../../src/util/ids.ts';
import { seededRandom } from '../../../../../src/util/random.ts';
import type { Candidate } from '../../../../../src/jobs/rules/scheduling/candidate.ts';
import { place, type Placement } from '../../../../../src/jobs/rules/scheduling/placement.ts';
import type { Reason } from '../../../../../src/protocol/jobs/jobs.ts';
import type { Requirements } from '../../../../../src/protocol/jobs/job-spec.ts';
import { candidate, idOf, request, RULES, self, type Overrides } from './nodes.ts';

const decide = (
  asked: Parameters<typeof request>[0],
  nodes: readonly Candidate[],
  refusals: ReadonlyMap<NodeId, readonly Reason[]> = new Map(),
): Placement => place(request(asked), { nodes, rules: RULES, random: seededRandom(1), refusals });

const names = (placement: Placement): string[] =>
  placement.kind === 'candidates'
    ? placement.ordered.map(({ name }) => name)
    : [`impossible: ${placement.code}`];
const sorted = (placement: Placement): string[] => names(placement).sort();
const reasons = (placement: Placement, name: string): string[] =>
  placement.rejected.find((node) => node.name === name)?.reasons.map(({ code }) => code) ?? [];
const route = (placement: Placement): string =>
  placement.kind === 'candidates' ? placement.route : '';
const message = (placement: Placement): string =>
  placement.kind === 'impossible' ? placement.message : '';

const BUSY: Overrides = { load: { overloaded: true, cpu_percent: 95 } };

describe('classes and targets', () => {
  const nodes = [self(), candidate('beta'), candidate('gamma')];

  test.each([
    ['bash', 'bound', ['here']],
    ['bash', 'light', ['here']],
    ['bash', 'other', ['here']],
    ['bash', 'heavy', ['beta', 'gamma', 'here']],
    ['any', 'bound', ['here']],
    ['any', 'light', ['beta', 'gamma', 'here']],
    ['any', 'other', ['beta', 'gamma', 'here']],
    ['any', 'heavy', ['beta', 'gamma', 'here']],
    ['local', 'bound', ['here']],
    ['local', 'heavy', ['here']],
  ] as const)('class and target decide the place (%s, %s): %s', (kind, jobClass, expected) => {
    expect(sorted(decide({ jobClass, target: { kind } }, nodes))).toEqual(expected);
  });

  test('a named node is the only candidate, for every class', () => {
    for (const jobClass of ['bound', 'light', 'other', 'heavy'] as const) {
      const placement = decide({ jobClass, target: { kind: 'node', node: 'beta' } }, nodes);
      expect(names(placement)).toEqual(['beta']);
      expect(placement).toMatchObject({ route: 'Runs on beta: you named that node' });
      expect(reasons(placement, 'gamma')).toEqual(['other']);
    }
  });

  test('the placement of a bound command gives the reason for every node', () => {
    const placement = decide(
      { jobClass: 'bound', classReason: '`git push` needs this machine' },
      nodes,
    );
    expect(route(placement)).toBe('Runs locally: `git push` needs this machine');
    expect(placement.rejected.map(({ reasons: why }) => why[0]?.text)).toEqual([
      'gets such a command only if you name it',
      'gets such a command only if you name it',
    ]);
  });

  test('a command of the class `other` leaves an overloaded node for a calm one with a free slot', () => {
    const placement = decide({ jobClass: 'other' }, [self(BUSY), candidate('beta')]);
    expect(names(placement)).toEqual(['beta', 'here']);
  });

  test('a command of the class `other` prefers an overloaded node to a full one', () => {
    const full = candidate('beta', { load: { slots_free: 0, jobs_running: 4 } });
    expect(names(decide({ jobClass: 'other' }, [self(BUSY), full]))[0]).toBe('here');
  });

  test.each(['light', 'bound'] as const)('a %s command stays on an overloaded node', (jobClass) => {
    expect(names(decide({ jobClass }, [self(BUSY), candidate('beta')]))).toEqual(['here']);
  });

  test('an overloaded node comes before one that is much slower', () => {
    const nearlyFull = {
      load: { cpu_percent: 39, slots_free: 1, jobs_running: 3 },
      facts: { cores: 1 },
    };
    const fast = { ...BUSY, facts: { cores: 64 } };
    expect(names(decide({}, [self(nearlyFull), candidate('beta', fast)]))).toEqual([
      'beta',
      'here',
    ]);
  });
});

describe('requirements', () => {
  const nodes = [
    self(),
    candidate('mac', { facts: { os: 'darwin', arch: 'arm64', labels: { room: 'attic' } } }),
    candidate('big', {
      facts: { cores: 32, gpus: ['rtx'], tools: { make: '4.3', docker: '24.0' } },
    }),
  ];

  test.each([
    [{ os: 'darwin' }, ['mac']],
    [{ os: 'any' }, ['big', 'here', 'mac']],
    [{ os: 'linux' }, ['big', 'here']],
    [{ arch: 'arm64' }, ['mac']],
    [{ os: 'any', arch: 'arm64' }, ['mac']],
    [{ arch: 'any' }, ['big', 'here']],
    [{ capabilities: ['gpu'] }, ['big']],
    [{ capabilities: ['tool:docker'] }, ['big']],
    [{ capabilities: ['label:room=attic'], os: 'any' }, ['mac']],
    [{ capabilities: ['label:room'], os: 'any' }, ['mac']],
    [{ capabilities: ['label:room=cellar'], os: 'any' }, ['impossible: no_capable_node']],
    [{ cpus: 8 }, ['big']],
    [{ cpus: 64 }, ['impossible: no_capable_node']],
    [{ memory_bytes: 2 ** 33 }, ['big', 'here']],
    [{ memory_bytes: 2 ** 33 + 1 }, ['impossible: no_capable_node']],
    [{ memory_bytes: 2 ** 40 }, ['impossible: no_capable_node']],
    [{ capabilities: ['teleport'] }, ['impossible: no_capable_node']],
  ] satisfies [Partial<Requirements>, string[]][])(
    'the requirements %j select the nodes that meet them',
    (requires, expected) => {
      expect(sorted(decide({ requires }, nodes))).toEqual(expected);
    },
  );

  const GPU = { capabilities: ['gpu'] };

  test.each(['light', 'other'] as const)(
    'a requirement sends a command of the class %s away',
    (jobClass) => {
      expect(names(decide({ jobClass, requires: GPU }, nodes))).toEqual(['big']);
    },
  );

  test.each([
    { command: 'a bound command', asked: { jobClass: 'bound' } },
    { command: 'a command for a named node', asked: { target: { kind: 'node', node: 'mac' } } },
    { command: 'a command for this node', asked: { target: { kind: 'local' } } },
  ] as const)('$command is refused if only another node meets its requirement', ({ asked }) => {
    expect(names(decide({ ...asked, requires: GPU }, nodes))).toEqual([
      'impossible: no_capable_node',
    ]);
  });

  test('a requirement that is met nowhere names every node with all its reasons', () => {
    const placement = decide(
      { requires: { os: 'windows', cpus: 64, capabilities: ['gpu', 'tool:docker'] } },
      nodes,
    );
    expect(reasons(placement, 'here')).toEqual(['os', 'capability', 'capability', 'cpus']);
    expect(reasons(placement, 'big')).toEqual(['os', 'cpus']);
    expect(message(placement)).toBe(
      [
        'no node can take this command, so nothing ran:',
        '  here (here): runs linux, windows is required; has no gpu; has no docker (tool:docker is required); has 4 cores, 64 are required',
        '  mac: runs darwin, windows is required; has no gpu; has no docker (tool:docker is required); has 4 cores, 64 are required',
        '  big: runs linux, windows is required; has 32 cores, 64 are required',
      ].join('\n'),
    );
  });
});

describe('the same platform', () => {
  const amongUnlikeNodes = (): Placement =>
    decide({ tools: ['node'] }, [
      self(),
      candidate('mac', { facts: { os: 'darwin' } }),
      candidate('arm', { facts: { arch: 'arm64' } }),
      candidate('old', { facts: { tools: { node: '18.2.0' } } }),
      candidate('near', { facts: { tools: { node: '20.2.0' } } }),
    ]);

  test('a node of another system, architecture or version is not taken', () => {
    expect(sorted(amongUnlikeNodes())).toEqual(['here', 'near']);
  });

  test.each([
    'of the 2 nodes that can take it, while mac',
    'mac runs darwin instead of linux',
    'arm is arm64 instead of x64',
    'old has node 18.2.0 instead of 20.11.1 (--os any would allow it)',
  ])('the route says why nodes of other platforms are left out: %s', (words) => {
    expect(route(amongUnlikeNodes())).toContain(words);
  });

  test('the route does not advise --os any for a node of another platform that also lacks a tool', () => {
    const placement = decide({}, [
      self(),
      candidate('mac', { facts: { os: 'darwin', tools: {} } }),
    ]);
    expect(route(placement)).toBe('Runs locally: no other node can take it, since mac has no make');
    expect(reasons(placement, 'mac')).toEqual(['tool_missing', 'os']);
  });

  test('a tool that only a variable such as CC names is required only of the nodes of this platform', () => {
    const asked = {
      tools: ['make', 'ccache'],
      platformTools: ['ccache'],
      requires: { os: 'any' },
    } as const;
    const placement = decide(asked, [
      self(),
      candidate('beta'),
      candidate('mac', { facts: { os: 'darwin' } }),
    ]);
    expect(reasons(placement, 'beta')).toEqual(['tool_missing']);
    expect(placement).toMatchObject({ ordered: [{ name: 'mac', spared: ['ccache'] }] });
  });

  test('a pin leaves out only the nodes that are known to have another version', () => {
    const nodes = [
      self(),
      candidate('exact', { facts: { tools: { node: '20.11.0' } } }),
      candidate('off', { facts: { tools: { node: '20.9.0' } } }),
      candidate('unknown', { facts: { tools: { node: '' } } }),
    ];
    expect(sorted(decide({ tools: ['node'], pins: { node: '20.11' } }, nodes))).toEqual([
      'exact',
      'here',
      'unknown',
    ]);
  });

  function withNamedSystem(): Placement {
    const old = candidate('old', {
      facts: { tools: { node: '18.2.0' } },
      load: { cpu_percent: 0 },
    });
    return decide({ tools: ['node'], requires: { os: 'linux' } }, [self(), old]);
  }

  test('a named system lets a node with other versions take the command', () => {
    expect(sorted(withNamedSystem())).toEqual(['here', 'old']);
  });

  test('a candidate with other versions shows how they differ', () => {
    const placement = withNamedSystem();
    const ordered = placement.kind === 'candidates' ? placement.ordered : [];
    const old = ordered.find(({ name }) => name === 'old');
    expect(old?.tools).toEqual({ node: { here: '20.11.1', there: '18.2.0' } });
  });

  test('a named node is taken whatever its platform', () => {
    const mac = candidate('mac', { facts: { os: 'darwin', arch: 'arm64', tools: { make: '9' } } });
    expect(names(decide({ target: { kind: 'node', node: 'mac' } }, [self(), mac]))).toEqual([
      'mac',
    ]);
  });
});

describe('own tools', () => {
  test('a missing tool is a reason against a node, named or not', () => {
    const nodes = [
      self({ facts: { tools: {} } }),
      candidate('beta'),
      candidate('bare', { facts: { tools: {} } }),
    ];
    expect(names(decide({}, nodes))).toEqual(['beta']);
    expect(names(decide({ jobClass: 'other' }, nodes))).toEqual(['beta']);
    expect(names(decide({ target: { kind: 'node', node: 'bare' } }, nodes))).toEqual([
      'impossible: no_capable_node',
    ]);
  });

  test('a command whose tool is missing everywhere runs here, where the shell says so', () => {
    const nodes = [self(), candidate('beta')];
    const placement = decide({ tools: ['cargo'] }, nodes);
    expect(names(placement)).toEqual(['here']);
    expect(route(placement)).toContain(
      'no other node can take it, since beta has no cargo. It may fail, since this machine has no cargo',
    );
    expect(names(decide({ tools: ['cargo'], target: { kind: 'local' } }, nodes))).toEqual(['here']);
  });

  test('a command whose tool is missing everywhere is refused if it requires that tool', () => {
    const nodes = [self(), candidate('beta')];
    expect(
      names(decide({ tools: ['cargo'], requires: { capabilities: ['tool:cargo'] } }, nodes)),
    ).toEqual(['impossible: no_capable_node']);
  });

  test('a tool in no catalogue may be on any other node', () => {
    const placement = decide({ tools: ['x-tool'], toolsHere: ['x-tool'] }, [
      self(),
      candidate('beta'),
    ]);
    expect(sorted(placement)).toEqual(['beta', 'here']);
  });

  test('a tool in no catalogue that was not found here leaves this node out', () => {
    const placement = decide({ tools: ['x-tool'], toolsHere: [] }, [self(), candidate('beta')]);
    expect(sorted(placement)).toEqual(['beta']);
  });

  test('a tool in no catalogue is not expected on a node that has said no', () => {
    const nodes = [self(), candidate('beta')];
    const refused = new Map([
      [idOf('beta'), [{ code: 'tool_missing', text: 'has no x-tool' } as const]],
    ]);
    expect(names(decide({ tools: ['x-tool'] }, nodes, refused))).toEqual(['here']);
  });

  test('a tool in no catalogue is expected only on the nodes that list it, once one does', () => {
    const listing = [
      self(),
      candidate('beta'),
      candidate('gamma', { facts: { tools: { 'x-tool': '1' } } }),
    ];
    expect(sorted(decide({ tools: ['x-tool'] }, listing))).toEqual(['gamma']);
    expect(
      sorted(decide({ requires: { capabilities: ['tool:x-tool'] }, tools: [] }, listing)),
    ).toEqual(['gamma']);
  });
});

describe('nodes that are no candidates', () => {
  test.each([
    ['suspect', { node: { state: 'suspect' } }, ['state']],
    [
      'dead and unreachable',
      { node: { state: 'dead', reachable: false } },
      ['state', 'unreachable'],
    ],
    ['left', { node: { state: 'left' } }, ['state']],
    ['unreachable', { node: { reachable: false } }, ['unreachable']],
    ['without load', { load: null }, ['state']],
    ['not accepting', { node: { acceptsOurs: false } }, ['not_accepted']],
    ['without slots', { facts: { slots: 0 }, load: { slots_free: 0 } }, ['full']],
  ] as const)(
    'a node that is %s is left out with its reason, named or not',
    (_what, overrides, expected) => {
      const nodes = [self(), candidate('beta', overrides)];
      const placement = decide({}, nodes);
      expect(names(placement)).toEqual(['here']);
      expect(reasons(placement, 'beta')).toEqual(expected);
      const named = decide({ target: { kind: 'node', node: 'beta' } }, nodes);
      expect(named.kind).toBe('impossible');
      expect(reasons(named, 'beta')).toEqual(expected);
    },
  );

  test('the error code says why a named node cannot take a job', () => {
    const named = { target: { kind: 'node', node: 'beta' } } as const;
    const suspect = [self(), candidate('beta', { node: { state: 'suspect' } })];
    expect(names(decide(named, suspect))).toEqual(['impossible: node_unreachable']);
    const told = (code: Reason['code']): string[] =>
      names(
        decide(
          named,
          [self(), candidate('beta')],
          new Map([[idOf('beta'), [{ code, text: 'no' }]]]),
        ),
      );
    expect(told('cwd_missing')).toEqual(['impossible: cwd_missing']);
    expect(told('cwd_not_allowed')).toEqual(['impossible: cwd_not_allowed']);
    expect(told('denied')).toEqual(['impossible: refused']);
  });

  test('an unknown name of a node is refused', () => {
    const nodes = [self(), candidate('beta'), candidate('betatwo')];
    expect(names(decide({ target: { kind: 'node', node: 'nobody' } }, nodes))).toEqual([
      'impossible: unknown_node',
    ]);
  });

  test('a node may be named by the beginning of its id', () => {
    const nodes = [self(), candidate('beta'), candidate('betatwo')];
    // The id of a `candidate` begins with its name.
    expect(names(decide({ target: { kind: 'node', node: 'betat' } }, nodes))).toEqual(['betatwo']);
  });

  /** Places a job while nothing was heard of the member `gamma`. */
  function withUnseenGamma(asked: Parameters<typeof request>[0], nodes = [self()]): Placement {
    const unseen = [{ id: idOf('deaf'), name: 'gamma' }];
    return place(request(asked), { nodes, unseen, rules: RULES, random: seededRandom(1) });
  }

  test('a named member that was never heard of is told as unreachable', () => {
    const named = withUnseenGamma({ target: { kind: 'node', node: 'gamma' } });
    expect(names(named)).toEqual(['impossible: node_unreachable']);
    expect(message(named)).toMatch(
      /gamma: is known, but nothing was heard of it since .*; has no link to this node/,
    );
  });

  test('a member that was never heard of is known by its id too', () => {
    const named = withUnseenGamma({ target: { kind: 'node', node: idOf('deaf').slice(0, 9) } });
    expect(names(named)).toEqual(['impossible: node_unreachable']);
  });

  test('automatic routing leaves out a member that was never heard of', () => {
    const automatic = withUnseenGamma({});
    expect(names(automatic)).toEqual(['here']);
    expect(reasons(automatic, 'gamma')).toEqual(['state', 'unreachable']);
  });

  test('of two members with one name, the one that was heard of is meant', () => {
    const nodes = [self(), candidate('gamma', { node: { id: idOf('other') } })];
    const named = withUnseenGamma({ target: { kind: 'node', node: 'gamma' } }, nodes);
    expect(names(named)).toEqual(['gamma']);
  });
});

describe('the route names what has decided', () => {
  const bare = { facts: { tools: {} } };
  const gone = { node: { state: 'dead', reachable: false } } as const;
  const full = { load: { slots_free: 0, jobs_running: 4 } };

  test.each([
    [[self()], 'the mesh has no other node'],
    [
      [self(), candidate('beta', bare)],
      'no other node can take it, since beta has no make and no git',
    ],
    [
      [self(bare), candidate('beta')],
      'only beta can take it, since the local machine has no make and no git',
    ],
    [[self(), candidate('beta', gone)], 'no other node can take it, since beta is unreachable'],
    [[self(full), candidate('beta')], 'the local machine has no free slot'],
    [
      [
        self({ facts: { cores: 1 } }),
        candidate('beta', {
          facts: { cores: 64 },
          load: { overloaded: true, keep_free: 'when_overloaded' },
        }),
      ],
      'beta is overloaded',
    ],
    [
      [self({ load: { keep_free: 'always' } }), candidate('beta')],
      'the local machine is kept free by its setting keep_free',
    ],
    [
      [
        self({ facts: { cores: 32 } }),
        candidate('beta', { facts: { cores: 40 }, load: { slots_free: 3 } }),
      ],
      'it should finish about as soon here as on any of the 2 nodes that can take it, and more of the slots are free here',
    ],
    [
      [self(), ...['a', 'b', 'c', 'd'].map((name) => candidate(name, gone))],
      'no other node can take it, since a is unreachable, b is unreachable, c is unreachable, and 1 more is left out',
    ],
  ])('the route names what has decided in one sentence: %#', (nodes, end) => {
    const sentence = route(decide({ tools: ['make', 'git'] }, nodes)).replace(/^[\w ]+: /, '');
    expect(sentence).toBe(end);
  });

  test('the route does not call a node the best that is only the second choice', () => {
    const placement = decide({}, [self(), candidate('beta', { facts: { cores: 64 } })]);
    expect(placement).toMatchObject({
      ordered: [
        {
          route: 'Runs on beta: it should finish soonest there, of the 2 nodes that can take it',
        },
        {
          route: 'Runs locally: beta, the first choice, could not start it at once',
        },
      ],
    });
  });
});

describe('nodes that have refused', () => {
  /** Places a job from an overloaded node, after these nodes have refused it for its files. */
  function refusedBy(...refusers: string[]): Placement {
    const files = [
      { code: 'files', text: 'has other files in /work', grammar: 'predicate' } as const,
    ];
    const nodes = [self(BUSY), candidate('beta'), candidate('gamma')];
    return decide({}, nodes, new Map(refusers.map((name) => [idOf(name), files])));
  }

  test('a node that has refused is left out, with its reason in the route', () => {
    const placement = refusedBy('beta');
    expect(names(placement)).toEqual(['gamma', 'here']);
    expect(route(placement)).toContain(
      'the local machine is overloaded, while beta has other files in /work',
    );
  });

  test('a command that all other nodes have refused runs here', () => {
    expect(names(refusedBy('beta', 'gamma'))).toEqual(['here']);
  });

  test('a command that every node has refused is refused with a line for each', () => {
    const [, ...linesOfNodes] = message(refusedBy('here', 'beta', 'gamma')).split('\n');
    expect(linesOfNodes).toHaveLength(3);
  });
});
