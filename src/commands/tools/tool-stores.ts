// Checks whether a command depends on what tools have stored on this machine, such as Maven's local
// repository.
import { dirname, join, resolve } from 'node:path';
import type { ToolReads } from '../rules/tools/tool-entry.ts';
import { withoutComments } from '../rules/tools/tool-settings.ts';
import { ownAccount } from '../../platform/own-account.ts';
import { withParents } from '../../platform/with-parents.ts';
import type { SmallFileReader } from '../../platform/small-file-reader.ts';
import type { Subject } from './user-settings.ts';
import type { ToolCall } from './tool-calls.ts';

/** Where a call runs, with the helpers for reading files there. */
export interface CallContext {
  readonly reader: SmallFileReader;
  readonly env: Readonly<Record<string, string>>;
  readonly machine: Subject['machine'];
  readonly isInProject: (path: string) => boolean;
  readonly readsText: (call: ToolCall, path: string) => string;
  /** Makes the message that `what` needs the ssh agent; null if the submitter has no agent. */
  readonly agentText: (what: string) => string | null;
}

type StoreCheck = (call: ToolCall, context: CallContext) => Promise<string | null>;

const MODULES_MAX = 128;
const ARTEFACTS_MAX = 512;

/**
 * For each store in TOOL_READS, a check that returns a message if a call needs local-only content;
 * else null.
 */
