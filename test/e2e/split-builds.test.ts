/**
 * The steps before a split suite build only here, and machine code does not travel to a node of
 * another platform.
 */
import { describe, expect, it } from 'vitest';
import { OTHER_ARCH } from '../fixtures/other-platform.ts';
import { nodesOf, SPLIT_MS_MAX, SplitMesh, type SplitProject } from '../fixtures/split-mesh.ts';

const mesh = new SplitMesh({ factsThere: { arch: OTHER_ARCH }, hasSecondTries: true });
const ANY_PLATFORM = { options: ['--os', 'any'] };
const BUILD_AND_TEST = './build.sh && cd test && node --test';

const TEST = `require('node:test')('answers', () => {
  require('node:assert').match(require('node:fs').readFileSync('../build/app', 'utf8'), /right/);
});`;

/** Its build is the file `source`, behind the first bytes of a program. */
const builtProject = (): SplitProject =>
  mesh.project({
    '.gitignore': 'build\n',
    'build.sh': "#!/bin/sh\nmkdir -p build && { printf '\\177ELF%64s'; cat source; } >build/app\n",
    source: 'right',
    'test/a.test.js': TEST,
    'test/b.test.js': TEST,
  });

describe('a split suite whose build does not travel', { timeout: SPLIT_MS_MAX }, () => {
  it("a split suite whose build does not travel passes no test by another node's older build", async () => {
    const project = builtProject();
    expect((await project.start(['--on', 'there', '--', BUILD_AND_TEST]).done).code).toBe(0);
    project.write({ source: 'wrong' });
    const { split } = await project.compare(BUILD_AND_TEST, ANY_PLATFORM);
    expect(split).toMatchObject({ executed_on: 'here', tests: { passed: 0, failed: 2 } });
    expect(split.notices.join()).toMatch(
      /there dropped out.* it has its own \.\.\/build, which may be older/,
    );
  });

  it('a split suite whose build does not travel fails no test because another node has no build', async () => {
    const { split } = await builtProject().compare(BUILD_AND_TEST, ANY_PLATFORM);
    expect(split).toMatchObject({
      code: 0,
      executed_on: 'here',
      tests: { passed: 2, failed: 0 },
    });
    expect(split.notices.join()).toContain(
      'ran here again, since there failed what it has never passed',
    );
  });

  it('a split suite whose build does not travel uses a node with a build of its own if .meshworkignore says that the tests do without', async () => {
    const project = builtProject();
    const passing = "require('node:test')('passes', () => {});";
    expect((await project.start(['--on', 'there', '--', './build.sh']).done).code).toBe(0);
    project.write({
      '.meshworkignore': 'build\n',
      'test/a.test.js': passing,
      'test/b.test.js': passing,
    });
    const split = await project.split(BUILD_AND_TEST, ANY_PLATFORM);
    expect(split).toMatchObject({ code: 0, executed_on: 'here, there' });
    expect(nodesOf(split)).toEqual(['here', 'there']);
  });
});
