import { readdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { expect, it } from 'vitest';
import { VERSION_PROBES } from '../../../src/platform/machine/version-questions.ts';
import { RECIPES, recipesFor } from '../../../src/sync/rules/dependency-recipes.ts';
import * as index from '../../../src/toolchains/index.ts';
import { fromToolchains } from '../../../src/toolchains/tables/collect.ts';
import { RECIPE_ORDER, VERSION_ORDER } from '../../../src/toolchains/tables/orders.ts';
import { wordsIn } from '../../../src/util/index.ts';

const PROGRAMS = fromToolchains(({ programs }) => Object.keys(programs).flatMap(wordsIn));

it('src/toolchains/index.ts exports each toolchain under the name of its file', () => {
  const files = readdirSync(resolve(import.meta.dirname, '../../../src/toolchains'))
    .filter((file) => file.endsWith('.ts') && file !== 'index.ts')
    .map((file) => file.replace('.ts', '').replaceAll('-', ''));
  const exported = Object.keys(index).map((name) => name.toLowerCase());
  expect(exported.toSorted()).toEqual(files.toSorted());
});

it('no program is described twice', () => {
  expect(PROGRAMS.filter((name, at) => PROGRAMS.indexOf(name) !== at)).toEqual([]);
});

it('nodes ask for versions in the stated order, and for those of other programs last', () => {
  expect([...VERSION_PROBES.keys()].slice(0, VERSION_ORDER.length)).toEqual(VERSION_ORDER);
});

it('the order of the recipes names only package managers that have one', () => {
  const tools = [...new Set(RECIPES.map(({ tool }) => tool))];
  expect(tools.slice(0, RECIPE_ORDER.length)).toEqual(RECIPE_ORDER);
});

it.each([
  ['node_modules', 'yarn yarn pnpm npm bun deno'],
  ['.venv', 'uv poetry pipenv python3'],
  ['vendor', 'composer go go bundle'],
])('the recipes for %s are preferred in this order: %s', (folder, order) => {
  const tools = recipesFor(folder).map(({ tool }) => tool);
  expect(tools.slice(0, wordsIn(order).length)).toEqual(wordsIn(order));
});
