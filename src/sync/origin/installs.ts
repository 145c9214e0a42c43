// If `node_modules` or the like can't be sent, the node installs it from the lockfile, and may get other packages than
// those here. So the origin adds its own list of packages to each install step, for the node to compare. A node whose
// install differed or failed is avoided for a while, unless the job has to leave this machine (`mustGo`).
import { bytesOfText, MIB, namesOf, type NodeId, RecentMap } from '../../util/index.ts';
import { isAgentCredential, looksSecret } from '../../commands/rules/environment/variable-tables.ts';
import { UNREADABLE, whenThere } from '../../platform/if-there.ts';
import { userFiles } from '../../platform/user-files.ts';
import type { Survey } from '../thread/origin-interface.ts';
import type { Project, ReadInstall } from '../thread/executor-interface.ts';
import type { ExecutorFiles } from '../thread/executor-operations.ts';
import { nameOf } from '../../protocol/sync/tree-path.ts';
import type { PrepareStep } from '../../protocol/sync/tree-session.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import { InstallReader } from '../executor/install-reader.ts';
import { PROJECTS_MAX } from './project-registry.ts';
import { sendCommand } from './consented-paths.ts';
import type { ProjectSettings } from './project-settings.ts';

/** A node whose install differed is asked again after this time, since somebody may have mended it there. */
const DIFFERS_MS = 10 * 60_000;
/** The lists of all installs of a project share one message. */
const LISTS_BYTES_MAX = 0.8 * MIB;
const SETTINGS_BYTES_MAX = MIB;
const SHOWN_MAX = 5;

type Variables = Readonly<Record<string, string>>;

interface Asking {
  readonly project: Project;
  readonly settings: ProjectSettings;
  readonly mustGo: boolean;
  readonly item: { readonly batch: string } | undefined;
}

export interface Comparison {
  readonly steps: readonly PrepareStep[];
  readonly notices: readonly string[];
  /** Records the node's answer: how its install differs or has failed, or null if it runs the job. */
  readonly note: (difference: string | null) => void;
}

/** What came of the last comparison with a node. */
interface Outcome {
  readonly planned: readonly PrepareStep[];
  readonly steps: readonly PrepareStep[];
  readonly changed: string;
  readonly batch: string | undefined;
  readonly difference: string | null;
  readonly atMs: number;
}

/** Tells nodes that install dependencies themselves what is installed here, and remembers whose install differed. */
export class Installs {
  readonly #reader: InstallReader;
  readonly #outcomes = new RecentMap<string, Map<NodeId, Outcome>>(PROJECTS_MAX);

  constructor(files: Pick<ExecutorFiles, 'readInstall'>) {
    this.#reader = new InstallReader(files);
  }

  /** Adds to each step the packages that it has installed here. @param env the submitter's whole environment */
  async compare(job: Asking, planned: readonly PrepareStep[], node: NodeId, env: Variables): Promise<Comparison> {
    const { project, settings, mustGo, item } = job;
    const outcomes = this.#outcomes.get(project.key) ?? new Map<NodeId, Outcome>();
    const last = outcomes.get(node);
    const isRepeated = item !== undefined && last?.batch === item.batch && last.difference === null;
    // Reading the install for each item of a batch would take too long.
    if (isRepeated && JSON.stringify(last.planned) === JSON.stringify(planned))
      return { steps: last.steps, notices: [], note: () => undefined };
    const read = await this.#read(project, planned, env);
    const isRecipe = settings.prepare.run === null;
    const fits = Buffer.byteLength(JSON.stringify(read.map(({ packages }) => packages))) <= LISTS_BYTES_MAX;
    const steps = read.map(({ step, run }) => ({ ...step, run: isRecipe ? run : step.run }));
    const here = read.map(({ packages, print }) => ({ packages, print, must_match: isRecipe && !mustGo }));
    return {
      steps: fits ? steps.map((step, at) => ({ ...step, here: here[at] })) : steps,
      notices: fits ? [] : ['too many packages are installed here to compare them with those there'],
      note: (difference) => {
        const outcome = { planned, steps, changed: changedOf(read), batch: item?.batch, difference, atMs: nowMs() };
        this.#outcomes.set(project.key, outcomes.set(node, outcome));
      },
    };
  }

