/** `run --split` with the real `cargo test`, compared with plain runs. */
import { describe, expect, it } from 'vitest';
import { lacks } from '../fixtures/needs.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import {
  type Files,
  nodesOf,
  SPLIT_MS_MAX,
  SplitMesh,
  type SplitProject,
} from '../fixtures/split-mesh.ts';

const CARGO_FOLDER = toolFolder('cargo');
const mesh = new SplitMesh({
  path: [CARGO_FOLDER ?? []].flat(),
  tools: { cargo: '1.94.0', rustc: '1.94.0' },
});

const manifest = (name: string, more = ''): string =>
  `[package]\nname = "${name}"\nversion = "0.1.0"\nedition = "2021"\n${more}`;

const hooked = (name: string, hook = './hook'): string =>
  `#[test] fn works() { assert!(std::process::Command::new("${hook}").arg("${name}").status().unwrap().success()) }\n`;

const projectOf = (files: Files): SplitProject =>
  mesh.project({
    '.gitignore': 'target\n',
    '.cargo/config.toml': '[build]\nrustflags = ["-Clinker=gcc"]\n[profile.dev]\ndebug = false\n',
    ...files,
  });

/**
 * Each of the programs `a` and `b` has the test `works` and these, so that the other node gets one
 * of them.
 */
const projectWith = (tests: string, files: Files = {}): SplitProject =>
  projectOf({
    'Cargo.toml': manifest('shop'),
    'tests/a.rs': `${hooked('a')}${tests}`,
    'tests/b.rs': `${hooked('b')}${tests}`,
    ...files,
  });

const namesIn = (ran: readonly string[]): unknown[] => ran.map((line) => line.split(' ')[0]);

describe.skipIf(CARGO_FOLDER === null || lacks('views', 'gcc'))(
  'a split run of cargo test',
  { timeout: SPLIT_MS_MAX },
  () => {
    it('a split run of cargo test fails as the plain run does, with the message and a line that runs the test', async () => {
      const cart =
        '#[test] fn tax() { println!("noise"); assert_eq!(119, 120) }\n#[test] fn tax_twice() {}\n';
      const later = '#[test] #[ignore = "slow"] fn later() {}\n';
      const project = projectWith(later, { 'tests/b.rs': `${hooked('b')}${later}${cart}` });
      const { split } = await project.compare('cargo test --no-fail-fast');
      expect([split.code, nodesOf(split), namesIn(project.ran)]).toEqual([
        101,
        ['here', 'there'],
        ['a', 'b'],
      ]);
      expect(split.tests).toMatchObject({ passed: 3, failed: 1, skipped: 2 });
      expect(split.stderr.match(/(?<=Running )\S+/g)?.toSorted()).toEqual([
        'tests/a.rs',
        'tests/b.rs',
      ]);
      expect([split.changes.conflicts, split.notices]).toEqual([[], []]);
      const [failure] = split.tests.failures;
      expect(failure).toMatchObject({
        name: 'tax',
        message: expect.stringMatching(/^tests\/b\.rs:\S+ assertion `left/),
      });
      const alone = await project.plain(failure?.rerun ?? '');
      expect(alone.stdout.toString()).toContain(
        '0 passed; 1 failed; 0 ignored; 0 measured; 3 filtered out',
      );
      expect(alone.stderr.toString()).not.toContain('Compiling');
    });

    describe('also', () => {
      it("a split run of cargo test keeps a workspace's features, folders and variables, and runs doctests and programs without a harness", async () => {
        const check = `fn main() {
        assert!(base::HAS_EXTRA && std::path::Path::new("tests/own.rs").exists());
        assert!(std::env::args().len() == 1 && std::env::var("ODD-NAME").is_ok());
        std::process::Command::new("../hook").arg("own").status().unwrap();
      }`;
        const project = projectOf({
          '.cargo/config.toml':
            '[build]\nrustflags = ["-Clinker=gcc"]\nrustdocflags = ["-Clinker=gcc"]\n[env]\nODD-NAME = "1"\n',
          'Cargo.toml': '[workspace]\nmembers = ["app", "base"]\nresolver = "2"\n',
          'base/Cargo.toml': manifest('base', '[features]\nextra = []\n'),
          'base/src/lib.rs': `/// \`\`\`\n/// assert!(!base::HAS_EXTRA);\n/// \`\`\`
          pub const HAS_EXTRA: bool = cfg!(feature = "extra");
          #[test] fn is_unified() { assert!(HAS_EXTRA) }\n${hooked('base', '../hook')}`,
          'app/Cargo.toml': manifest(
            'app',
            '[dependencies]\nbase = { path = "../base", features = ["extra"] }\n[[test]]\nname = "own"\nharness = false\n',
          ),
          'app/tests/own.rs': check,
        });
        const { split } = await project.compare('cargo test --workspace');
        expect([split.code, nodesOf(split), namesIn(project.ran)]).toEqual([
          101,
          ['here', 'there'],
          ['base', 'own'],
        ]);
        expect(split.tests).toMatchObject({
          passed: 3,
          failed: 1,
          failures: [{ file: 'base doctests' }],
        });
        const alone = await project.plain(split.tests.failures[0]?.rerun ?? '');
        expect(alone.stdout.toString()).toMatch(/HAS_EXTRA \(line 1\) \.\.\. FAILED/);
      });

      it('a split run of cargo test heeds a filter, --quiet and the arguments of the tests', async () => {
        const project = projectWith(
          '#[test] #[ignore] fn works_slowly() {}\n#[test] fn other() { panic!() }\n',
        );
        const split = await project.split('cargo -q t works -- --include-ignored --nocapture');
        expect([split.code, nodesOf(split)]).toEqual([0, ['here', 'there']]);
        expect(split.tests).toMatchObject({ passed: 4, failed: 0, skipped: 0 });
        expect(split.stdout).toContain('\n..\n');
        expect(split.stderr).not.toContain('Running');
      });

      it('a split run of cargo test runs a program here again of which another node compiles other tests', async () => {
        const project = projectWith('#[cfg(native)] #[test] fn native() { panic!() }\n', {
          // This cargo stands for one on a node of another system.
          'bin/cargo': `#!/bin/sh
case $MESHWORK_HOME in */there) export CARGO_TARGET_DIR=target/there ;; *) export RUSTFLAGS='-Clinker=gcc --cfg native' ;; esac
exec '${CARGO_FOLDER}/cargo' "$@"\n`,
        });
        const env = { PATH: `${project.root}/bin:${mesh.path}` };
        const split = await project.split('cargo test --no-fail-fast', { env });
        expect(split.tests).toMatchObject({ passed: 2, failed: 2 });
        expect(split.notices).toContainEqual(
          expect.stringContaining('since there found other tests'),
        );
      });

      it('a split run of cargo test runs whole with a runner of the user, and if the tests do not build', async () => {
        const project = projectWith('', { 'tests/b.rs': 'broken' });
        const broken = await project.split('cargo test');
        expect([broken.code, broken.stderr.match(/could not compile/g)?.length]).toEqual([101, 1]);
        const runner = `--config "target.$(rustc --print host-tuple).runner='env'"`;
        const split = await project.split(`cargo test --test a ${runner}`);
        expect([split.code, project.ran]).toEqual([0, ['a here']]);
        expect(split.notices).toContainEqual(
          expect.stringContaining('name a runner for the test programs'),
        );
      });
    });
  },
);
