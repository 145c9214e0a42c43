// Tells whether a command may use a database, and which clients of databases its tests depend on. A
// test that reaches another node's database does not fail: it changes that node's data, and passes.
import { basename, join, relative, resolve } from 'node:path';
import type { SmallFileReader } from '../platform/files/small-file-reader.ts';
import { withParents } from '../platform/files/with-parents.ts';
import type { PackageManifests, ServerClients } from '../toolchains/forms/server-clients.ts';
import { valuesIn } from '../toolchains/forms/setting-values.ts';
import { fromToolchains } from '../toolchains/tables/collect.ts';
import { byNames, holdsPath, wordsIn } from '../util/index.ts';
import { isListedWork } from './rules/classes/checks-and-builds.ts';
import type { ClassLists } from './rules/classes/class-lists.ts';
import { smallSteps } from './rules/classes/default-class-patterns.ts';
import { fileRunBy } from './rules/classes/named-work.ts';
import { saysMakes } from './rules/classes/names.ts';
import { tasksOf } from './rules/classes/tasks.ts';
import type { Classification } from './rules/classify.ts';
import { DATABASE_SERVERS, type NamedPort, usualPortOf } from './rules/environment/local-ports.ts';
import {
  buildsJavaWithoutTests,
  isNamedAsLinter,
  JAVA_BUILD_TOOLS,
  purposeOfAll,
} from './rules/purpose.ts';
import { programUseOf, reachedAmong, workAmong } from './tools/program-use.ts';
import type { ToolCall } from './tools/tool-calls.ts';

/** The most folders, and the most members of a workspace, in which manifests are looked for. */
const PLACES_MAX = 64;

const ECOSYSTEMS = fromToolchains(({ programs, serverClients }) =>
  serverClients === undefined ? [] : [{ programs: byNames(programs), clients: serverClients }],
);

interface Manifest {
  readonly path: string;
  readonly text: string;
}

interface DatabaseUse {
  readonly tests: readonly ToolCall[];
  /** It does more than lint and build. */
  readonly mayUseDatabase: boolean;
}

export function databaseUseOf(
  allCalls: readonly ToolCall[],
  line: Pick<Classification, 'purpose' | 'invocations'>,
  lists: ClassLists,
): DatabaseUse {
  const { purpose } = line;
  if (purpose === 'check' && isNamedAsLinter(line, lists))
    return { tests: [], mayUseDatabase: false };

  const calls = reachedAmong(allCalls);
  // Then nothing shows what a check's makefile or script runs.
  if (purpose === 'check' && workAmong(calls, lists).length === 0)
    return { tests: calls, mayUseDatabase: true };

  const kinds = calls.map((call) => kindOfWork(call, lists));
  const tests = calls.filter(
    (_, at) => kinds[at] === 'test' || (kinds[at] === 'unknown' && purpose === 'check'),
  );
  return { tests, mayUseDatabase: kinds.some((kind) => kind !== 'harmless') };
}

function kindOfWork(call: ToolCall, lists: ClassLists): 'test' | 'unknown' | 'harmless' {
  const { program, invocation } = call;
  const [work] = workAmong([call], lists);
  if (work === undefined || smallSteps.includes(program)) return 'harmless';
  if (JAVA_BUILD_TOOLS.has(program))
    return buildsJavaWithoutTests([invocation], lists) ? 'harmless' : 'test';

  const purpose = purposeOfAll([work]);
  if (purpose === 'check') return programUseOf(purpose, [call], lists) ? 'test' : 'harmless';
  const isKnownBuild = purpose === 'build' || (isListedWork(work) && tasksOf(invocation) === null);
  return isKnownBuild || isStepOfBuild(call) ? 'harmless' : 'unknown';
}

/** Whether it, or a call that leads to it, has a name such as `build`, or is a default task. */
function isStepOfBuild({ invocation, caller }: ToolCall): boolean {
  const names = [...invocation.scripts, fileRunBy(invocation) ?? ''];
  if (names.some(saysMakes) || tasksOf(invocation)?.every(saysMakes) === true) return true;
  return caller !== undefined && isStepOfBuild(caller);
}

/** The usual ports of the servers on whose clients the packages of these tests directly depend. */
export async function portsOfClients(
  tests: readonly ToolCall[],
  root: string,
  reader: SmallFileReader,
): Promise<NamedPort[]> {
  const ports: NamedPort[] = [];
  for (const call of tests) {
    // A program that belongs to no toolchain may test a package of any language.
    const own = ECOSYSTEMS.filter(({ programs }) => programs.has(call.program));
    for (const { clients } of own.length > 0 ? own : ECOSYSTEMS)
      for (const manifest of await manifestsOfCall(call, clients, root, reader))
        ports.push(...portsInManifest(manifest, clients, root));
  }
  return ports;
}

function portsInManifest(
  { path, text }: Manifest,
  clients: ServerClients,
  root: string,
): NamedPort[] {
  const dependencies = new Set(clients.dependenciesIn(text).map((name) => name.toLowerCase()));
  return DATABASE_SERVERS.flatMap((server) => {
    const client = wordsIn(clients.names[server]).find((name) => dependencies.has(name));
    if (client === undefined) return [];
    const by = `the dependency \`${client}\` in ${relative(root, path)}`;
    return { by, port: usualPortOf(server), isUsual: true };
  });
}

/** Those of the packages in which a call works or whose files it names, and of their members. */
export async function manifestsOfCall(
  call: ToolCall,
  form: PackageManifests,
  root: string,
  reader: SmallFileReader,
): Promise<Manifest[]> {
  const manifestsIn = async (folder: string): Promise<Manifest[]> => {
    const names = (await reader.names(folder)).filter((name) => form.manifests.test(name));
    const paths = names.map((name) => join(folder, name));
    return Promise.all(
      paths.map(async (path) => ({ path, text: (await reader.text(path)) ?? '' })),
    );
  };

  const named = call.operands.map((word) => resolve(call.folder, word));
  const places = [...(call.directories ?? [call.folder]), ...named].slice(0, PLACES_MAX);
  const ways = places.map((place) => withParents(place).filter((one) => holdsPath(root, one)));
  const folders = [...new Set(ways.flat())];
  const found = new Map(
    await Promise.all(folders.map(async (one) => [one, await manifestsIn(one)] as const)),
  );
  const nearest = ways.flatMap(
    (way) => way.map((one) => found.get(one) ?? []).find((all) => all.length > 0) ?? [],
  );
  const own = [...new Set(nearest)];

  const members = (await Promise.all(own.map((one) => membersOf(one, form, reader)))).flat();
  const picked = members.filter(
    (one) => folders.includes(one) || call.words.includes(basename(one)),
  );
  const tested = (picked.length > 0 ? picked : members).filter((one) => holdsPath(root, one));
  return [...own, ...(await Promise.all(tested.slice(0, PLACES_MAX).map(manifestsIn))).flat()];
}

async function membersOf(
  { path, text }: Manifest,
  { members = [] }: PackageManifests,
  reader: SmallFileReader,
): Promise<string[]> {
  const folders = valuesIn(members, text).map(async (member) => {
    const folder = resolve(path, '..', member.replace(/\/\*+$/, ''));
    if (!member.endsWith('*')) return folder;
    return (await reader.names(folder)).map((name) => join(folder, name));
  });
  return (await Promise.all(folders)).flat();
}