  /** How each node's install differs from the one here, if the node has reported that and nothing has changed since. */
  async differences({ project, settings, mustGo }: Asking): Promise<ReadonlyMap<NodeId, string>> {
    const found = new Map<NodeId, string>();
    if (mustGo || settings.prepare.run !== null) return found;
    for (const [node, { planned, changed, difference, atMs }] of this.#outcomes.get(project.key) ?? []) {
      if (difference === null || nowMs() - atMs > DIFFERS_MS) continue;
      if (changedOf(await this.#read(project, planned, {})) === changed) found.set(node, difference);
    }
    return found;
  }

  #read({ root }: Project, steps: readonly PrepareStep[], env: Variables) {
    const read = (step: PrepareStep) => this.#reader.read({ root, shownRoot: root, step, env, isTree: false });
    return Promise.all(steps.map(async (step) => ({ ...(await read(step)), step })));
  }
}

const changedOf = (read: readonly ReadInstall[]): string => read.map(({ changed }) => changed).join();

/** Variables from which package managers take passwords and private registries, although no file names them. */
const OF_REGISTRIES = /^(?:npm|pnpm|yarn|bun|node_auth|uv|pip|pipenv|poetry|composer|bundle|hex|cocoapods)_/i;
const REGISTRY_SETTING = /index|registry|auth|username|^BUNDLE_\w+__/i;
/** The files in which package managers look for passwords, in the project or in the home folder. */
const SETTINGS = ['.npmrc', '.yarnrc', '.yarnrc.yml', 'bunfig.toml', 'auth.json', '.netrc'];
const REFUSED = /\bE?40[13]\b|unauthori[sz]ed|forbidden|authenticat|credentials/i;

/**
 * Adds to the first line of a failed install what it lacked there: variables, and files with passwords.
 * @param own the submitter's whole environment @param sent what the install got of it
 */
export async function withWithheld(
  failure: string,
  steps: readonly PrepareStep[],
  { project: { root }, survey }: { readonly project: Project; readonly survey: Pick<Survey, 'withheld'> },
  { own, sent }: { readonly own: Variables; readonly sent: Variables },
): Promise<string> {
  const files = [
    ...steps.flatMap(({ inputs }) => inputs.map((input) => `${bytesOfText(root)}/${input}`)),
    ...[root, own['HOME'] ?? root].flatMap((folder) => SETTINGS.map((name) => bytesOfText(`${folder}/${name}`))),
  ];
  const mentioned = new Set<string>(failure.match(/\w+/g));
  for (const file of new Set(files)) {
    const start = await whenThere(userFiles.readStart(Buffer.from(file, 'latin1'), SETTINGS_BYTES_MAX), UNREADABLE);
    for (const [name] of start?.bytes.toString('latin1').matchAll(/(?<=\$\{?)\w+/g) ?? []) mentioned.add(name);
  }
  const unsent = Object.entries(own).filter(([name]) => !Object.hasOwn(sent, name) && !isAgentCredential(name, own));
  const isSecret = ([name, value]: [string, string]): boolean =>
    looksSecret(name, value) || REGISTRY_SETTING.test(name);
  const isRead = ([name]: [string, string]): boolean => mentioned.has(name) || OF_REGISTRIES.test(name);
  const names = [
    ...unsent.filter((variable) => isSecret(variable) && isRead(variable)).map(([name]) => name),
    ...survey.withheld.filter((path) => SETTINGS.includes(nameOf(path))),
  ];
  const shown = names.slice(0, SHOWN_MAX);
  const [verb, pronoun] = names.length === 1 ? ['was', 'it'] : ['were', 'them'];
  const once = Object.hasOwn(own, shown[0] ?? '') ? `, \`--env ${shown[0]}\` with one command` : '';
  const lacked = `; ${namesOf(shown, names.length)} ${verb} not sent: \`${sendCommand(shown)}\` sends ${pronoun} with this project${once}`;
  const ofHome = REFUSED.test(failure) ? '; settings in your home folder, such as ~/.npmrc, do not go along' : '';
  return failure.replace(/$/m, () => (names.length === 0 ? '' : lacked) + ofHome);
}
