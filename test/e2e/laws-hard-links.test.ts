/**
 * The names of a hard link within a project stay one file on both sides, wherever they lie. A link
 * to a package store outside of it arrives as a plain file, and nothing is written through it.
 */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { PlayedProject } from '../fixtures/played-project.ts';
import { RoundsInProcess } from '../fixtures/rounds-mesh.ts';

const mesh = new RoundsInProcess();

const SOURCE = 'packages/lib/index.js';
const INSTALLED = 'node_modules/lib/index.js';
const OTHER_INSTALLED = 'node_modules/other/index.js';
const OLD = 'one\ntwo\nthree\nfour\n';
const FILES = {
  '.gitignore': 'node_modules/\nbuild/\n*.log\n',
  'package.json': '{}',
  'package-lock.json': JSON.stringify({ lockfileVersion: 3, packages: { '': {} } }),
  [SOURCE]: OLD,
};

const link = (from: string, to: string): string =>
  `mkdir -p "$(dirname ${from})" "$(dirname ${to})"; [ -e ${from} ] || echo old > ${from}; ln ${from} ${to}`;

/** A project whose source is installed as pnpm does it for a `file:` dependency. */
async function withLinkedPackage(): Promise<PlayedProject> {
  const p = await mesh.project(FILES);
  await p.here.line(link(SOURCE, INSTALLED));
  return p;
}

function expectOneFile(folder: string, ...names: string[]): void {
  const inodes = new Set(names.map((name) => statSync(join(folder, name)).ino));
  expect(inodes.size, `files at ${names.join(' and ')} in ${folder}`).toBe(1);
}

async function expectOneFileOnBothSides(p: PlayedProject, ...names: string[]): Promise<void> {
  await p.expectAsIfAllRanHere();
  for (const folder of [p.root, p.treeOn('n1')]) expectOneFile(folder, ...names);
}

describe('names that travel', () => {
  it.each([
    { kinds: 'a source and a dependency', first: SOURCE, second: INSTALLED },
    { kinds: 'a product and a dependency', first: 'build/index.js', second: INSTALLED },
    { kinds: 'two dependencies', first: OTHER_INSTALLED, second: INSTALLED },
    { kinds: 'a source and a product', first: SOURCE, second: 'build/index.js' },
  ])('$kinds stay one file, whichever side writes to either', async ({ first, second }) => {
    const p = await mesh.project(FILES);
    await p.here.line(link(first, second));
    await p.run('n1', 'true');

    for (const [written, read] of [
      [first, second],
      [second, first],
    ] as const) {
      await p.here.line(`echo here ${written} > ${written}`);
      const { stdout } = await p.run('n1', `cat ${read}; echo there > ${written}`);
      expect(stdout).toBe(`here ${written}\n`);
      expect(p.text(read)).toBe('there\n');
    }
    await expectOneFileOnBothSides(p, first, second);
  });

  it.each([
    { maker: 'here', from: SOURCE, to: INSTALLED },
    { maker: 'n1', from: SOURCE, to: INSTALLED },
    { maker: 'here', from: OTHER_INSTALLED, to: 'copy.js' },
    { maker: 'here', from: SOURCE, to: 'second.js' },
  ] as const)(
    'a link to the agreed $from that $maker makes at $to is one file on both sides',
    async ({ maker, from, to }) => {
      const p = await mesh.project(FILES);
      await p.here.line(`mkdir -p node_modules/other; echo other > ${OTHER_INSTALLED}`);
      await p.run('n1', 'true');
      await (maker === 'here' ? p.here.line(link(from, to)) : p.run(maker, link(from, to)));
      await expectOneFileOnBothSides(p, from, to);
    },
  );

  it('a save by rename parts a source from its installed name there as it does here', async () => {
    const p = await withLinkedPackage();
    await p.run('n1', 'true');
    await p.here.line(`echo new > saved; mv saved ${SOURCE}`);
    expect((await p.run('n1', `cat ${SOURCE} ${INSTALLED}`)).stdout).toBe(`new\n${OLD}`);
    await p.expectAsIfAllRanHere();
  });

  it('an edit reaches both names in a job that has written products', async () => {
    const p = await withLinkedPackage();
    const job = await p.start('n1');
    await job.line('mkdir build; echo 1 > build/out');
    await p.here.line(`echo new > ${SOURCE}`);
    await job.round();
    expect(job.text(INSTALLED)).toBe('new\n');
    await job.end();
    await expectOneFileOnBothSides(p, SOURCE, INSTALLED);
  });

  it('edits of both sides are merged under both names', async () => {
    const p = await withLinkedPackage();
    const job = await p.start('n1');
    await job.line(`printf 'there\\ntwo\\nthree\\nfour\\n' > ${SOURCE}`);
    await p.here.line(`echo here >> ${SOURCE}`);
    await job.end();
    await expectOneFileOnBothSides(p, SOURCE, INSTALLED);
  });

  it.each([
    { earlier: 'was installed here', line: 'true' },
    { earlier: 'came from a job', line: `echo first > ${SOURCE}` },
  ])('`undo` of a write leaves one file, if its old content $earlier', async ({ line }) => {
    const p = await withLinkedPackage();
    await p.run('n1', line);
    const before = p.text(SOURCE);
    const { job_id: job } = await p.run('n1', `echo new > ${SOURCE}`);
    await p.undo(job);
    expect(p.text(INSTALLED)).toBe(before);
    expectOneFile(p.root, SOURCE, INSTALLED);
  });

  it('two names stay one file there although their first name does not travel', async () => {
    const p = await mesh.project(FILES);
    await p.here.line(`${link(SOURCE, 'build/index.js')}; ln ${SOURCE} second.js`);
    // With machine code in it, `build` does not go to another platform.
    await p.here.line('printf "$MAGIC" > build/app');
    await p.run('mac', 'true');
    expectOneFile(p.treeOn('mac'), SOURCE, 'second.js');
  });
});

