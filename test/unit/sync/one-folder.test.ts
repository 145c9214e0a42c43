import { afterEach, describe, expect, it } from 'vitest';
import { PathViews } from '../../../src/processes/views/path-views.ts';
import { silentLogger } from '../../../src/util/log.ts';
import {
  begin,
  type BuildProject,
  cargo,
  cargoWithBuildScript,
  cmake,
  make,
  MAKEFILE,
  ninja,
} from '../../fixtures/build-projects.ts';
import { lacks, lacksViews } from '../../fixtures/needs.ts';
import { differences, SharedProject } from '../../fixtures/shared-project.ts';
import { someOf, thorough } from '../../fixtures/soak.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

/**
 * Lines that are typed in a project, of which some are for another node. `world.begin` starts a
 * line there, which then waits at `"$HOLD" NAME` for each of the names that it is given.
 */
type Sequence = (world: SharedProject, project: BuildProject) => Promise<void>;

const HOUR_MS = 3_600_000;
/** Only what such a line prints is compared, and not which steps of a build it had to run. */
const loose = { isLoose: true };

const edit = (world: SharedProject, project: BuildProject, version: number): void =>
  world.edit(project.source, project.text(version));

/** What was built is the same on both sides, and there is nothing more to do. */
async function both(world: SharedProject, { build, show }: BuildProject, how = {}): Promise<void> {
  await world.here(`${build}; ${show}`, how);
  await world.there(`${build}; ${show}`, how);
}

