import { dirname, join } from 'node:path';
import { execa } from 'execa';
import { type ErrorCode, filled, MeshError, parseJson } from '../../util/index.ts';
import type { StatusReport } from '../../client/types.ts';
import { quote } from '../argument-bytes.ts';
import INSTALL from './install.sh' with { type: 'text' };
import type { MachineSurvey } from './machine-survey.ts';
import { copyPackage } from './own-package.ts';
import type { SshSession } from './ssh-session.ts';

/** Installs, restores and runs meshwork in ~/.local of another machine, over ssh. */
export class RemoteNode {
  readonly #ssh: SshSession;
  readonly #host: string;
  readonly #survey: MachineSurvey;
  readonly #lib: string;
  readonly #bin: string;

  constructor(ssh: SshSession, host: string, survey: MachineSurvey) {
    this.#ssh = ssh;
    this.#host = host;
    this.#survey = survey;
    this.#lib = `${survey.home}/.local/lib/meshwork`;
    this.#bin = `${survey.home}/.local/bin/meshwork`;
  }

  /** Copies this process's package to the machine, beside an earlier one. */
  async unpack(cliPath: string): Promise<void> {
    const folder = join(this.#ssh.folder, 'package');
    copyPackage(dirname(dirname(cliPath)), folder);
    const next = quote(`${this.#lib}.new`);
    const tar = execa('tar', ['-czf', '-', '-C', folder, '.'], { buffer: false, reject: false });
    try {
      await this.#ssh.must('copying', `rm -rf ${next} && mkdir -p ${next} && tar -xzof - -C ${next}`, tar.stdout);
    } catch (error) {
      tar.kill();
      throw error;
    }
    const { failed, shortMessage } = await tar;
    if (failed) throw new MeshError('io', `packing meshwork here failed: ${shortMessage}`);
  }

  async removeUnpacked(): Promise<void> {
    await this.#ssh.must('removing what was copied', `rm -rf ${quote(`${this.#lib}.new`)}`);
  }

  /** Puts the copied package in place of an earlier one, which is kept until `forgetOld` or `restoreOld`. */
  async install(): Promise<void> {
    await this.#step('installing', `put_in_place ${quote(this.#launcher())}`);
  }

  /** Undoes `install`, even if that stopped halfway. */
  async restoreOld(): Promise<void> {
    await this.#step('removing what was installed', 'restore_old');
  }

  async forgetOld(): Promise<void> {
    await this.#step('removing the earlier version', 'forget_old');
  }

  /** @param call of a function of install.sh */
  async #step(what: string, call: string): Promise<void> {
    await this.#ssh.must(what, `${filled(INSTALL, { lib: quote(this.#lib), bin: quote(this.#bin) })}\n${call}`);
  }

  async status(): Promise<StatusReport> {
    return (await this.command(['status'])) as StatusReport;
  }

  /** Restarts the daemon with the earlier version of meshwork, wherever that is installed. */
  async restartOld(name: string | undefined): Promise<void> {
    const restart = 'env PATH="$HOME/.local/bin:$PATH" meshwork restart';
    // A daemon that something else started, such as systemd, refuses `--name`.
    const words = name === undefined ? restart : `${restart} --name ${name} || ${restart}`;
    await this.#ssh.must('restarting its node', `exec "\${SHELL:-sh}" -lc ${quote(words)}`);
  }

  /** Runs a command of meshwork there. @returns its JSON @throws MeshError with the code that it gave */
  async command(words: readonly string[], input = ''): Promise<unknown> {
    const script = `exec ${[this.#bin, '--json', ...words].map(quote).join(' ')}`;
    const { code, stdout, stderr } = await this.#ssh.run(script, { input });
    const answer = parseJson(stdout) ?? null;
    if (code === 0 && answer !== null) return answer;
    const error = (answer as { error?: { code: ErrorCode; message: string } } | null)?.error;
    const text = error?.message ?? (stderr.trim() || `meshwork ended with ${code}`);
    throw new MeshError(error?.code ?? 'io', `${this.#host}: ${text}`);
  }

  /** The script `meshwork`. It also works in shells that know neither Node.js nor MESHWORK_HOME, as with `ssh HOST`. */
  #launcher(): string {
    const { node, meshworkHome } = this.#survey;
    const home =
      meshworkHome === ''
        ? []
        : [`[ -n "$MESHWORK_HOME" ] || MESHWORK_HOME=${quote(meshworkHome)}; export MESHWORK_HOME`];
    return [
      '# Made by `meshwork add`.',
      `node=${quote(node ?? 'node')}; [ -x "$node" ] || node=node`,
      ...home,
      `exec "$node" ${quote(`${this.#lib}/dist/cli.js`)} "$@"`,
      '',
    ].join('\n');
  }
}
