import { KIB, MeshError, MIB, splitAtEquals } from '../../../util/index.ts';
import type { Build } from '../../../client/program-folder.ts';
import { printedThere, type SshSession } from '../ssh-session.ts';
import { surveyCommand } from './survey-command.ts';

export interface MachineSurvey {
  /** As Node.js names them: `linux`, `x64`. */
  readonly platform: string;
  readonly arch: string;
  readonly home: string;
  /** Path of the Node.js to use; null if none is new enough. */
  readonly node: string | null;
  /** Version of that Node.js, or of one that is too old; '' if there is none. */
  readonly nodeVersion: string;
  /** What a Node.js that can't start has printed; '' if there is none. */
  readonly nodeFault: string;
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
  /** How many nodes that mesh has, with this one. */
  readonly members: number;
  /** The build that an earlier `add` installed; null if none did. */
  readonly installed: Build | null;
  /** Whether ~/.local/bin is in the PATH of a login shell. */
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
const LINE_PREFIX = 'meshwork:';

/** @throws MeshError if the machine does not answer, or can't be a node */
export async function surveyMachine(ssh: SshSession, host: string): Promise<MachineSurvey> {
  const { stdout, printed, timedOut } = await ssh.run(surveyCommand(), { msMax: SURVEY_MS_MAX });
  const noAnswer = `the login shell of ${host} gave no answer`;
  if (timedOut) {
    const text = `${noAnswer} within ${SURVEY_MS_MAX / 1000} s; nothing was changed there. See where \`ssh ${host}\` hangs: a profile there, such as ~/.profile, may wait for something`;
    throw new MeshError('timeout', `${text}. ${printedThere(printed)}`);
  }
  if (!stdout.includes(`${LINE_PREFIX}home=`)) {
    const text = `${noAnswer}; nothing was changed there. Its start files, such as ~/.bashrc and ~/.profile, must let a command run without a terminal`;
    throw new MeshError('refused', `${text}. ${printedThere(printed)}`);
  }
  return readSurvey(stdout, host);
}

/** @throws MeshError `refused` if the machine cannot be a node, with the remedy */
export function readSurvey(output: string, host: string): MachineSurvey {
  const lines = output.split('\n').filter((line) => line.startsWith(LINE_PREFIX));
  const fields = new Map(lines.map((line) => splitAtEquals(line.slice(LINE_PREFIX.length))));
  const get = (name: string): string => fields.get(name)?.trim() ?? '';

  const survey = surveyOf(get);
  refuseUnfitMachine(survey, host);

  const inTheWay = get('in_the_way');
  if (inTheWay === '') return survey;
  const text = `${host} has ${inTheWay}, which \`add\` would replace, and not all of it was installed by \`add\`; nothing was changed there. Move it away, and try again`;
  throw new MeshError('refused', text);
}

/** @param get gives the value of a line of the report, or '' */
function surveyOf(get: (name: string) => string): MachineSurvey {
  const [meshId = '', members = '0'] = get('mesh').split(' ');
  const [version = '', hash = ''] = get('installed').split(' ');
  return {
    platform: get('system').toLowerCase(),
    arch: ARCHS[get('machine')] ?? get('machine'),
    home: get('home'),
    node: get('node') === '' ? null : get('node'),
    nodeVersion: get('version').replace(/^v/, ''),
    nodeFault: get('node_fault'),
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
}

const ARCHS: Readonly<Record<string, string>> = { x86_64: 'x64', amd64: 'x64', aarch64: 'arm64' };

function refuseUnfitMachine(survey: MachineSurvey, host: string): void {
  const refuse = (text: string): never => {
    throw new MeshError('refused', `${host} ${text}; nothing was changed there`);
  };

  if (!['linux', 'darwin'].includes(survey.platform))
    refuse(`runs ${survey.platform}, and a node needs Linux or macOS`);

  if (survey.node === null) throw new MeshError('refused', `${host} ${lackOfNode(survey)}`);

  const free = `${Math.floor(survey.freeBytes / MIB)} MiB free in ${survey.home}`;
  if (survey.freeBytes < FREE_BYTES_MIN)
    refuse(`has ${free}, of ${FREE_BYTES_MIN / MIB} that are needed`);
}

/** Says why the machine has no Node.js to use. A line to copy comes last, so that no words follow it. */
function lackOfNode(survey: MachineSurvey): string {
  const { nodeVersion, nodeFault } = survey;
  let has = 'has no Node.js';
  if (nodeVersion !== '') has = `has Node.js ${nodeVersion}, which is too old`;
  if (nodeFault !== '') has = `has a Node.js that does not start (${nodeFault})`;

  const remedy = nodeFault.includes('libatomic.so')
    ? 'Install the package libatomic1 there (libatomic on Fedora and RHEL), and try again'
    : `This line installs Node.js there, in place of any in ~/.local: ${installLine(survey)}`;
  return `${has}; nothing was changed there. ${remedy}`;
}

/**
 * A command that installs Node.js in ~/.local, which needs no administrator. It installs the version
 * that runs this process. A Node.js that is there stays until the new one has started. Its npm is
 * then removed, since a mix of two npms fails.
 */
function installLine({ platform, arch }: MachineSurvey): string {
  const { version } = process;
  const name = `node-${version}-${platform}-${arch}`;
  const url = `https://nodejs.org/dist/${version}/${name}.tar.gz`;
  const steps = [
    'mkdir -p ~/.local',
    'cd ~/.local',
    `curl -fsSL ${url} | tar -xzf -`,
    `${name}/bin/node -v`,
    'rm -rf lib/node_modules/npm',
    `tar -cf - ${name} | tar -xf - --strip-components=1`,
    `rm -r ${name}`,
  ];
  return `sh -c '${steps.join(' && ')}'`;
}
