import { expect, it } from 'vitest';
import { undecidedInShell } from '../../../../src/commands/rules/environment/undecided-variables.ts';
import type {
  ExaminedCommand,
  PreparationContext,
} from '../../../../src/jobs/origin/preparation/examine-command.ts';
import { variablesAwaitedBy } from '../../../../src/jobs/origin/preparation/variable-needs.ts';
import { lineSpec } from '../../../fixtures/plain-spec.ts';

const build = {
  spec: lineSpec('make'),
  routing: { isFreeToChoose: true },
  caller: {},
  classified: { purpose: 'build' },
} as unknown as ExaminedCommand;

async function namesAwaitedWith(runners: readonly string[]): Promise<string[]> {
  const environments = {
    undecidedFor: async () => undecidedInShell({ MAPS_KEY: 'hush' }),
    answers: () => runners.map((name) => ({ id: name, name, answer: undefined })),
  };
  const context = { environments } as unknown as PreparationContext;
  const { variables } = await variablesAwaitedBy(build, null, false, context);
  return variables.map(({ name }) => name);
}

it('a build awaits the answer for a node that runs jobs', async () => {
  expect(await namesAwaitedWith(['tower'])).toEqual(['MAPS_KEY']);
});

it('a build awaits no answer if all other nodes only submit, since none would end that', async () => {
  expect(await namesAwaitedWith([])).toEqual([]);
});
