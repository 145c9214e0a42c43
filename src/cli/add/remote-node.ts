// Installs and runs meshwork on the other machine of `meshwork add`.
import { dirname, join } from 'node:path';
import { execa } from 'execa';
import { type ErrorCode, fillScript, MeshError, parseJson } from '../../util/index.ts';
import { atLogin } from '../../platform/at-login.ts';
import type { StatusReport } from '../../client/types.ts';
import { quote } from '../argument-bytes.ts';
import INSTALL from './install.sh' with { type: 'text' };
import { copyPackage, requireWholePackage } from '../../client/program-folder.ts';
import { homeAt } from '../../client/home-paths.ts';
import { launcherOf } from './launcher.ts';
import { type SshSession, whyScriptFailed } from './ssh-session.ts';
import type { MachineSurvey } from './survey/machine-survey.ts';

export type RemoteNode = ReturnType<typeof remoteNode>;

export function remoteNode(ssh: SshSession, host: string, survey: MachineSurvey) {
  const lib = `${survey.home}/.local/lib/meshwork`;
  const bin = `${survey.home}/.local/bin/meshwork`;
  const cli = `${lib}/dist/cli.js`;
  const node = survey.node ?? 'node';
  const unpackFolder = quote(`${lib}.new`);

  /**
   * Runs a function of install.sh on the machine.
   * @param call the function's name with its arguments
   */
  const runInstallScript = (what: string, call: string): Promise<string> =>
    ssh.mustRun(what, `${fillScript(INSTALL, { lib: quote(lib), bin: quote(bin) })}\n${call}`);

  /**
   * Runs a meshwork command on the machine. It does without the launcher, since that may name
   * a Node.js that is gone.
   * @returns its JSON output
   * @throws MeshError with its error code
   */
  async function command(words: readonly string[], input = ''): Promise<unknown> {
    const { meshworkHome } = survey;
    const setHome = meshworkHome === '' ? '' : `export MESHWORK_HOME=${quote(meshworkHome)}; `;
    const script = `${setHome}exec ${[node, cli, '--json', ...words].map(quote).join(' ')}`;
    const end = await ssh.run(script, { input });
    const answer = parseJson(end.stdout) ?? null;
    if (end.code === 0 && answer !== null) return answer;

    const error = (answer as { error?: { code: ErrorCode; message: string } } | null)?.error;
    const text = error?.message ?? whyScriptFailed(end);
    throw new MeshError(error?.code ?? 'io', `${host}: ${text}`);
  }

  return {
    command,
    status: async () => (await command(['status'])) as StatusReport,
    async unpack(cliPath: string): Promise<void> {
      const tar = packOwnPackage(cliPath, join(ssh.folder, 'package'));
      const script = `rm -rf ${unpackFolder} && mkdir -p ${unpackFolder} && tar -xzof - -C ${unpackFolder}`;
      try {
        await ssh.mustRun('copying', script, tar.stdout);
      } catch (error) {
        tar.kill();
        throw error;
      }

      const { failed, shortMessage } = await tar;
      if (failed) throw new MeshError('io', `packing meshwork here failed: ${shortMessage}`);
    },
    /** Has the copied package run a small job with files, on scratch nodes of its own. */
    async proveUnpacked(): Promise<void> {
      const words = [node, `${lib}.new/dist/cli.js`, 'upgrade', '--prove'];
      await ssh.mustRun(
        'running a small job with the new build',
        `exec ${words.map(quote).join(' ')}`,
      );
    },
    removeUnpacked: () => ssh.mustRun('removing what was copied', `rm -rf ${unpackFolder}`),
    /**
     * Puts the copied package in place of an earlier one, which is kept until `forgetOld` or
     * `restoreOld`.
     */
    install: () => runInstallScript('installing', `put_in_place ${quote(launcherOf(cli, survey))}`),
    /**
     * Tells the machine's node which folders `add` has made, so that `uninstall` there removes
     * them.
     */
    async noteMadeFolders(): Promise<void> {
      if (survey.missingFolders.length === 0) return;
      const folders = survey.missingFolders.map((folder) => `${survey.home}/${folder}`);
      const words = [homeAt(survey.nodeHome).madeFolders, ...folders];
      await runInstallScript(
        'noting the folders that were made',
        `note_made ${words.map(quote).join(' ')}`,
      );
    },
    /** Undoes `install`, even if that stopped halfway. */
    restoreOld: () => runInstallScript('removing what was installed', 'restore_old'),
    forgetOld: () => runInstallScript('removing the earlier version', 'forget_old'),
    /** Restarts the daemon with the earlier version of meshwork, wherever that is installed. */
    async restartOld(name: string | undefined): Promise<void> {
      const restart = 'env PATH="$HOME/.local/bin:$PATH" meshwork restart';
      await ssh.mustRun('restarting its node', atLogin(restart));
      // Only a daemon of the program's own protocol takes flags. One that something else has
      // started, such as systemd, refuses them, and has kept its name.
      if (name !== undefined) await ssh.run(atLogin(`${restart} --name ${name}`));
    },
  };
}

/** Copies this process's package to a folder, and starts a tar that writes it to its stdout. */
function packOwnPackage(cliPath: string, folder: string) {
  const root = dirname(dirname(cliPath));
  requireWholePackage(root);
  copyPackage(root, folder);

  // A Mac's tar would add a file `._NAME` for extended attributes, which would make the copy
  // another package.
  const env = { COPYFILE_DISABLE: '1' };
  return execa('tar', ['-czf', '-', '-C', folder, '.'], { env, buffer: false, reject: false });
}
