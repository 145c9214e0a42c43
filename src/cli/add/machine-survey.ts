// Finds out over ssh whether a machine can become a node: its platform, Node.js, disk space and earlier installs.
import { filled, KIB, MeshError, MIB, splitAtEquals } from '../../util/index.ts';
import { quote } from '../argument-bytes.ts';
import SURVEY_SCRIPT from './survey.sh' with { type: 'text' };
import type { Build } from './own-package.ts';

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
  /** MESHWORK_HOME as a login there sets it, else ''. */
  readonly meshworkHome: string;
  /** Whether MESHWORK_HOME exists, with a node or only its settings. Then it is never removed. */
  readonly hasHome: boolean;
  /** The id of the mesh that the machine's node belongs to; '' if the machine has no node. */
  readonly meshId: string;
  readonly members: number;
  /** The build that an earlier `add` installed; null if none did. */
  readonly installed: Build | null;
  readonly findsLocalBin: boolean;
}

/** Space for the package with its dependencies, twice while it is replaced, and for the node's first files. */
const FREE_BYTES_MIN = 200 * MIB;
/** A login shell that reads slow profiles takes a few seconds. */
export const SURVEY_MS_MAX = 30_000;
/** survey.sh begins each line of its report with this. */
const MARK = 'meshwork:';

/** Makes the command that prints what `readSurvey` reads. A login shell only starts `sh`, which runs the script. */
export const surveyCommand = (): string =>
  `MESHWORK_LOOK=${quote(filled(SURVEY_SCRIPT))}; export MESHWORK_LOOK; exec "\${SHELL:-sh}" -lc 'sh -c "$MESHWORK_LOOK"' </dev/null`;

/** Reads what surveyCommand printed. @throws MeshError `refused` if the machine cannot be a node, with the remedy */
export function readSurvey(output: string, host: string): MachineSurvey {
  const lines = output.split('\n').filter((line) => line.startsWith(MARK));
  const said = new Map(lines.map((line) => splitAtEquals(line.slice(MARK.length))));
  const get = (name: string): string => said.get(name)?.trim() ?? '';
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
    meshId,
    members: Number(members),
    installed: hash === '' ? null : { version, hash },
    findsLocalBin: get('path').includes(`:${get('home')}/.local/bin:`),
  };
  refuseUnfitMachine(survey, host);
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
    const has = survey.nodeVersion === '' ? 'has no Node.js' : `has Node.js ${survey.nodeVersion}, which is too old`;
    refuse(`${has}. This line installs it there: ${installLine(survey)}`);
  }
  const free = `${Math.floor(survey.freeBytes / MIB)} MiB free in ${survey.home}`;
  if (survey.freeBytes < FREE_BYTES_MIN) refuse(`has ${free}, of ${FREE_BYTES_MIN / MIB} that are needed`);
}

/** A command that installs the Node.js version of this machine in ~/.local, which needs no administrator. */
function installLine({ platform, arch }: MachineSurvey): string {
  const name = `node-${process.version}-${platform}-${arch}`;
  const url = `https://nodejs.org/dist/${process.version}/${name}.tar.gz`;
  return `mkdir -p ~/.local && curl -fsSL ${url} | tar -xz -C ~/.local --strip-components=1`;
}
