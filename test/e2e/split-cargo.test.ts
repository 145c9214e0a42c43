/** `run --split` with the real `cargo test`, compared with plain runs. */
import { describe, expect, it } from 'vitest';
import { lacks } from '../fixtures/needs.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import {
  BOTH,
  type Files,
  LONG,
  nodesOf,
  SplitMesh,
  type SplitProject,
} from '../fixtures/split-mesh.ts';

const CARGO_FOLDER = toolFolder('cargo');
const lacksCargo = CARGO_FOLDER === null || lacks('views', 'gcc');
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

describe.skipIf(lacksCargo)('a split run of cargo test with a failure', LONG, () => {
  const failingRun = sharedRun(() => {
    const cart =
      '#[test] fn tax() { println!("noise"); assert_eq!(119, 120) }\n#[test] fn tax_twice() {}\n';
    const later = '#[test] #[ignore = "slow"] fn later() {}\n';
    const project = projectWith(later, { 'tests/b.rs': `${hooked('b')}${later}${cart}` });
    return project.compare('cargo test --no-fail-fast');
  });

  it('a split run of cargo test fails as the plain run does', async () => {
    const { split } = await failingRun();
    expect(split).toMatchObject({ code: 101, tests: { passed: 3, failed: 1, skipped: 2 } });
  });

  it('a split run of cargo test runs each test program once, on one of both nodes', async () => {
    const { project, split } = await failingRun();
    const announced = split.stderr.match(/(?<=Running )\S+/g)?.toSorted();
    expect(nodesOf(split)).toEqual(BOTH);
    expect(project.namesThatRan).toEqual(['a', 'b']);
    expect(announced).toEqual(['tests/a.rs', 'tests/b.rs']);
  });

  it('a split run of cargo test causes no conflict and no notice, although both nodes build', async () => {
    const { split } = await failingRun();
    expect(split).toMatchObject({ changes: { conflicts: [] }, notices: [] });
  });

  it('a split run of cargo test names a failed test with its message', async () => {
    const { split } = await failingRun();
    expect(split.tests.failures[0]).toMatchObject({
      name: 'tax',
      message: expect.stringMatching(/^tests\/b\.rs:\S+ assertion `left/),
    });
  });

  it('a split run of cargo test gives a line that runs a failed test alone, without a new build', async () => {
    const { project, split } = await failingRun();
    const alone = await project.rerun(split.tests.failures[0]);
    expect(alone.stdout).toContain('0 passed; 1 failed; 0 ignored; 0 measured; 3 filtered out');
    expect(alone.stderr).not.toContain('Compiling');
  });
});

describe.skipIf(lacksCargo)('a split run of cargo test in a workspace', LONG, () => {
  /** Only the doctest fails. The other tests pass if they have what the plain run gives them. */
  const workspaceRun = sharedRun(() => {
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
    return project.compare('cargo test --workspace');
  });

  it("a split run of cargo test keeps a workspace's features, folders and variables", async () => {
    const { split } = await workspaceRun();
    expect(split.tests).toMatchObject({ passed: 3, failed: 1 });
    expect(nodesOf(split)).toEqual(BOTH);
  });

  it('a split run of cargo test also runs a program without a harness', async () => {
    const { project } = await workspaceRun();
    expect(project.namesThatRan).toEqual(['base', 'own']);
  });

  it('a split run of cargo test fails by a doctest', async () => {
    const { split } = await workspaceRun();
    expect(split).toMatchObject({ code: 101, tests: { failures: [{ file: 'base doctests' }] } });
  });

  it('a split run of cargo test gives a line that runs a failed doctest', async () => {
    const { project, split } = await workspaceRun();
    const alone = await project.rerun(split.tests.failures[0]);
    expect(alone.stdout).toMatch(/HAS_EXTRA \(line 1\) \.\.\. FAILED/);
  });
});

describe.skipIf(lacksCargo)('a split run of cargo test with options', LONG, () => {
  const runWithOptions = sharedRun(() => {
    const project = projectWith(
      '#[test] #[ignore] fn works_slowly() {}\n#[test] fn other() { panic!() }\n',
    );
    return project.split('cargo -q t works -- --include-ignored --nocapture');
  });

  it('a split run of cargo test heeds a filter and the arguments of the tests', async () => {
    const split = await runWithOptions();
    expect(split).toMatchObject({ code: 0, tests: { passed: 4, failed: 0, skipped: 0 } });
    expect(nodesOf(split)).toEqual(BOTH);
  });

  it('a split run of cargo test heeds --quiet', async () => {
    const split = await runWithOptions();
    expect(split.stdout).toContain('\n..\n');
    expect(split.stderr).not.toContain('Running');
  });
});

describe.skipIf(lacksCargo)(
  'a split run of cargo test that falls back to this machine',
  LONG,
  () => {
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

    it('a split run of cargo test fails with one message if the tests do not build', async () => {
      const split = await projectWith('', { 'tests/b.rs': 'broken' }).split('cargo test');
      expect(split.code).toBe(101);
      expect(split.stderr.match(/could not compile/g)).toHaveLength(1);
    });

    it("a split run of cargo test runs whole if the user has set cargo's `runner`", async () => {
      const project = projectWith('', { 'tests/b.rs': 'broken' });
      const setting = `--config "target.$(rustc --print host-tuple).runner='env'"`;
      const split = await project.split(`cargo test --test a ${setting}`);
      expect(split.code).toBe(0);
      expect(project.ran).toEqual(['a here']);
      expect(split.notices).toContainEqual(
        expect.stringContaining('name a runner for the test programs'),
      );
    });
  },
);