const SEQUENCES = {
  'build there, then here': async (world, project) => {
    await world.there(project.build);
    await world.here(project.show);
    await both(world, project);
  },
  'build there, edit, build here': async (world, project) => {
    await world.there(project.build);
    edit(world, project, 2);
    await both(world, project);
  },
  'build here, edit, build there': async (world, project) => {
    await world.here(project.build);
    edit(world, project, 2);
    await world.there(`${project.build}; ${project.show}`);
    await both(world, project);
  },
  'four quick edits, sides alternating': async (world, project) => {
    for (const version of [2, 3, 4, 5]) {
      edit(world, project, version);
      await (version % 2 === 1 ? world.there(project.build) : world.here(project.build));
      await world.here(project.show);
    }
    await both(world, project);
  },
  'edit while it builds there, then build here': async (world, project) => {
    const job = await world.begin(project.build, [project.step]);
    edit(world, project, 2);
    await job.end(loose);
    await world.here(`${project.build}; ${project.show}`, loose);
    await both(world, project);
  },
  'edit while it builds there, then build there': async (world, project) => {
    const job = await world.begin(project.build, [project.step]);
    edit(world, project, 2);
    await job.end(loose);
    await world.there(`${project.build}; ${project.show}`, loose);
    await both(world, project);
  },
  'edit after the file was read there': async (world, project) => {
    await world.there(project.build);
    edit(world, project, 2);
    const job = await world.begin(`${project.build}; "$HOLD" built`, ['built']);
    edit(world, project, 3);
    await job.end(loose);
    await world.here(`${project.build}; ${project.show}`, loose);
    await both(world, project);
  },
  'touch on either side': async (world, project) => {
    await world.there(project.build);
    await world.here(`touch ${project.source}`);
    await world.there(project.build);
    await world.there(`touch ${project.source}`);
    await world.here(project.build);
    await both(world, project);
  },
  'clean here': async (world, project) => {
    await world.there(project.build);
    await world.here(project.clean);
    await world.there('ls -A | grep -v .git');
    await world.there(project.build);
    await both(world, project);
  },
  'clean there': async (world, project) => {
    await world.here(project.build);
    await world.there(project.clean);
    await world.here('ls -A | grep -v .git');
    await world.here(project.build);
    await both(world, project);
  },
  'git checkout between builds': async (world, project) => {
    await world.here('git add . && git commit -qm 1 && git checkout -qb two');
    edit(world, project, 2);
    await world.here('git commit -qam 2');
    await world.there(`${project.build}; ${project.show}`);
    await world.here('git checkout -q one');
    await world.there(`${project.build}; ${project.show}`);
    await world.here('git checkout -q two');
    await world.here(`${project.build}; ${project.show}`);
    await world.here('git checkout -q one');
    await both(world, project);
  },
  'a second command brings the edit': async (world, project) => {
    await world.there(project.build);
    edit(world, project, 2);
    const job = await world.begin(project.build, [project.step]);
    edit(world, project, 3);
    await world.there('ls | grep -c .', loose);
    await world.here(`${project.show} > /dev/null`);
    await job.end(loose);
    await both(world, project, loose);
    await both(world, project);
  },
  'a second command ends while a file of the first is there for a while': async (world) => {
    await world.here('mkdir tmp');
    const job = await world.begin(
      'echo 1 > brief; echo 2 > tmp/brief; "$HOLD" made; rm brief tmp/brief',
      ['made'],
    );
    await world.there('true');
    await job.end();
    await world.here('ls -R');
    await world.there('ls -R');
  },
  'a second command ends between a deletion and a new version': async (world) => {
    await world.here('echo 1 > anew');
    const job = await world.begin('rm anew; "$HOLD" gone; echo 2 > anew', ['gone']);
    await world.there('true');
    await job.end();
    await world.here('cat anew');
    await world.there('cat anew');
  },
  'a second command brings the edit after the build read the old file': async (world, project) => {
    await world.there(project.build);
    edit(world, project, 2);
    const job = await world.begin(`"$HOLD" start; ${project.build}; "$HOLD" built`, [
      'start',
      'built',
    ]);
    edit(world, project, 3);
    await job.to('built');
    await world.there('true');
    await world.here(`${project.build}; ${project.show}`, loose);
    await job.end(loose);
    await both(world, project, loose);
    await both(world, project);
  },
  'builds here and there at once, edit between': async (world, project) => {
    await world.there(project.build);
    edit(world, project, 2);
    const job = await world.begin(project.build, [project.step]);
    edit(world, project, 3);
    await world.here(`${project.build}; ${project.show}`, loose);
    await job.end(loose);
    await world.here(project.show);
    await both(world, project, loose);
    await both(world, project);
  },
  'a build whose changes are not fetched': async (world, project) => {
    await world.here(project.build);
    edit(world, project, 2);
    await world.there(project.build, { stays: true });
    edit(world, project, 3);
    await world.here(`${project.build}; ${project.show}`);
    await world.there(`${project.build}; ${project.show}`, loose);
    await both(world, project);
  },
  'edit during a build whose changes are not fetched': async (world, project) => {
    await world.here(project.build);
    edit(world, project, 2);
    const job = await world.begin(project.build, [project.step]);
    edit(world, project, 3);
    await job.end({ isLoose: true, stays: true });
    await world.there(`${project.build}; ${project.show}`, loose);
    await both(world, project);
  },
  'cancelled build, then build here': async (world, project) => {
    const job = await world.begin(`${project.build} -j1`, [project.lastStep ?? project.step]);
    await job.cancel();
    await world.here(`${project.build}; ${project.show}`);
    await both(world, project);
  },
  'two nodes build it at once, edit between': async (world, project) => {
    await world.there(project.build, { node: 'other' });
    edit(world, project, 2);
    const one = await world.begin(project.build, [project.step]);
    edit(world, project, 3);
    const other = await world.begin(project.build, [project.step], 'other');
    await other.end(loose);
    await world.here(project.show);
    await one.end(loose);
    await both(world, project, loose);
    await world.there(`${project.build}; ${project.show}`, { node: 'other' });
    await both(world, project);
  },
  'two nodes build it at once, the later edit ends last': async (world, project) => {
    const one = await world.begin(project.build, [project.step]);
    edit(world, project, 2);
    const other = await world.begin(project.build, [project.step], 'other');
    edit(world, project, 3);
    await one.end(loose);
    await other.end(loose);
    await world.there(`${project.build}; ${project.show}`, { node: 'other', isLoose: true });
    await both(world, project, loose);
    await both(world, project);
  },
} satisfies Record<string, Sequence>;

