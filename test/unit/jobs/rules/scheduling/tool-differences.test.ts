import { expect, it } from 'vitest';
import { toolDifferences } from '../../../../../src/jobs/rules/scheduling/requirements.ts';
import { FACTS } from './nodes.ts';

const REQUEST = { tools: ['make'], innerTools: ['protoc'] };
const HERE = { ...FACTS, tools: { make: '4.4', protoc: '3.21.0' } };

it('a generator that a makefile calls is among the tools whose versions differ', () => {
  const there = { ...FACTS, tools: { make: '4.4', protoc: '25.1' } };
  expect(toolDifferences(REQUEST, HERE, there)).toEqual({
    protoc: { here: '3.21.0', there: '25.1' },
  });
});

it('a tool that a makefile may never reach is no difference on a node without it', () => {
  expect(toolDifferences(REQUEST, HERE, { ...FACTS, tools: { make: '4.4' } })).toEqual({});
});
