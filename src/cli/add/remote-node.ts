import { dirname, join } from 'node:path';
import { execa } from 'execa';
import {
  type ErrorCode,
  fillScript,
  KIB,
  MeshError,
  MIB,
  parseJson,
  splitAtEquals,
} from '../../util/index.ts';
import type { StatusReport } from '../../client/types.ts';
import { quote } from '../argument-bytes.ts';
import INSTALL from './install.sh' with { type: 'text' };
import { type Build, copyPackage, requireWholePackage } from '../../client/program-folder.ts';
import { homeAt } from '../../client/home-paths.ts';
import type { SshSession } from './ssh-session.ts';
import { surveyCommand } from './survey/survey-command.ts';

// The other machine of `meshwork add`: finds out whether it can become a node, and installs and
// runs meshwork there.

export interface MachineSurvey {
  /** As Node.js names them: `linux`, `x64`. */
  readonly platform: string;
  readonly arch: string;
  readonly home: string;
  /** Path of the Node.js to use; null if none is new enough. */
  readonly node: string | null;
  /** Version of that Node.js, or of one that is too old; '' if there is none. */
  readonly nodeVersion: string;
  readonly freeBytes: number;
  /** The value of MESHWORK_HOME in a login shell on the machine; '' if it is not set. */
  readonly meshworkHome: string;
  /**
   * Whether MESHWORK_HOME exists already, with a node or only settings. If so, undoing `add` never
   * removes it.
   */
  readonly hasHome: boolean;
  /** The path of MESHWORK_HOME, whether that is set or not. */
  readonly nodeHome: string;
  /** The folders in `home` that `add` may have to make, since they don't exist. */
  readonly missingFolders: readonly string[];
  /** The id of the mesh that the machine's node belongs to; '' if the machine has no node. */
  readonly meshId: string;
  readonly members: number;
  /** The build that an earlier `add` installed; null if none did. */
  readonly installed: Build | null;
  readonly findsLocalBin: boolean;
}

/**
 * Space for the package with its dependencies, twice while it is replaced, and for the node's first
 * files.
 */
const FREE_BYTES_MIN = 200 * MIB;
/** A login shell that reads slow profiles takes a few seconds. */
const SURVEY_MS_MAX = 30_000;
/** survey.sh begins each line of its report with this. */
const MARK = 'meshwork:';

/** @throws MeshError if the machine does not answer, or can't be a node */
export async function surveyMachine(ssh: SshSession, host: string): Promise<MachineSurvey> {
  const { stdout, timedOut } = await ssh.run(surveyCommand(), { msMax: SURVEY_MS_MAX });
  if (timedOut) {
    const text = `the login shell of ${host} gave no answer within ${SURVEY_MS_MAX / 1000} s; nothing was changed there. See where \`ssh ${host}\` hangs: a profile there, such as ~/.profile, may wait for something`;
    throw new MeshError('timeout', text);
  }
  return readSurvey(stdout, host);
}

/**
 * Reads what surveyCommand printed.
 * @throws MeshError `refused` if the machine cannot be a node, with the remedy
 */
export function readSurvey(output: string, host: string): MachineSurvey {
  const lines = output.split('\n').filter((line) => line.startsWith(MARK));
  const fields = new Map(lines.map((line) => splitAtEquals(line.slice(MARK.length))));
  const get = (name: string): string => fields.get(name)?.trim() ?? '';
  const [meshId = '', members = '0'] = get('mesh').split(' ');
  const [version = '', hash = ''] = get('installed').split(' ');
  const survey: MachineSurvey = {
    platform: get('system').toLowerCase(),
    arch: ARCHS[get('machine')] ?? get('machine'),
    home: get('home'),
    node: get('node') === '' ? null : get('node'),
    nodeVersion: get('version').replace(/^v/, ''),
    freeBytes: Number(get('free')) * KIB,
    meshworkHome: get('meshwork_home'),
    hasHome: get('has_home') === 'yes',
    nodeHome: get('node_home'),
    missingFolders: get('missing').match(/\S+/g) ?? [],
    meshId,
    members: Number(members),
    installed: hash === '' ? null : { version, hash },
    findsLocalBin: get('path').includes(`:${get('home')}/.local/bin:`),
  };
  refuseUnfitMachine(survey, host);
  if (get('in_the_way') !== '') {
    const text = `${host} has ${get('in_the_way')}, which \`add\` would replace, and not all of it was installed by \`add\`; nothing was changed there. Move it away, and try again`;
    throw new MeshError('refused', text);
  }
  return survey;
}

const ARCHS: Readonly<Record<string, string>> = { x86_64: 'x64', amd64: 'x64', aarch64: 'arm64' };

function refuseUnfitMachine(survey: MachineSurvey, host: string): void {
  const refuse = (text: string): never => {
    throw new MeshError('refused', `${host} ${text}; nothing was changed there`);
  };
  if (survey.home === '') refuse('gave no answer from its login shell: see what `ssh HOST` shows');
  if (!['linux', 'darwin'].includes(survey.platform))
    refuse(`runs ${survey.platform}, and a node needs Linux or macOS`);
  if (survey.node === null) {
    const has =
      survey.nodeVersion === ''
        ? 'has no Node.js'
        : `has Node.js ${survey.nodeVersion}, which is too old`;
    refuse(`${has}. This line installs it there: ${installLine(survey)}`);
  }
  const free = `${Math.floor(survey.freeBytes / MIB)} MiB free in ${survey.home}`;
  if (survey.freeBytes < FREE_BYTES_MIN)
    refuse(`has ${free}, of ${FREE_BYTES_MIN / MIB} that are needed`);
}

