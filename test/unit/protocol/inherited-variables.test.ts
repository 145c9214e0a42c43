import { expect, it } from 'vitest';
import { takeBackVariables } from '../../../src/platform/own-node/node-variables.ts';
import {
  exportedFunctions,
  inheritedVariables,
} from '../../../src/protocol/jobs/inherited-variables.ts';
import { withoutShims } from '../../../src/util/index.ts';

/** For `process.env`, each look at a name is a search through the whole environment. */
function looksAtUnrelatedName(read: (env: Record<string, string>) => unknown): number {
  let looks = 0;
  const counted =
    <T>(look: (env: object, name: string | symbol) => T) =>
    (env: object, name: string | symbol): T => {
      if (name === 'UNRELATED') looks += 1;
      return look(env, name);
    };
  const handler = {
    get: counted(Reflect.get),
    getOwnPropertyDescriptor: counted(Reflect.getOwnPropertyDescriptor),
  };
  read(new Proxy<Record<string, string>>({ PATH: '/bin', LANG: 'C', UNRELATED: '1' }, handler));
  return looks;
}

it.each([
  { reader: 'inheritedVariables', read: inheritedVariables, looks: 0 },
  { reader: 'exportedFunctions', read: exportedFunctions, looks: 0 },
  { reader: 'takeBackVariables', read: takeBackVariables, looks: 0 },
  { reader: 'withoutShims', read: withoutShims, looks: 1 },
])('$reader looks up an unrelated variable $looks times', ({ read, looks }) => {
  expect(looksAtUnrelatedName(read)).toBe(looks);
});