/** What only one tool can show. */
const SPECIAL: readonly (readonly [string, BuildProject, Sequence])[] = [
  [
    'clean here while it builds there',
    make,
    async (world, project) => {
      await world.here(project.build);
      edit(world, project, 2);
      const job = await world.begin(project.build, [project.step]);
      await world.here(project.clean);
      await job.end(loose);
      await world.here(`${project.build}; ${project.show}`, loose);
      await both(world, project, loose);
      await both(world, project);
    },
  ],
  [
    'clean there while it builds there',
    make,
    async (world, project) => {
      await world.here(project.build);
      edit(world, project, 2);
      const job = await world.begin(project.build, [project.step]);
      await world.there(project.clean);
      await job.end(loose);
      await world.here(`${project.build}; ${project.show}`, loose);
      await both(world, project, loose);
      await both(world, project);
    },
  ],
  ...['there', 'other'].map((node): readonly [string, BuildProject, Sequence] => [
    `a batch builds two parts at once on ${node === 'other' ? 'two nodes' : 'one node'}`,
    make,
    async (world, project) => {
      const one = await world.begin('make -s a.o', ['a.o']);
      const other = await world.begin('make -s b.o', ['b.o'], node);
      await one.end();
      await other.end();
      await both(world, project);
      world.edit('b.c', 'b2\n');
      const again = await world.begin('make -s b.o', ['b.o'], node);
      const between = await world.begin('make -s a.o', []);
      await between.end();
      await again.end();
      await world.there(`${project.build}; ${project.show}`, { node });
      await both(world, project);
    },
  ]),
  [
    'an ignored source is made anew here meanwhile',
    make,
    async (world, project) => {
      world.edit('Makefile', MAKEFILE.replaceAll('a.c inc.h', 'a.c inc.h g.c'));
      await world.here('echo c1 > g.c');
      await world.there(project.build);
      edit(world, project, 2);
      const job = await world.begin(project.build, [project.step]);
      await world.here('echo c2 > g.c');
      await job.end(loose);
      await world.here(`${project.build}; ${project.show}`, loose);
      await both(world, project);
    },
  ],
  [
    'a folder is a target',
    {
      ...make,
      files: {
        'a.c': 'a1\n',
        Makefile: 'out: a.c\n\t@echo CC out; mkdir -p out; cp a.c out/x; touch out\n',
      },
    },
    async (world, project) => {
      await world.there(project.build);
      await world.here(project.build);
      await world.here('cat out/x');
      edit(world, project, 2);
      await world.there(project.build);
      await world.here(project.build);
      await world.here('cat out/x');
      await world.there(project.build);
    },
  ],
  [
    'folders come and go',
    make,
    async (world) => {
      await world.there('mkdir -p out/a/b out/c; echo 1 > out/c/x');
      await world.here('find out | sort');
      await world.here('rm -r out/c; mkdir out/d; echo 2 > out/a/y');
      await world.there('find out | sort; rm -r out/a; ln -s d out/e');
      await world.here('find out | sort; test -L out/e && echo link');
      await world.there('rm -r out');
      await world.here('ls out 2>&1 | grep -c .');
    },
  ],
  [
    'folders with what was built in them are renamed, one while a command runs there',
    make,
    async (world) => {
      for (const folder of ['a', 'b']) {
        world.edit(`${folder}/Makefile`, 'p: s\n\t@echo CC p; cat s > p\n');
        world.edit(`${folder}/s`, 'v1\n');
        await world.here(`make -s -C ${folder}`);
      }
      const server = await world.begin('"$HOLD" up', ['up']);
      await world.here('mv a a2');
      await world.there('make -s -C a2');
      await server.end();
      await world.here('mv b b2; echo v2 > b2/s');
      await world.there('make -s -C b2; cat b2/p');
      await world.here('make -s -C b2; cat b2/p');
    },
  ],
  [
    'an older build is put back while a command runs there',
    make,
    async (world) => {
      world.edit('Makefile', 'build/p: src\n\t@echo CC p; mkdir -p build; cat src > build/p\n');
      world.edit('src', 'v1\n');
      await world.here('make -s');
      const server = await world.begin('"$HOLD" up', ['up']);
      await world.here('mv build build.keep; echo v2 > src');
      await world.there('make -s; cat build/p');
      await world.here('rm -r build; mv build.keep build');
      await world.there('make -s; cat build/p');
      await server.end();
      await world.here('make -s; cat build/p');
    },
  ],
  ...[make, ninja].map((project): readonly [string, BuildProject, Sequence] => [
    'an older header is put in place',
    project,
    async (world, { build, show }) => {
      await world.there(build);
      world.edit('inc.h', 'h0\n', Date.now() - HOUR_MS);
      await world.here(build);
      await world.there(build);
      await world.here(show);
    },
  ]),
];

const SLOW: readonly (readonly [BuildProject, readonly (keyof typeof SEQUENCES)[]])[] = [
  [
    cargo,
    [
      'build there, then here',
      'build there, edit, build here',
      'build here, edit, build there',
      'edit while it builds there, then build here',
      'git checkout between builds',
      // Of two in one folder, cargo has the second one wait: they can't be stopped at a step.
    ],
  ],
  [cargoWithBuildScript, ['build there, edit, build here']],
  [
    cmake,
    [
      'build there, edit, build here',
      'build here, edit, build there',
      'edit while it builds there, then build here',
    ],
  ],
];

/**
 * One step too many, by case. Ninja's log has a touched file's time to the nanosecond, and times
 * travel as whole microseconds: a step that leaves its output as it was (`restat`) runs once more
 * on the other side. So does a `build.rs` that names no files: cargo compares the time of the
 * latest one.
 */
