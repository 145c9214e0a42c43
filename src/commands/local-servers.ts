// Finds the servers on localhost that a command may need, such as a database. The command may run
// elsewhere only if their ports can be "led back": tunnelled from the executor's localhost to this
// machine. Nothing leads back to a server behind a Unix socket. A database's port that does not lead
// back must be silent on a node that meshwork chooses.
import { relative, resolve } from 'node:path';
import { SmallFileReader } from '../platform/files/small-file-reader.ts';
import {
  type ClientEnvironment,
  type JobContext,
  type JobSpec,
  PORTS_MAX,
} from '../protocol/jobs/job-spec.ts';
import {
  escapeControls,
  holdsPath,
  type JobId,
  KIB,
  type Variables,
  wordsIn,
} from '../util/index.ts';
import { databaseUseOf, portsOfClients } from './database-clients.ts';
import {
  hostOfTests,
  mayLoadRails,
  POSTGRES_PORT,
  type RailsDatabase,
  railsDatabasesIn,
  type SettingsText,
  usesApplication,
} from './rails-databases.ts';
import type { ClassLists } from './rules/classes/class-lists.ts';
import type { Classification } from './rules/classify.ts';
import {
  databasesAddressedIn,
  isDatabasePort,
  localPortOn,
  localPortsInFile,
  localPortsInWords,
  localPortsNamedBy,
  type NamedPort,
} from './rules/environment/local-ports.ts';
import {
  type NamedSocket,
  socketsInFile,
  socketsInWords,
  socketsNamedBy,
} from './rules/environment/local-sockets.ts';
import { fillPlaceholders, hasPlaceholders, ownPortIn } from './rules/environment/placeholders.ts';
import { providerOf } from './rules/environment/variable-tables.ts';
import type { WorkspaceTerms } from './rules/placement-request.ts';
import { buildsJavaWithoutTests, JAVA_BUILD_TOOLS } from './rules/purpose.ts';
import type { ReasonToStay } from './rules/reasons-to-stay.ts';
import { mayRunLanguage, programUseOf, reachedAmong, workAmong } from './tools/program-use.ts';
import type { ToolCall } from './tools/tool-calls.ts';

interface Addresses {
  readonly ports: readonly NamedPort[];
  readonly sockets: readonly NamedSocket[];
  /** The files with placeholders. Their ports depend on the job, and so are not among `ports`. */
  readonly templates: readonly SettingsText[];
  readonly databases: readonly RailsDatabase[];
  /** The usual ports of the databases of which the other files have an address. */
  readonly addressed: readonly number[];
}

/** Caches what a list of files names. The jobs of a batch share that list. */
const addressCache = new WeakMap<object, Addresses>();
/** Larger files hold data, not addresses that a command connects to. */
const FILE_BYTES_MAX = 64 * KIB;
const NAMED_FILES_MAX = 16;
const FILE_EXTENSION = /\.\w+$/;
const OPTION_PREFIX = /^-[\w-]+=/;
/** Their addresses are for containers or for a deployment, and not for tests. */
const NOT_FOR_TESTS = /compose|prod|staging|deploy|k8s|helm/i;
const JAVA_RESOURCE = /(?:^|\/)src\/\w+\/resources\//;
const JAVA_PROGRAMS = new Set([...JAVA_BUILD_TOOLS, ...wordsIn('java sbt ant bazel')]);

/** What the scan has found. All paths are absolute. */
interface SentFiles {
  readonly root: string;
  readonly settings: readonly string[];
  readonly withheldSecrets: readonly string[];
}

interface OutgoingJob {
  readonly job: JobId;
  readonly spec: JobSpec;
  readonly environment: ClientEnvironment | null;
  readonly variables: ClientEnvironment;
  readonly calls: readonly ToolCall[];
  readonly cannotRunHere?: boolean;
  readonly hasNoSlots?: boolean;
  readonly classified: Pick<
    Classification,
    'servesOrWatches' | 'purpose' | 'containers' | 'invocations'
  >;
  readonly projectLists: ClassLists;
  /** Null if no files are sent. */
  readonly sent: SentFiles | null;
  /**
   * The constraints that the project's files put on the choice of a node; null if no files are
   * sent.
   */
  readonly terms: WorkspaceTerms | null;
  /**
   * The user has chosen the node. A port that can't be tunnelled there then gives only a notice.
   */
  readonly isNamed: boolean;
}

