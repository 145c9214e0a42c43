import { describe, expect, test } from 'vitest';
import { seededRandom } from '../../../../../src/util/random.ts';
import type { Candidate } from '../../../../../src/jobs/rules/scheduling/candidate.ts';
import { NEUTRAL_TERMS } from '../../../../../src/commands/rules/placement-request.ts';
import { place } from '../../../../../src/jobs/rules/scheduling/placement.ts';
import type { Requirements } from '../../../../../src/protocol/jobs/job-spec.ts';
import {
  candidate,
  type ProjectFindings,
  idOf,
  type Overrides,
  request,
  RULES,
  self,
} from './nodes.ts';

const MAC = { os: 'darwin', arch: 'arm64', tools: { make: '4.3' } } as const;
const linux = (name: string, more: Overrides = {}): Candidate =>
  candidate(name, { ...more, facts: { tools: { make: '4.3', docker: '27.0' }, ...more.facts } });
const MESH = [self({ facts: MAC }), candidate('laptop', { facts: MAC }), linux('builder')];

function decide(
  asked: Parameters<typeof request>[0],
  { reasonToStay, ...terms }: ProjectFindings = {},
  nodes = MESH,
) {
  const workspace = { ...NEUTRAL_TERMS, ...terms };
  const placement = place(request({ ...asked, workspace, ...(reasonToStay && { reasonToStay }) }), {
    nodes,
    rules: RULES,
    random: seededRandom(1),
  });
  return placement.kind === 'candidates'
    ? { nodes: placement.ordered.map(({ name }) => name).sort(), text: placement.route }
    : { nodes: [], text: placement.message };
}

const SECRET = { reasonToStay: { kind: 'secret file', text: '.env is undecided' } } as const;
const DOCKER = {
  jobClass: 'bound',
  tools: ['docker'],
  toolsHere: [],
  usesContainers: true,
} as const;

describe('a requirement that this machine does not meet', () => {
  test.each([
    { os: 'linux' },
    { arch: 'x64' },
    { capabilities: ['tool:docker'] },
  ] satisfies Partial<Requirements>[])(
    'the requirement %j, which this machine does not meet, sends even a bound command away, despite an undecided secret and missing data',
    (requires) => {
      const asked = { jobClass: 'bound', mustLeave: 'requirement', requires } as const;
      expect(
        decide(asked, {
          ...SECRET,
          whyAvoided: () => ({ text: 'lacks data', grammar: 'predicate' }),
        }).nodes,
      ).toEqual(['builder']);
    },
  );

  test('a requirement that this machine does not meet takes a node of this platform before another', () => {
    const nodes = [
      ...MESH,
      candidate('mini', { facts: { ...MAC, tools: { make: '4.3', docker: '27.0' } } }),
    ];
    const requires = { capabilities: ['tool:docker'] };
    expect(decide({ mustLeave: 'requirement', requires }, {}, nodes).nodes).toEqual(['mini']);
  });
});

