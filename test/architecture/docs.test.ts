import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { expect, it } from 'vitest';
import { bashArguments } from '../../src/mcp/tools/run-arguments.ts';
import { REPORTED_LOAD_NAMES } from '../../src/protocol/mesh/load-fields.ts';
import { blocksOf, commandsOf, MANUAL_PAGES } from '../fixtures/manual-pages.ts';

const ROOT = resolve(import.meta.dirname, '../..');
const ARCHITECTURE_COLUMNS_MAX = 140;
const PAGES = [
  'README.md',
  'ARCHITECTURE.md',
  'CONTRIBUTING.md',
  'CHANGELOG.md',
  'SECURITY.md',
  ...MANUAL_PAGES,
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

it('the README links to every page of the manual', () => {
  const readme = textOf('README.md');
  expect(MANUAL_PAGES.filter((page) => !readme.includes(`](${page})`))).toEqual([]);
});

/** Quoted text, or a character after a backslash. */
const QUOTED = /'[^']*'|"(?:\\.|[^"\\])*"|\\./gs;
const hasComment = (command: string): boolean => /(^|[\s;&|(])#/.test(command.replace(QUOTED, 'x'));

it('no block of commands has a comment, since `#` begins none at the prompt of zsh', () => {
  const commented = [...PAGES, 'integrations/claude/skills/meshwork/SKILL.md'].flatMap((page) =>
    blocksOf(page)
      .flatMap(commandsOf)
      .filter(({ command }) => hasComment(command))
      .map(({ command }) => `${page}: ${command}`),
  );
  expect(commented, 'explain beside the block').toEqual([]);
});

/** A page, as in `docs/a.md`, `docs/a.md#heading` or `"Heading" in docs/a.md`. */
const MENTION = /(?:"([^"\n]+)" in )?(?<![\w/])(docs\/[a-z/-]+\.md)(?:#([\w-]+))?/g;

function leadsNowhere([, title, page = '', anchor]: RegExpMatchArray): boolean {
  if (!MANUAL_PAGES.includes(page)) return true;
  if (title !== undefined && !textOf(page).includes(`# ${title}\n`)) return true;
  return anchor !== undefined && !anchorsOf(page).includes(anchor);
}

it.each(['src', 'config', 'integrations'])(
  'the messages and comments in %s name only pages and headings of the manual that exist',
  (folder) => {
    const broken = readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
      .map((name) => join(folder, name))
      .filter((file) => statSync(join(ROOT, file)).isFile())
      .flatMap((file) =>
        [...textOf(file).matchAll(MENTION)]
          .filter(leadsNowhere)
          .map(([mention]) => `${file}: ${mention}`),
      );
    expect(broken).toEqual([]);
  },
);

it(`the lines of ARCHITECTURE.md have at most ${ARCHITECTURE_COLUMNS_MAX} characters`, () => {
  const lines = textOf('ARCHITECTURE.md').split('\n');
  expect(lines.filter((line) => line.length > ARCHITECTURE_COLUMNS_MAX)).toEqual([]);
});

it.each([
  { page: 'docs/reference/json.md', what: 'reported field of a load', names: REPORTED_LOAD_NAMES },
  {
    page: 'docs/reference/mcp.md',
    what: 'option of cluster_bash',
    names: Object.keys(bashArguments.shape).filter((name) => name !== 'command'),
  },
])('$page names each $what', ({ page, names }) => {
  expect(names.filter((name) => !new RegExp(`\`${name}\\b`).test(textOf(page)))).toEqual([]);
});