const SPARE: Readonly<Record<string, readonly string[]>> = {
  'ninja: touch on either side': ['ninja; cat app: more work: GEN g.c'],
  // When a command ends, sources that arrived while it ran are raised above the newest product
  // there.
  'make: an older build is put back while a command runs there': [
    'make -s; cat build/p: more work: CC p',
  ],
  'cargo with a build.rs: build there, edit, build here': [
    `${cargo.build}; ${cargo.show}: more work: Compiling app`,
  ],
};

const CASES: readonly (readonly [string, BuildProject, Sequence])[] = [
  ...Object.entries(SEQUENCES).flatMap(([name, play]) =>
    [make, ninja].map((project): readonly [string, BuildProject, Sequence] => [
      name,
      project,
      play,
    ]),
  ),
  ...SPECIAL,
  ...SLOW.flatMap(([project, names]) =>
    names.map((name): readonly [string, BuildProject, Sequence] => [
      name,
      project,
      SEQUENCES[name],
    ]),
  ),
];

const views = new PathViews({ user: null, madeList: '/dev/null', log: silentLogger });
await views.probe();
const hasNoViews = lacksViews(views.problem);
const temporaryFolder = temporaryFolders();

describe('a project in several folders is as one folder', () => {
  afterEach(() => views.close());

  async function played(
    mode: 'one folder' | 'several',
    project: BuildProject,
    play: Sequence,
  ): Promise<SharedProject> {
    const env = project.isSlow ? { HOME: process.env['HOME'] ?? '' } : {};
    const world = new SharedProject(temporaryFolder(), mode, views, env);
    begin(world, project);
    await play(world, project);
    return world;
  }

  const quick = CASES.filter(([, project]) => !project.isSlow);
  const slow = CASES.filter(([, project]) => project.isSlow);
  for (const [name, project, play] of [...someOf(quick, 20), ...someOf(slow, 1)]) {
    const isSkipped = hasNoViews || lacks(...project.tools);
    const title = `${project.name}: ${name}`;
    it.skipIf(!thorough || isSkipped)(
      `several nodes build as one folder does, with ${title}`,
      async () => {
        const one = await played('one folder', project, play);
        const several = await played('several', project, play);
        const spare = SPARE[title] ?? [];
        expect(
          differences(one.said, several.said).filter((found) => !spare.includes(found)),
        ).toEqual([]);
      },
    );
  }

  it.skipIf(hasNoViews)(
    'a file that changed on both sides is a conflict, in which the version here stays',
    async () => {
      const world = await played('several', make, async (several) => {
        await several.here('echo here > out.o');
        const job = await several.begin('"$HOLD" x; echo there > out.o', ['x']);
        await several.here('echo later > out.o');
        await job.end();
      });
      expect(world.read('out.o')).toBe('later\n');
      expect(world.conflicts).toEqual(['out.o']);
    },
  );

  it.skipIf(hasNoViews)(
    'a file that a command keeps open comes home with its end, not with that of another command',
    async () => {
      await played('several', make, async (world) => {
        const job = await world.begin('exec 3> app; echo a >&3; "$HOLD" x; echo b >&3', ['x']);
        await world.there('echo c > c.o');
        await world.here('cat c.o; ls app 2>/dev/null');
        await job.end();
        expect(world.said).toMatchObject([
          { line: 'echo c > c.o', text: '' },
          { line: 'cat c.o; ls app 2>/dev/null', text: 'c\n' },
          { line: job.line, text: '' },
        ]);
        expect(world.read('app')).toBe('a\nb\n');
      });
    },
  );

  it.skipIf(hasNoViews || lacks('make'))(
    'after a cancelled command whose products came home, builds go by the sources here',
    async () => {
      const world = await played('several', make, async (several, { build, show }) => {
        await several.here(build);
        const job = await several.begin('echo a9 > a.c; make -s a.o; "$HOLD" x', ['x']);
        await job.cancel();
        await several.here(show);
        await several.here(`${build}; ${show}`);
        await several.there(`${build}; ${show}`);
      });
      expect(world.held).toEqual(['a.c']);
      const app = 'a1\nh1\nb1\nh1\n';
      // A source that is withdrawn gets a new time, and newer ones, here the header, move along
      // with it.
      const [, shownHere, builtHere, builtThere, ...further] = world.said.map(({ text }) => text);
      expect({ shownHere, builtHere, builtThere, further }).toEqual({
        shownHere: app,
        builtHere: `CC a\nCC b\nLINK\n${app}`,
        builtThere: app,
        further: [],
      });
    },
  );
});