describe('a container command whose tool this machine lacks', () => {
  const asked = { ...DOCKER, mustLeave: 'containers' } as const;
  const two = [...MESH, linux('tower', { facts: { cores: 64 } })];

  test('a container command whose tool this machine lacks goes to the node that has it', () => {
    expect(decide(asked).nodes).toEqual(['builder']);
  });

  test('a container command whose tool this machine lacks is refused if it would miss a secret there', () => {
    expect(decide(asked, SECRET)).toEqual({
      nodes: [],
      text: expect.stringMatching(/builder: .env is undecided/),
    });
  });

  test('a container command whose tool this machine lacks is refused while the node that has it is down', () => {
    const down = [self({ facts: MAC }), linux('builder', { node: { state: 'dead' } })];
    expect(decide(asked, {}, down)).toEqual({
      nodes: [],
      text: expect.stringContaining('builder: is unreachable'),
    });
  });

  test('a container command whose tool no node has stays here', () => {
    expect(decide(asked, {}, MESH.slice(0, 2)).nodes).toEqual(['here']);
  });

  test('a container command whose tool this machine lacks gets only the best of the nodes that have it', () => {
    expect(decide(asked, {}, two).nodes).toEqual(['tower']);
  });

  test('a container command goes to the node with the images, although another is faster', () => {
    expect(decide(asked, { imagesAt: idOf('builder') }, two).nodes).toEqual(['builder']);
  });

  test('a route advises building the images only on a node that has the tool', () => {
    const { text } = decide(asked, { imagesAt: idOf('builder') });
    expect(text).toMatch(/laptop does not have the project's images, which are on builder$/);
  });

  /** Places a command whose images are on `builder`, while `tower` could take it too. */
  function withImagesOnBuilder(builder: Overrides) {
    const required = { ...DOCKER, mustLeave: 'requirement', requires: { os: 'linux' } } as const;
    const nodes = [self({ facts: MAC }), linux('builder', builder), linux('tower')];
    return decide(required, { imagesAt: idOf('builder') }, nodes);
  }

  test('a container command does not go elsewhere while the node with the images is away', () => {
    expect(withImagesOnBuilder({ node: { state: 'dead' } })).toEqual({
      nodes: [],
      text: expect.stringContaining('are on builder'),
    });
  });

  const CLOSED = { facts: { tools: { 'docker-client': '27.0' } } };
  const withClosedEngines = [self({ facts: MAC }), linux('builder', CLOSED)];

  test('a container command does not go elsewhere while the engine with the images is away', () => {
    expect(withImagesOnBuilder(CLOSED).nodes).toEqual([]);
  });

  test('if no engine answers, a client that is here gets the command', () => {
    const closedHere = { ...asked, toolsHere: ['docker'], bareClientsHere: ['docker'] };
    expect(decide(closedHere, {}, withClosedEngines).nodes).toEqual(['here']);
  });

  test('if no engine answers and no client is here, the refusal says so', () => {
    expect(decide(asked, {}, withClosedEngines)).toEqual({
      nodes: [],
      text: expect.stringContaining('has docker, but its engine does not answer'),
    });
  });

  test('a named node gets the command although its engine does not answer', () => {
    const named = { ...DOCKER, target: { kind: 'node', node: 'builder' } } as const;
    expect(decide(named, {}, withClosedEngines).nodes).toEqual(['builder']);
  });

  test.each<{ when: string; builder: Overrides }>([
    { when: 'has left', builder: { node: { state: 'left' } } },
    { when: 'lacks the tool', builder: { facts: { tools: {} } } },
  ])('a container command goes elsewhere once the node with the images $when', ({ builder }) => {
    expect(withImagesOnBuilder(builder).nodes).toEqual(['tower']);
  });

  test('a container command whose tool this machine lacks does not go elsewhere if nothing was heard of the node with the images since the start', () => {
    const workspace = { ...NEUTRAL_TERMS, imagesAt: idOf('away') };
    const context = {
      nodes: MESH,
      unseen: [{ id: idOf('away'), name: 'away' }],
      rules: RULES,
      random: seededRandom(1),
    };
    expect(place(request({ ...asked, workspace }), context)).toMatchObject({
      message: expect.stringContaining('are on away'),
    });
  });
});

describe('what can not bring its products home', () => {
  const inVain = { whyBuildsInVain: () => 'has the project at another path' };

  test('a build whose products could not come home stays here, with the reason', () => {
    const { nodes, text } = decide({}, inVain);
    expect(nodes).toEqual(['here']);
    expect(text).toContain(
      'laptop has the project at another path, so what it builds could not be used here',
    );
  });

  test.each([
    { asked: { requires: { os: 'darwin' } }, nodes: ['here'] },
    { asked: { requires: { os: 'any' } }, nodes: ['builder', 'here', 'laptop'] },
    { asked: { requires: { os: 'linux' }, mustLeave: 'requirement' }, nodes: ['builder'] },
  ] as const)(
    'a build whose products could not come home may go to $nodes with --os $asked.requires.os',
    ({ asked, nodes }) => {
      expect(decide(asked, inVain).nodes).toEqual(nodes);
    },
  );

  test('a check stays on its platform, with a route that names the setting for others', () => {
    expect(decide({}).nodes).toEqual(['here', 'laptop']);
    const alone = [self({ facts: MAC }), linux('builder')];
    expect(decide({}, { routeSetting: 'a setting' }, alone).text).toContain(
      'and so would a setting',
    );
  });

  test('the route of a check that has found an idle node names no setting', () => {
    const busy = [self({ facts: MAC, load: { overloaded: true } }), ...MESH.slice(1)];
    expect(decide({}, { routeSetting: 'a setting' }, busy).text).toMatch(
      /^Runs on laptop: .* \(--os any would allow it\)$/,
    );
  });

  test('a required name without a kind is answered with the form for a program', () => {
    expect(decide({ requires: { capabilities: ['docker'] } }).text).toContain('tool:docker');
  });

  test('a check goes to other platforms if the project says so', () => {
    expect(decide({}, { runsAnywhere: true }).nodes).toEqual(['builder', 'here', 'laptop']);
  });

  test('the route says what a node lacks', () => {
    expect(
      decide({}, { whyAvoided: () => ({ text: 'lacks build', grammar: 'predicate' }) }).text,
    ).toContain('laptop lacks build');
  });
});
