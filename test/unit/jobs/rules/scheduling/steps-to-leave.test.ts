import { describe, expect, test } from 'vitest';
import { NEUTRAL_TERMS } from '../../../../../src/commands/rules/placement-request.ts';
import type { Candidate } from '../../../../../src/jobs/rules/scheduling/candidate.ts';
import { place } from '../../../../../src/jobs/rules/scheduling/placement.ts';
import { stepsToLeave } from '../../../../../src/jobs/rules/scheduling/steps-to-leave.ts';
import { seededRandom } from '../../../../../src/util/random.ts';
import { candidate, type ProjectFindings, request, RULES, self } from './nodes.ts';

const MAC = { os: 'darwin', arch: 'arm64', tools: { make: '4.3' } } as const;
const laptop = candidate('laptop', { facts: MAC });
const builder = candidate('builder', { facts: { tools: { make: '4.3' } } });
const bareBuilder = candidate('bare', { facts: { tools: {} } });

const CHECK = { routeSetting: 'the setting' };
const SECRET = {
  reasonToStay: { kind: 'secret file', text: 'a secret', step: 'decide it' },
} as const;
const SERVER = {
  reasonToStay: { kind: 'local server', text: 'a server of this machine' },
} as const;

test.each<{ what: string; terms: ProjectFindings; nodes: Candidate[]; steps: string[] }>([
  {
    what: 'a check beside another platform',
    terms: CHECK,
    nodes: [builder],
    steps: ['set the setting'],
  },
  { what: 'a build beside another platform', terms: {}, nodes: [builder], steps: [] },
  {
    what: 'a missing tool',
    terms: { runsAnywhere: true },
    nodes: [bareBuilder],
    steps: ['install make on bare'],
  },
  {
    what: 'a missing tool on a node that would get no build',
    terms: {},
    nodes: [bareBuilder],
    steps: [],
  },
  {
    what: 'two obstacles',
    terms: { ...CHECK, ...SECRET },
    nodes: [builder],
    steps: ['decide it', 'set the setting'],
  },
  {
    what: 'a node with fewer obstacles',
    terms: { ...CHECK, ...SECRET },
    nodes: [builder, laptop],
    steps: ['decide it'],
  },
  {
    what: 'a command that must stay',
    terms: { ...CHECK, ...SERVER },
    nodes: [builder, laptop],
    steps: [],
  },
])('the steps for $what are $steps', ({ terms: { reasonToStay, ...terms }, nodes, steps }) => {
  const asked = request({
    workspace: { ...NEUTRAL_TERMS, ...terms },
    ...(reasonToStay && { reasonToStay }),
  });
  const context = {
    nodes: [self({ facts: MAC }), ...nodes],
    rules: RULES,
    random: seededRandom(1),
  };
  expect(stepsToLeave(asked, place(asked, context).rejected, context.nodes)).toEqual(steps);
});

describe('a project that pins Node.js 20', () => {
  const asked = request({
    tools: ['npx'],
    innerTools: ['node'],
    pins: { node: '20' },
    workspace: { ...NEUTRAL_TERMS, ...CHECK },
  });
  const NEWER = { node: '26.1.0', npx: '11.6.0', mise: '' };

  function placedBeside(facts: Partial<Candidate['facts']>) {
    const nodes = [
      self({ facts: { tools: { node: '20.19.0', npx: '10.8.2' } } }),
      candidate('tower', { facts }),
    ];
    const placement = place(asked, { nodes, rules: RULES, random: seededRandom(1) });
    return { ...placement, steps: stepsToLeave(asked, placement.rejected, nodes) };
  }

  test('the route names the pinned version, and not the npx that comes with it', () => {
    expect(placedBeside({ tools: NEWER })).toMatchObject({
      route: expect.stringContaining('tower has no Node.js 20, which the project pins'),
    });
  });

  test.each([
    { what: 'another version', tools: NEWER },
    { what: 'no Node.js', tools: { mise: '' } },
  ])('the step for a node with $what installs the pinned one', ({ tools }) => {
    expect(placedBeside({ tools }).steps).toEqual([
      'install Node.js 20 on tower with `mise install node@20`',
    ]);
  });

  test('a node of another platform needs only the setting, which allows any version', () => {
    expect(placedBeside({ os: 'darwin', tools: NEWER }).steps).toEqual(['set the setting']);
  });
});
