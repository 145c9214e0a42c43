import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { expect, it } from 'vitest';

const ROOT = resolve(import.meta.dirname, '../..');
const ARCHITECTURE_COLUMNS_MAX = 140;
const PAGES = [
  'README.md',
  'ARCHITECTURE.md',
  'CONTRIBUTING.md',
  ...readdirSync(join(ROOT, 'docs')).flatMap((name) =>
    name.endsWith('.md') ? `docs/${name}` : [],
  ),
];
const textOf = (page: string): string => readFileSync(join(ROOT, page), 'utf8');

/** The names by which a page's headings are linked to. */
const anchorsOf = (page: string): string[] =>
  [...textOf(page).matchAll(/^#+ (.*)$/gm)].map(([, title = '']) =>
    title
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-'),
  );

it.each(PAGES)('%s names only files and headings that exist', (page) => {
  const text = textOf(page);
  const paths = [...text.matchAll(/`((?:src|test|docs|config|scripts)\/[\w./-]+)`/g)].map(
    ([, path = '']) => path,
  );
  const missing = paths.filter((path) => !existsSync(join(ROOT, path)));
  const links = [...text.matchAll(/\]\((?!https?:)([^)#]*)#?([^)]*)\)/g)].filter(
    ([, path = '', anchor = '']) => {
      const target = path === '' ? page : join(dirname(page), path);
      return (
        !existsSync(join(ROOT, target)) || (anchor !== '' && !anchorsOf(target).includes(anchor))
      );
    },
  );
  expect([...missing, ...links.map(([link]) => link)]).toEqual([]);
});

it(`the lines of ARCHITECTURE.md have at most ${ARCHITECTURE_COLUMNS_MAX} characters`, () => {
  const lines = textOf('ARCHITECTURE.md').split('\n');
  expect(lines.filter((line) => line.length > ARCHITECTURE_COLUMNS_MAX)).toEqual([]);
});