export const STORES: Readonly<Record<NonNullable<ToolReads['store']>, StoreCheck>> = {
  node_modules: packagesAbove,
  maven: mavenArtefacts,
  mavenLocal: gradleArtefacts,
  lfs: async ({ folder, program, operands }, { reader, isInProject }) => {
    for (const above of withParents(folder).filter(isInProject)) {
      const isUsed =
        /^[^#\n]*\sfilter=lfs\b/m.test((await reader.text(join(above, '.gitattributes'))) ?? '') ||
        (await reader.names(join(above, '.git/lfs/objects'))).length > 0;
      if (isUsed)
        return `\`${program} ${operands[0] ?? ''}\` needs what git-lfs keeps in .git/lfs of this machine`;
    }
    return null;
  },
  'go by ssh': modulesBySsh,
};

const FETCHED_BY_SSH = /\[url "(?:ssh:|[\w.-]+@)[^[]*?\binsteadOf\s*=\s*"?https:\/\/([^\s"]+)/gi;

/**
 * Git may be told to fetch `https://host/…` by ssh. That counts only for modules that come from no
 * proxy.
 */
async function modulesBySsh(
  { folder }: ToolCall,
  { reader, env, isInProject, agentText }: CallContext,
) {
  const text = agentText('go.mod names a module that your git fetches by ssh');
  const ofGit = text === null ? '' : ((await reader.text(`${env['HOME']}/.gitconfig`)) ?? '');
  const hosts = [...ofGit.matchAll(FETCHED_BY_SSH)].map(([, host = '']) => host);
  if (hosts.length === 0) return null;
  const ofGo = (await reader.text(`${env['HOME']}/.config/go/env`)) ?? '';
  const valueOf = (name: string): string =>
    env[name] ?? new RegExp(`^${name}=(.*)`, 'm').exec(ofGo)?.[1] ?? '';
  const patterns = valueOf('GOPROXY').startsWith('direct')
    ? '*'
    : valueOf('GONOPROXY') || valueOf('GOPRIVATE');
  const direct = patterns.match(/[^,]+/g)?.map((pattern) => pattern.replace(/\*.*/, '')) ?? [];
  const folders = withParents(folder).filter(isInProject);
  const manifests = folders.map((above) => reader.text(join(above, 'go.mod')));
  const required = (await Promise.all(manifests)).join('\n').match(/(?<!\S)\S+(?= v\d)/g) ?? [];
  const isFetched = (path: string): boolean =>
    [hosts, direct].every((starts) => starts.some((one) => path.startsWith(one)));
  return required.some(isFetched) ? text : null;
}

/**
 * A `node_modules` above the project counts if the project has none, or if it supplies a missing
 * dependency.
 */
async function packagesAbove(
  call: ToolCall,
  { reader, isInProject, readsText }: CallContext,
): Promise<string | null> {
  const folders = withParents(call.folder);
  const present = await Promise.all(
    folders.map((folder) => reader.exists(join(folder, 'node_modules'))),
  );
  const stores = folders
    .filter((_, at) => present[at])
    .map((folder) => join(folder, 'node_modules'));
  const own = stores.filter(isInProject);
  const above = stores.filter((store) => !isInProject(store));
  if (above.length === 0) return null;
  const manifests = await Promise.all(
    folders.filter(isInProject).map((one) => reader.text(join(one, 'package.json'))),
  );
  const lists = manifests.join('').match(/(?<="\w*[dD]ependencies"\s*:\s*\{)[^}]*/g) ?? [];
  const named = [
    ...(lists.join('').match(/(?<=")[^"]+(?="\s*:)/g) ?? []).slice(0, ARTEFACTS_MAX),
    `.bin/${call.name}`,
  ];
  for (const store of above) {
    if (own.length === 0 && (await reader.names(store)).some((name) => !name.startsWith('.')))
      return readsText(call, store);
    for (const name of named) {
      if ((await Promise.all(own.map((one) => reader.exists(join(one, name))))).includes(true))
        continue;
      if (await reader.exists(join(store, name))) return readsText(call, join(store, name));
    }
  }
  return null;
}

interface Artefact {
  readonly group: string;
  readonly name: string;
  /** Empty if it is not known. */
  readonly version: string;
}

const tagIn = (xml: string, tag: string): string =>
  new RegExp(`<${tag}>\\s*([^<\\s]*)`).exec(xml)?.[1] ?? '';
const PARENT = /<parent>[^]*?(?:<\/parent>|$)/;
const ownName = (pom: string): string => tagIn(pom.replace(PARENT, ''), 'artifactId');

/**
 * Maven takes the parent POM from the folder above if present, and what it doesn't build from its
 * repository.
 */
async function mavenArtefacts(call: ToolCall, context: CallContext): Promise<string | null> {
  const { reader, isInProject, readsText } = context;
  const read = async (file: string): Promise<string> =>
    withoutComments((await reader.text(file)) ?? '');
  const pomAt = (from: string, path: string): string =>
    resolve(dirname(from), path, path.endsWith('.xml') ? '' : 'pom.xml');
  const modules = new Set([join(call.folder, 'pom.xml')]);
  for (const file of modules) {
    for (const [, path = ''] of (await read(file)).matchAll(/<module>\s*([^<\s]+)/g)) {
      if (modules.size < MODULES_MAX) modules.add(pomAt(file, path));
    }
  }
  const isPart = call.words.some((word) => /^(?:-pl|--projects|-rf|--resume-from)\b/.test(word));
  const buildsAll = !isPart || call.words.some((word) => word === '-am' || word === '--also-make');
  const built = new Set(buildsAll ? (await Promise.all([...modules].map(read))).map(ownName) : []);
  const poms: string[] = [];
  for (const file of modules) {
    const pom = await read(file);
    const parent = PARENT.exec(pom)?.[0] ?? '';
    const path = parent.includes('<relativePath') ? tagIn(parent, 'relativePath') : '..';
    const name = tagIn(parent, 'artifactId');
    const isBeside = name !== '' && path !== '' && ownName(await read(pomAt(file, path))) === name;
    if (isBeside && !isInProject(pomAt(file, path))) return readsText(call, pomAt(file, path));
    if (isBeside && modules.size < MODULES_MAX) modules.add(pomAt(file, path));
    if (isBeside) built.add(name);
    poms.push(pom);
  }
  const all = poms.join('');
  const artefacts = poms.flatMap((pom) => {
    const filled = (value: string): string =>
      value.replaceAll(/\$\{([\w.-]+)\}/g, (_, name: string) =>
        name.startsWith('project.')
          ? tagIn(pom, name.slice(name.lastIndexOf('.') + 1))
          : tagIn(pom, name) || tagIn(all, name),
      );
    const blocks = pom.split(/<(?:dependency|parent|plugin|extension|path)>/).slice(1);
    return blocks.map((block) => {
      const [head = ''] = block.split(
        /<\/(?:dependency|parent|plugin|extension|path)>|<(?:exclusions|configuration)>/,
      );
      const valueOf = (tag: string): string => filled(tagIn(head, tag));
      return {
        group: valueOf('groupId'),
        name: valueOf('artifactId'),
        version: valueOf('version'),
      };
    });
  });
  const needed = artefacts.filter(({ name }) => !built.has(name));
  return installedHere(call, context, needed);
}

async function gradleArtefacts(call: ToolCall, context: CallContext): Promise<string | null> {
  const { reader, isInProject } = context;
  const textsIn = async (folders: readonly string[], names: readonly string[]): Promise<string> =>
    (
      await Promise.all(
        folders.flatMap((folder) => names.map((name) => reader.text(join(folder, name)))),
      )
    ).join('\n');
  const folders = withParents(call.folder).filter(isInProject);
  const settings = await textsIn(folders, ['settings.gradle', 'settings.gradle.kts']);
  const includes = settings.match(/^[ \t]*include\b(?:\s*\([^)]*|.*)/gm)?.join('') ?? '';
  const included = includes.match(/(?<=["']:?)\w[\w:.-]*(?=["'])/g) ?? [];
  const parts = included
    .slice(0, MODULES_MAX)
    .flatMap((name) => folders.map((one) => join(one, ...name.split(':'))));
  const builds = await textsIn([...folders, ...parts], ['build.gradle', 'build.gradle.kts']);
  if (!/^(?:(?!\/\/).)*\bmavenLocal\b/m.test(`${settings}\n${builds}`)) return null;
  const texts = builds + (await textsIn(folders, ['gradle/libs.versions.toml']));
  const found = texts.matchAll(
    /["']([\w.-]+)(?::|["'],\s*name\s*[:=]\s*["'])([\w.-]+)(?::([\w.-]+)(?=["']))?/g,
  );
  const needed = [...found].map(([, group = '', name = '', version = '']) => ({
    group,
    name,
    version,
  }));
  return installedHere(call, context, needed);
}

/**
 * Names the first artefact that was installed locally or is a snapshot: another node may have an
 * older one.
 */
async function installedHere(
  call: ToolCall,
  context: CallContext,
  artefacts: Artefact[],
): Promise<string | null> {
  const { reader, env, isInProject } = context;
  const files = [
    `${env['HOME']}/.mavenrc`,
    `${call.folder}/.mvn/maven.config`,
    `${call.folder}/.mvn/jvm.config`,
  ];
  const variables = ['MAVEN_ARGS', 'MAVEN_OPTS', 'JAVA_TOOL_OPTIONS'].map((name) => env[name]);
  const texts = await Promise.all(files.map((file) => reader.text(file)));
  const options = [...call.words, ...variables, ...texts].join(' ');
  const optionOf = (name: string): string | undefined =>
    new RegExp(`-D${name}=["']?([^\\s"']+)`)
      .exec(options)?.[1]
      ?.replace(/^\$\{?HOME\}?/, env['HOME'] ?? '');
  // Java takes the home folder from the user account, but some builds of Java take it from HOME.
  const homeByVariable = env['HOME'] ?? '/';
  const homes = new Set([
    optionOf('user.home') ?? ownAccount().home ?? homeByVariable,
    homeByVariable,
  ]);
  const repositories = new Set<string>();
  for (const home of homes) {
    const set = tagIn(
      withoutComments((await reader.text(join(home, '.m2/settings.xml'))) ?? ''),
      'localRepository',
    );
    const path =
      optionOf('maven.repo.local') ??
      (set.replace(/^\$\{(?:user\.home|env\.HOME)\}/, home) || `${home}/.m2/repository`);
    if (!isInProject(resolve(call.folder, path))) repositories.add(resolve(call.folder, path));
  }
  const isInstalled = async (
    repository: string,
    { group, name, version }: Artefact,
  ): Promise<boolean> => {
    const folder = join(repository, ...group.split('.'), name);
    if (version.endsWith('SNAPSHOT')) return reader.exists(join(folder, version));
    const installed = await reader.text(join(folder, 'maven-metadata-local.xml'));
    return (
      installed !== null &&
      (!/^\d[\w.-]*$/.test(version) || installed.includes(`<version>${version}<`))
    );
  };
  for (const repository of repositories) {
    const asked = artefacts
      .filter(({ group, name }) => group !== '' && name !== '')
      .slice(0, ARTEFACTS_MAX);
    const found =
      asked[(await Promise.all(asked.map((one) => isInstalled(repository, one)))).indexOf(true)];
    if (found === undefined) continue;
    const name = [found.group, found.name, found.version].filter((part) => part !== '').join(':');
    return `${call.name} needs ${name} as it is installed in ${repository} of this machine`;
  }
  return null;
}
