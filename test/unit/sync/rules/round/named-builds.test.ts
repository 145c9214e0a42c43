import { expect, test } from 'vitest';
import { isToolFile } from '../../../../../src/sync/rules/round/named-builds.ts';

test.each([
  { path: 'obj/project.assets.json', stays: true },
  { path: 'obj/project.nuget.cache', stays: true },
  { path: 'obj/App.csproj.nuget.g.props', stays: true },
  { path: 'obj/App.csproj.nuget.dgspec.json', stays: true },
  { path: 'obj/Debug/net10.0/App.assets.cache', stays: true },
  { path: 'bin/Debug/net10.0/App.deps.json', stays: false },
])('whether a named node keeps $path of its dotnet build is $stays', ({ path, stays }) => {
  expect(isToolFile(new Map(), path)).toBe(stays);
});