export interface ServerAccess {
  /** The variables that any node would get, whatever its own login sets. */
  readonly sentToAnyNode: (
    job: Pick<OutgoingJob, 'job' | 'spec' | 'environment'>,
  ) => ClientEnvironment;
  /** False only if a search has shown that no source of the project has this text, in any case. */
  readonly mayMention: (root: string, text: string) => Promise<boolean>;
  /** Those of these ports at which the user has a server here. A test's own port is none. */
  readonly serversAmong: (
    ports: readonly number[],
    job: Pick<OutgoingJob, 'job' | 'spec'>,
  ) => Promise<ReadonlySet<number>>;
}

export interface ServerNeeds {
  readonly workspace: WorkspaceTerms | null;
  /** Set if no tunnel leads to a server that the command needs. */
  readonly reasonToStay: ReasonToStay | null;
  readonly ports: JobContext['ports'];
  /** The named ports on which nothing listens yet. */
  readonly silentPorts: readonly NamedPort[];
}

const listenerText = ({ by, port }: NamedPort): string =>
  `${escapeControls(by)} names port ${port} of localhost, where something listens`;

async function addressesInFiles({ calls, sent }: OutgoingJob): Promise<Addresses[]> {
  if (sent === null) return [];
  const { root, settings } = sent;
  const reader = new SmallFileReader();

  const ofSettings = addressCache.get(settings) ?? (await readAddresses(settings, root, reader));
  addressCache.set(settings, ofSettings);
  return [ofSettings, await readAddresses(filesNamedBy(calls, sent), root, reader)];
}

/** The files of the project that words such as `a.yml` and `--config=a.yml` may name. */
function filesNamedBy(calls: readonly ToolCall[], { root, withheldSecrets }: SentFiles): string[] {
  const paths = calls.flatMap(({ invocation, folder }) =>
    invocation.argv
      .filter(({ text }) => FILE_EXTENSION.test(text))
      .map(({ text }) => resolve(folder, text.replace(OPTION_PREFIX, ''))),
  );
  return [...new Set(paths)]
    .filter((path) => holdsPath(root, path) && !withheldSecrets.includes(path))
    .slice(0, NAMED_FILES_MAX);
}

async function readAddresses(
  paths: readonly string[],
  root: string,
  reader: SmallFileReader,
): Promise<Addresses> {
  const files = await Promise.all(
    paths.map(async (path) => ({
      name: relative(root, path),
      text: (await reader.text(path, FILE_BYTES_MAX)) ?? '',
    })),
  );
  const templates: SettingsText[] = [];
  for (const file of files)
    if (hasPlaceholders(file.text) && !(await isReplacedInTests(file.name, root, reader)))
      templates.push(file);
  const plain = files.filter((file) => !templates.includes(file));
  const databases = await Promise.all(files.map((file) => railsDatabasesIn(file, files, root)));
  return {
    ports: plain.flatMap(({ name, text }) => localPortsInFile(name, text)),
    sockets: files.flatMap(({ name, text }) => socketsInFile(name, text)),
    templates,
    databases: databases.flat(),
    addressed: plain.flatMap(({ name, text }) =>
      NOT_FOR_TESTS.test(name) ? [] : databasesAddressedIn(text),
    ),
  };
}