describe('names that stay on their side', () => {
  it.each([
    { change: 'rewrites', line: `echo new > ${SOURCE}` },
    { change: 'changes the mode of', line: `chmod +x ${SOURCE}` },
  ])('a job on another platform that $change a source keeps its links here', async ({ line }) => {
    const p = await withLinkedPackage();
    await p.here.line(`${link(SOURCE, 'build/index.js')}; printf "$MAGIC" > build/app`);
    await p.run('mac', line);
    expectOneFile(p.root, SOURCE, INSTALLED, 'build/index.js');
  });

  it('a job on another platform that replaces a source parts it from its links here', async () => {
    const p = await withLinkedPackage();
    await p.run('mac', `echo new > saved; mv saved ${SOURCE}`);
    expect(p.text(SOURCE)).toBe('new\n');
    expect(p.text(INSTALLED)).toEqual(OLD);
  });

  it('a job that rewrites a source keeps its link into dependencies that are left out', async () => {
    const p = await mesh.project({ ...FILES, '.meshworkignore': 'node_modules\n' });
    await p.here.line(link(SOURCE, INSTALLED));
    await p.run('n1', `echo new > ${SOURCE}`);
    expectOneFile(p.root, SOURCE, INSTALLED);
  });

  it('a job does not change a hook through a name that it shares with a source', async () => {
    const p = await withLinkedPackage();
    await p.here.only('git config core.hooksPath node_modules/lib');
    await p.run('mac', `echo new > ${SOURCE}`);
    expect(p.text(SOURCE)).toBe('new\n');
    expect(p.text(INSTALLED)).toEqual(OLD);
  });

  it('an edit reaches the name that an install of the node has given a source', async () => {
    const p = await withLinkedPackage();
    await p.run('mac', 'true');
    await p.stranger('mac', link(SOURCE, INSTALLED));
    await p.here.line(`echo new > ${SOURCE}`);
    await p.settle();
    expectOneFile(p.treeOn('mac'), SOURCE, INSTALLED);
  });
});

describe('links to a store outside of the project', () => {
  const STORED = '../stored.js';
  const factsOfStored = (p: PlayedProject): object => {
    const { mtimeMs, mode } = statSync(join(p.root, STORED));
    return { mtimeMs, mode, text: p.text(STORED) };
  };

  it('equal files of two packages arrive as two plain files', async () => {
    const p = await mesh.project(FILES);
    await p.here.line(`${link(STORED, INSTALLED)}; ${link(STORED, OTHER_INSTALLED)}`);
    await p.run('n1', 'true');
    expect(statSync(join(p.treeOn('n1'), INSTALLED)).nlink).toBe(1);
  });

  it('a write here to a file that two packages share is seen in both', async () => {
    const p = await mesh.project(FILES);
    await p.here.line(`${link(STORED, INSTALLED)}; ${link(STORED, OTHER_INSTALLED)}`);
    // Each scan reads small and recent files again, and would see the write for that reason.
    await p.here.line(
      `dd if=/dev/zero of=${STORED} bs=1024 count=300; touch -t 200101010000 ${STORED}`,
    );
    await p.run('n1', 'true');
    await p.settle();
    await p.here.line(`echo new > ${INSTALLED}`);
    expect((await p.run('n1', `head -c 4 ${OTHER_INSTALLED}`)).stdout).toBe('new\n');
  });

  it.each(['echo new >', 'echo more >>', 'touch', 'chmod +x'])(
    '`%s` of a source there does not reach the store with which it shares its file',
    async (command) => {
      const p = await withLinkedPackage();
      await p.here.line(`ln ${SOURCE} ${STORED}`);
      const before = factsOfStored(p);
      await p.run('n1', `${command} ${SOURCE}`);
      expect(factsOfStored(p)).toEqual(before);
      await expectOneFileOnBothSides(p, SOURCE, INSTALLED);
    },
  );

  it('a link that a job makes to a file of a package does not lead into the store', async () => {
    const p = await mesh.project(FILES);
    await p.here.line(link(STORED, INSTALLED));
    await p.run('n1', link(INSTALLED, OTHER_INSTALLED));
    expect(statSync(join(p.root, OTHER_INSTALLED)).nlink).toBe(1);
  });
});