/**
 * A command that installs the Node.js version of this machine in ~/.local, which needs no
 * administrator.
 */
function installLine({ platform, arch }: MachineSurvey): string {
  const name = `node-${process.version}-${platform}-${arch}`;
  const url = `https://nodejs.org/dist/${process.version}/${name}.tar.gz`;
  return `mkdir -p ~/.local && curl -fsSL ${url} | tar -xz -C ~/.local --strip-components=1`;
}

export type RemoteNode = ReturnType<typeof remoteNode>;

/** Installs, restores and runs meshwork in ~/.local of another machine, over ssh. */
export function remoteNode(ssh: SshSession, host: string, survey: MachineSurvey) {
  const lib = `${survey.home}/.local/lib/meshwork`;
  const bin = `${survey.home}/.local/bin/meshwork`;
  const next = quote(`${lib}.new`);
  /**
   * Runs a function of install.sh on the machine.
   * @param call the function's name with its arguments
   */
  const step = (what: string, call: string): Promise<string> =>
    ssh.mustRun(what, `${fillScript(INSTALL, { lib: quote(lib), bin: quote(bin) })}\n${call}`);
  /**
   * Runs a meshwork command on the machine.
   * @returns its JSON output
   * @throws MeshError with its error code
   */
  async function command(words: readonly string[], input = ''): Promise<unknown> {
    const script = `exec ${[bin, '--json', ...words].map(quote).join(' ')}`;
    const { code, stdout, stderr } = await ssh.run(script, { input });
    const answer = parseJson(stdout) ?? null;
    if (code === 0 && answer !== null) return answer;
    const error = (answer as { error?: { code: ErrorCode; message: string } } | null)?.error;
    const text = error?.message ?? (stderr.trim() || `meshwork ended with ${code}`);
    throw new MeshError(error?.code ?? 'io', `${host}: ${text}`);
  }
  return {
    command,
    status: async () => (await command(['status'])) as StatusReport,
    /** Copies this process's package to the machine, beside an earlier one. */
    async unpack(cliPath: string): Promise<void> {
      const folder = join(ssh.folder, 'package');
      const root = dirname(dirname(cliPath));
      requireWholePackage(root);
      copyPackage(root, folder);
      // A Mac's tar would add a file `._NAME` for extended attributes, which would make the copy
      // another package.
      const env = { COPYFILE_DISABLE: '1' };
      const tar = execa('tar', ['-czf', '-', '-C', folder, '.'], {
        env,
        buffer: false,
        reject: false,
      });
      try {
        await ssh.mustRun(
          'copying',
          `rm -rf ${next} && mkdir -p ${next} && tar -xzof - -C ${next}`,
          tar.stdout,
        );
      } catch (error) {
        tar.kill();
        throw error;
      }
      const { failed, shortMessage } = await tar;
      if (failed) throw new MeshError('io', `packing meshwork here failed: ${shortMessage}`);
    },
    /** Has the copied package run a small job with files, on scratch nodes of its own. */
    async proveUnpacked(): Promise<void> {
      const words = [survey.node ?? 'node', `${lib}.new/dist/cli.js`, 'upgrade', '--prove'];
      await ssh.mustRun(
        'running a small job with the new build',
        `exec ${words.map(quote).join(' ')}`,
      );
    },
    removeUnpacked: () => ssh.mustRun('removing what was copied', `rm -rf ${next}`),
    /**
     * Puts the copied package in place of an earlier one, which is kept until `forgetOld` or
     * `restoreOld`.
     */
    install: () => step('installing', `put_in_place ${quote(launcherOf(lib, survey))}`),
    /**
     * Tells the machine's node which folders `add` has made, so that `uninstall` there removes
     * them.
     */
    async noteMadeFolders(): Promise<void> {
      if (survey.missingFolders.length === 0) return;
      const folders = survey.missingFolders.map((folder) => `${survey.home}/${folder}`);
      const words = [homeAt(survey.nodeHome).madeFolders, ...folders];
      await step('noting the folders that were made', `note_made ${words.map(quote).join(' ')}`);
    },
    /** Undoes `install`, even if that stopped halfway. */
    restoreOld: () => step('removing what was installed', 'restore_old'),
    forgetOld: () => step('removing the earlier version', 'forget_old'),
    /** Restarts the daemon with the earlier version of meshwork, wherever that is installed. */
    async restartOld(name: string | undefined): Promise<void> {
      const restart = 'env PATH="$HOME/.local/bin:$PATH" meshwork restart';
      // A daemon that something else started, such as systemd, refuses `--name`.
      const words = name === undefined ? restart : `${restart} --name ${name} || ${restart}`;
      await ssh.mustRun('restarting its node', `exec "\${SHELL:-sh}" -lc ${quote(words)}`);
    },
  };
}

/**
 * The launcher script `meshwork`. It also works without Node.js in the PATH or MESHWORK_HOME, as
 * with `ssh HOST`.
 */
function launcherOf(lib: string, { node, meshworkHome: home }: MachineSurvey): string {
  return [
    '# Made by `meshwork add`.',
    `node=${quote(node ?? 'node')}; [ -x "$node" ] || node=node`,
    ...(home === ''
      ? []
      : [`[ -n "$MESHWORK_HOME" ] || MESHWORK_HOME=${quote(home)}; export MESHWORK_HOME`]),
    `exec "$node" ${quote(`${lib}/dist/cli.js`)} "$@"`,
    '',
  ].join('\n');
}
