// Shows that the build which runs here works: two scratch nodes of it pair on loopback, and one
// runs a job with files for the other. They have homes and settings of their own, so the real
// node's slots, limits and load play no part.
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { MeshError, MS_PER_SECOND, withoutShims } from '../../util/index.ts';
import { textIn } from '../../platform/files/if-there.ts';
import { PROOF_MS_MAX } from '../../client/program-folder.ts';
import { killDaemonsOf, resolveHome } from '../../client/daemon-control.ts';

const DOWN_MS_MAX = 15 * MS_PER_SECOND;
/** TMPDIR is not used, since it may lie in a project, or be too long for the path of a socket. */
const SCRATCH_PREFIX = '/tmp/meshwork-proof-';
const NODES = ['origin', 'executor'] as const;
const SETTINGS = `listen = "127.0.0.1:0"
mdns = false
slots = 1
exec.contain = "off"
share = { on_battery = true, yield_to_owner = false, keep_awake = false }
`;
/** With these facts a node takes its machine for idle, and asks no tool for its version. */
const FACTS = { tools: {}, cpu_percent: 0, memory_percent: 0, load_1m: 0 };
const CONTENT = 'there and back\n';

type NodeName = (typeof NODES)[number];

/**
 * The two nodes and their project, in one temporary folder that also serves as their user's home.
 */
class ScratchMesh {
  readonly #folder = realpathSync(mkdtempSync(SCRATCH_PREFIX));
  readonly #factsFile = join(this.#folder, 'facts.json');
  readonly project = join(this.#folder, 'project');
  readonly #cliPath: string;

  constructor(cliPath: string) {
    this.#cliPath = cliPath;
  }

  writeFiles(): void {
    writeFileSync(this.#factsFile, JSON.stringify(FACTS));
    mkdirSync(this.project);
    writeFileSync(join(this.project, '.meshwork.toml'), '');
    writeFileSync(join(this.project, 'sent'), CONTENT);
    for (const name of NODES) {
      mkdirSync(this.#homeOf(name), { mode: 0o700 });
      writeFileSync(join(this.#homeOf(name), 'config.toml'), `name = "${name}"\n${SETTINGS}`);
    }
  }

  /**
   * @returns its stdout
   * @throws MeshError if it fails, or once `deadline` aborts
   */
  async run(
    name: NodeName,
    words: readonly string[],
    deadline: AbortSignal,
    input = '',
  ): Promise<string> {
    const { failed, isCanceled, stdout, stderr, shortMessage } = await this.#spawn(
      name,
      words,
      deadline,
      input,
    );
    if (!failed) return stdout;
    const why = isCanceled
      ? `the time of ${PROOF_MS_MAX / MS_PER_SECOND} s ran out`
      : stderr.trim() || shortMessage;
    throw new MeshError('refused', `\`${words[0]}\` failed: ${why}`);
  }

  async remove(): Promise<void> {
    await Promise.all(NODES.map((name) => this.#stop(name)));
    rmSync(this.#folder, { recursive: true, force: true });
  }

  /** The build may be broken, so a daemon that `down` does not end is killed. */
  async #stop(name: NodeName): Promise<void> {
    await this.#spawn(name, ['down'], AbortSignal.timeout(DOWN_MS_MAX), '');
    await killDaemonsOf(resolveHome(this.#homeOf(name), {}));
  }

  #spawn(name: NodeName, words: readonly string[], cancelSignal: AbortSignal, input: string) {
    const inherited = Object.entries(withoutShims(process.env)).filter(
      ([key]) => !key.startsWith('MESHWORK'),
    );
    const env = {
      ...Object.fromEntries(inherited),
      HOME: this.#folder,
      SHELL: '/bin/sh',
      MESHWORK_FACTS_FILE: this.#factsFile,
    };
    const options = {
      env,
      extendEnv: false,
      cwd: this.project,
      input,
      cancelSignal,
      reject: false,
    };
    return execa(
      process.execPath,
      [this.#cliPath, '--home', this.#homeOf(name), ...words],
      options,
    );
  }

  #homeOf(name: NodeName): string {
    return join(this.#folder, name);
  }
}

/**
 * Takes a few seconds, and leaves nothing behind.
 * @throws MeshError that says which step failed
 */
export async function proveBuild(cliPath: string): Promise<void> {
  const mesh = new ScratchMesh(cliPath);
  const deadline = AbortSignal.timeout(PROOF_MS_MAX);
  try {
    mesh.writeFiles();
    for (const name of NODES) await mesh.run(name, ['up'], deadline);

    // On the command line, another account could read the token and use it first.
    const token = await mesh.run('origin', ['invite'], deadline);
    await mesh.run('executor', ['join'], deadline, token);

    await mesh.run('origin', ['run', '--on', 'executor', '--', 'cat sent > returned'], deadline);
    if (textIn(join(mesh.project, 'returned')) !== CONTENT)
      throw new MeshError('refused', 'the file that the job wrote did not come back');
  } finally {
    await mesh.remove();
  }
}
