// `npm version` runs this after it has changed package.json: it gives the plugin and the install
// lines that version, too.
import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';

const { version } = JSON.parse(readFileSync('package.json', 'utf8'));
const pages = [
  'README.md',
  ...readdirSync('docs', { recursive: true }).flatMap((name) =>
    name.endsWith('.md') ? `docs/${name}` : [],
  ),
];

/** @returns the path in a list if the file has changed, else an empty list */
function rewrite(path, from, to) {
  const before = readFileSync(path, 'utf8');
  const after = before.replace(from, to);
  if (after === before) return [];
  writeFileSync(path, after);
  return [path];
}

const changed = [
  ...rewrite(
    'integrations/claude/.claude-plugin/plugin.json',
    /"version": "[^"]*"/,
    `"version": "${version}"`,
  ),
  ...pages.flatMap((page) => rewrite(page, /meshwork-\d[\w.+-]*\.tgz/g, `meshwork-${version}.tgz`)),
];
// npm commits what is staged. For `--no-git-tag-version` it makes this variable empty, and commits
// nothing.
const commits =
  existsSync('.git') && !['', 'false'].includes(process.env.npm_config_git_tag_version);
if (commits && changed.length > 0) execFileSync('git', ['add', '--', ...changed]);