/** In a Java project, a test resource hides the main resource of the same name from the tests. */
async function isReplacedInTests(
  name: string,
  root: string,
  reader: SmallFileReader,
): Promise<boolean> {
  const ofTests = name.replace(/(?<=^|\/)src\/main\/resources\//, 'src/test/resources/');
  return ofTests !== name && reader.exists(resolve(root, ofTests));
}

const onlyLints = ({ calls, projectLists }: OutgoingJob): boolean =>
  programUseOf('check', calls, projectLists) === undefined;

/**
 * A file below `api/src` is not read by a command that works only in a folder beside `api`, and a
 * resource of Java is not read by the tools of a front end.
 */
function mayRead({ calls, sent, projectLists }: OutgoingJob, file: string): boolean {
  const [, owner = ''] = /^(.*?)\/src\//.exec(file) ?? [];
  const top = resolve(sent?.root ?? '/', owner);
  const readers = JAVA_RESOURCE.test(file)
    ? calls.filter((call) => mayRunLanguage(call, JAVA_PROGRAMS, projectLists))
    : calls;
  return readers.some(
    ({ name, folder }) => name !== 'cd' && (holdsPath(top, folder) || holdsPath(folder, top)),
  );
}

/** Any work but known builds and tests may start a server, whose port a tunnel would have taken. */
const mayStartServer = ({ calls, classified, projectLists }: OutgoingJob): boolean =>
  classified.servesOrWatches ||
  workAmong(reachedAmong(calls), projectLists).some((work) => work.class !== 'heavy');

/** A guess must not break a command that has no other place to run. */
const mayGuess = (outgoing: OutgoingJob): boolean =>
  !outgoing.cannotRunHere && !(outgoing.isNamed && mayStartServer(outgoing));

const withVariablesOf = (calls: readonly ToolCall[], inherited: Variables): Variables => ({
  ...inherited,
  ...Object.fromEntries(calls.flatMap((call) => Object.entries(call.variables))),
});

/** Whether a line sets a variable for only some of its calls, as `DB_URL=x mvn test && mvn verify` does. */
function differInVariables(calls: readonly ToolCall[]): boolean {
  const names = Object.keys(withVariablesOf(calls, {}));
  return calls.some((call) => names.some((name) => !Object.hasOwn(call.variables, name)));
}

/**
 * The databases of Rails that a command may use. Nearly each application has one, so they count only
 * while Postgres runs here, and never get a command refused.
 */
async function databasesInUse(
  outgoing: OutgoingJob,
  inFiles: readonly Addresses[],
  access: ServerAccess,
): Promise<RailsDatabase[]> {
  const all = inFiles.flatMap(({ databases }) => databases);
  if (all.length === 0 || outgoing.cannotRunHere) return [];

  const calls = reachedAmong(outgoing.calls).filter((call) =>
    mayLoadRails(call, outgoing.projectLists),
  );
  const used = all.filter((database) => calls.some((call) => usesApplication(call, database)));
  if (used.length === 0) return [];

  const listening = await access.serversAmong([POSTGRES_PORT], outgoing);
  return listening.has(POSTGRES_PORT) ? used : [];
}

/** The application may listen on its own port there, too, so no guess leads that one back. */
function portsOnceFilled({ name, text }: SettingsText, variables: Variables): NamedPort[] {
  const filled = fillPlaceholders(text, variables);
  const ownPort = ownPortIn(filled);
  const isWrittenOut = localPortsInFile(name, text).some(({ port }) => port === ownPort);
  return localPortsInFile(name, filled).filter(({ port }) => port !== ownPort || isWrittenOut);
}

/** The ports that files name by way of variables, if the command inherits these. */
function portsThatVary(
  outgoing: OutgoingJob,
  inFiles: readonly Addresses[],
  databases: readonly RailsDatabase[],
  inherited: Variables,
): NamedPort[] {
  const variables = withVariablesOf(outgoing.calls, inherited);
  const templates = inFiles.flatMap((addresses) => addresses.templates);
  if (templates.length === 0 && databases.length === 0) return [];

  const guesses = mayGuess(outgoing);
  const fills = guesses && !onlyLints(outgoing);
  const keepsDefaults = differInVariables(outgoing.calls);
  const ofTemplates = templates.flatMap((file) => {
    const writtenOut = localPortsInFile(file.name, file.text);
    if (!fills || !mayRead(outgoing, file.name)) return writtenOut;
    return [...portsOnceFilled(file, variables), ...(keepsDefaults ? writtenOut : [])];
  });
  const ofRails = databases.flatMap((database) =>
    localPortOn(database.file, hostOfTests(database, variables) ?? '', POSTGRES_PORT),
  );
  return guesses ? [...ofTemplates, ...ofRails] : ofTemplates;
}

/**
 * Unlike a port, a socket counts even if nothing listens on it: an address without a host does not
 * say where the socket lies, and the node's server would answer in place of a missing one.
 */
async function stayForSocket(
  { variables, calls }: OutgoingJob,
  inFiles: readonly Addresses[],
  databases: readonly RailsDatabase[],
): Promise<ReasonToStay | null> {
  const named: NamedSocket[] = [
    ...socketsNamedBy(variables),
    ...calls.flatMap((call) => [
      ...socketsNamedBy(call.variables, variables),
      ...socketsInWords(call.name, call.words, { ...variables, ...call.variables }),
    ]),
    ...inFiles.flatMap(({ sockets }) => sockets),
    ...databases
      .filter((database) => hostOfTests(database, withVariablesOf(calls, variables)) === '')
      .map(({ file }) => ({ by: file })),
  ];

  const reader = new SmallFileReader();
  for (const { by, onlyIfThere } of named) {
    if (onlyIfThere !== undefined && !(await reader.exists(onlyIfThere))) continue;
    return {
      kind: 'local server',
      text: `${escapeControls(by)} names a server by a socket of this machine`,
    };
  }
  return null;
}

/**
 * Whether a command may use the server that an inherited variable names. The address of a model's
 * API is mostly there for the coding agent that submits the command. The provider's library reads it
 * unasked, so it counts wherever the provider is named: by the command, or by the project.
 */
async function mayUse(
  variable: string,
  { spec, calls, sent, isNamed }: OutgoingJob,
  access: ServerAccess,
): Promise<boolean> {
  const provider = providerOf(variable);
  if (provider === null || Object.hasOwn(spec.env, variable)) return true;

  // With `_`, a program such as `opencode` fits the pattern of its variables, `OPENCODE_*`.
  const startsAgent = calls.some(({ name }) => providerOf(`${name}_`) !== null);
  const words = JSON.stringify([spec.command, calls.map((call) => call.words)]);
  if (startsAgent || words.toLowerCase().includes(provider)) return true;

  // Without a project there is nothing to search. On a named node, a needless port costs a notice.
  if (sent === null) return isNamed;
  return access.mayMention(sent.root, provider);
}

/** The ports that the submitter's variables name, as far as the command may use them. */
async function inheritedPorts(outgoing: OutgoingJob, access: ServerAccess): Promise<NamedPort[]> {
  const named = localPortsNamedBy(outgoing.variables);
  const isUsed = await Promise.all(named.map(({ by }) => mayUse(by, outgoing, access)));
  return named.filter((_, at) => isUsed[at]);
}

/** The usual ports of the clients on which tests depend, unless their server has another address. */
async function portsOfDependencies(
  outgoing: OutgoingJob,
  tests: readonly ToolCall[],
  inFiles: readonly Addresses[],
  access: ServerAccess,
): Promise<NamedPort[]> {
  const { sent, calls } = outgoing;
  if (sent === null || !mayGuess(outgoing)) return [];
  const ofClients = await portsOfClients(tests, sent.root, new SmallFileReader());
  if (ofClients.length === 0) return [];

  // Without a variable that is not sent, the client would fall back on the usual port.
  const variables = withVariablesOf(calls, access.sentToAnyNode(outgoing));
  const texts = [
    ...Object.entries(variables).map(([name, value]) => `${name}=${value}`),
    ...calls.flatMap(({ words }) => words),
    ...inFiles
      .flatMap(({ templates }) => templates)
      .filter(({ name }) => !NOT_FOR_TESTS.test(name))
      .map(({ text }) => fillPlaceholders(text, variables)),
  ];
  const addressed = [
    ...texts.flatMap(databasesAddressedIn),
    ...inFiles.flatMap((one) => one.addressed),
  ];
  return ofClients.filter(({ port }) => !addressed.includes(port));
}

/**
 * Naming a node accepts its servers, and those of containers are the command's own. A check that
 * can't run here is not refused for them.
 */
function acceptsServersOfNode({
  isNamed,
  classified,
  hasNoSlots,
  cannotRunHere,
}: OutgoingJob): boolean {
  const mustLeave = hasNoSlots === true || cannotRunHere === true;
  return isNamed || classified.containers !== null || (mustLeave && classified.purpose === 'check');
}

export async function findLocalServers(
  outgoing: OutgoingJob,
  access: ServerAccess,
): Promise<ServerNeeds> {
  const { terms, isNamed, hasNoSlots = false } = outgoing;
  const inFiles = await addressesInFiles(outgoing);
  const databases = await databasesInUse(outgoing, inFiles, access);
  const ofSocket = await stayForSocket(outgoing, inFiles, hasNoSlots ? [] : databases);

  const inherited = await inheritedPorts(outgoing, access);
  const ofCommand = portsOfCommand(outgoing, inFiles);
  const use = databaseUseOf(outgoing.calls, outgoing.classified, outgoing.projectLists);
  const ofDependencies = await portsOfDependencies(outgoing, use.tests, inFiles, access);
  const portsWith = (variables: Variables): NamedPort[] => [
    ...ofCommand,
    ...portsThatVary(outgoing, inFiles, databases, variables),
    ...ofDependencies,
  ];
  const named = [...inherited, ...portsWith(outgoing.variables)];

  const numbers = named.map(({ port }) => port);
  const listening = await access.serversAmong(numbers, outgoing);
  const needed = named.filter(({ port }) => listening.has(port));
  const silentPorts = named.filter(({ port }) => !listening.has(port));
  const avoided =
    use.mayUseDatabase && !acceptsServersOfNode(outgoing) ? silentPorts.filter(isDatabasePort) : [];
  const silent = [...new Set(avoided.map(({ port }) => port))].slice(0, PORTS_MAX);
  if (needed.length === 0) {
    const ports = portTermsOf({ back: [], required: false, optional: [], silent });
    return { workspace: terms, reasonToStay: ofSocket, ports, silentPorts };
  }

  const writtenOut = [...inherited, ...ofCommand, ...portsBeforeFilling(inFiles)];
  const isGuess = (port: number): boolean => !writtenOut.some((one) => one.port === port);
  // A guess must not get a command refused that has no slot here.
  const isOptional = (port: number): boolean => hasNoSlots && isGuess(port);
  const binding = needed.filter(({ port }) => !isOptional(port));

  const sentVariables = access.sentToAnyNode(outgoing);
  const knownThere = [...localPortsNamedBy(sentVariables), ...portsWith(sentVariables)];
  const back = mayLeadBack(outgoing) ? chooseTunnels(needed, knownThere) : [];
  const leftOut = binding.find(({ port }) => !back.includes(port));
  const canDoWithout = back.every(isGuess) && (hasNoSlots || runsNoJavaTests(outgoing));
  const required = !isNamed && !canDoWithout;
  const optional = required ? back.filter(isOptional) : [];
  return {
    reasonToStay: leftOut ? stayForListener(leftOut, knownThere, outgoing) : ofSocket,
    silentPorts,
    ports: portTermsOf({ back, required, optional, silent }),
    workspace: terms,
  };
}

function portTermsOf({
  back,
  required,
  optional = [],
  silent = [],
}: NonNullable<JobContext['ports']>): JobContext['ports'] {
  if (back.length === 0 && silent.length === 0) return undefined;
  return {
    back,
    required,
    ...(optional.length > 0 && { optional }),
    ...(silent.length > 0 && { silent }),
  };
}

const portsBeforeFilling = (inFiles: readonly Addresses[]): NamedPort[] =>
  inFiles
    .flatMap(({ templates }) => templates)
    .flatMap(({ name, text }) => localPortsInFile(name, text));

/** A build that runs no tests hardly uses the ports that only filled placeholders name. */
const runsNoJavaTests = ({ calls, projectLists }: OutgoingJob): boolean =>
  buildsJavaWithoutTests(
    calls.map(({ invocation }) => invocation),
    projectLists,
  );

function portsOfCommand(
  { calls, classified }: OutgoingJob,
  inFiles: readonly Addresses[],
): NamedPort[] {
  return [
    ...calls.flatMap((call) => localPortsNamedBy(call.variables)),
    ...calls.flatMap(({ name, words, invocation }) =>
      localPortsInWords(name, [...words, invocation.hereDoc ?? ''], classified.servesOrWatches),
    ),
    ...inFiles.flatMap(({ ports }) => ports),
  ];
}

/** Outside of a project, a command that needs a server here leaves only for a named node. */
const mayLeadBack = ({ spec, terms, isNamed }: OutgoingJob): boolean =>
  spec.ports !== 'none' && (terms !== null || isNamed);

/**
 * Picks the ports to lead back.
 * @param knownThere the ports whose addresses the command would also have on another node
 */
function chooseTunnels(needed: readonly NamedPort[], knownThere: readonly NamedPort[]): number[] {
  const usable = knownThere.filter(
    ({ port, isUsual }) => isUsual && needed.some((one) => one.port === port),
  );
  return [...new Set(usable.map(({ port }) => port))].slice(0, PORTS_MAX);
}

function stayForListener(
  leftOut: NamedPort,
  knownThere: readonly NamedPort[],
  outgoing: OutgoingJob,
): ReasonToStay {
  const isSent = knownThere.some(({ port }) => port === leftOut.port);
  const isOfVariable = Object.hasOwn(outgoing.variables, leftOut.by);
  const remedy =
    !isSent && isOfVariable && mayLeadBack(outgoing)
      ? `, and that variable is not sent (\`--env ${leftOut.by}\` sends it)`
      : '';
  return { kind: 'local server', text: `${listenerText(leftOut)}${remedy}` };
}
