import { expect, it } from 'vitest';
import { contextUseOf } from '../../../../src/sync/patterns/image-contexts.ts';

const useOf = (path: string, texts: Record<string, string>) =>
  contextUseOf(new Map(Object.entries(texts)))(path);

it.each([
  ['COPY bin/app /app', 'named'],
  ['copy --chown=1:1 a \\\r\n  ./bin/ /opt/', 'named'],
  ['ADD ["bin/a*", "/opt/"]', 'named'],
  ['RUN --mount=type=bind,source=bin,target=/b true', 'named'],
  ['COPY . .', 'swept'],
  ['COPY ./ /src', 'swept'],
  ['COPY [".", "/src"]', 'swept'],
  ['COPY bin/${NAME} /app', 'named'],
  ['RUN --mount=target=. make', 'swept'],
  ['RUN --mount=type=cache,target=/c make', null],
  ['COPY go.mod .', null],
  ['COPY --from=first /bin/app /app', null],
])('with `%s`, the use of bin/app is %s', (Dockerfile, use) => {
  expect(useOf('bin/app', { Dockerfile })).toBe(use);
});

it.each([
  ['bin', null],
  ['./bin/\r\n', null],
  ['**/app', null],
  ['!bin/app\n*', null],
  ['app', 'swept'],
  ['# bin', 'swept'],
  ['*\n!bin/app', 'swept'],
])('with %j in .dockerignore, the use of bin/app is %s', (text, use) => {
  expect(useOf('bin/app', { Dockerfile: 'COPY . .', '.dockerignore': text })).toBe(use);
});

it.each([
  ['web/.dockerignore', 'bin', null],
  ['.dockerignore', 'web', 'swept'],
])('with a Dockerfile in web, and %s naming %s, the use is %s', (file, text, use) => {
  expect(useOf('web/bin/app', { 'web/Dockerfile': 'COPY . .', [file]: text })).toBe(use);
});
