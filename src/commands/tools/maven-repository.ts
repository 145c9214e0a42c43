// Checks whether a build with Maven or Gradle needs an artefact that was installed into Maven's local
// repository on this machine. Another node would lack it, or have an older one.
import { dirname, join, resolve } from 'node:path';
import { withoutComments } from '../../toolchains/forms/user-settings.ts';
import { ownAccount } from '../../platform/own-account.ts';
import type { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { isInProject } from '../outside-files.ts';
import {
  needOfFileAbove,
  type NeedSearch,
  type OutsideNeed,
  projectFoldersFrom,
} from './outside-needs.ts';
import type { ToolCall } from './tool-calls.ts';

const MODULES_MAX = 128;
const ARTEFACTS_MAX = 512;

interface Artefact {
  readonly group: string;
  readonly name: string;
  /** Empty if it is not known. */
  readonly version: string;
}

const readXml = async (file: string, reader: SmallFileReader): Promise<string> =>
  withoutComments((await reader.text(file)) ?? '');

/** The first word in the first element of that name; empty if there is none. */
const tagIn = (xml: string, tag: string): string =>
  new RegExp(`<${tag}>\\s*([^<\\s]*)`).exec(xml)?.[1] ?? '';

const PARENT = /<parent>[^]*?(?:<\/parent>|$)/;
const ownNameIn = (pom: string): string => tagIn(pom.replace(PARENT, ''), 'artifactId');

/** @param path a POM or its folder, as the POM at `from` names it */
const pomAt = (from: string, path: string): string =>
  resolve(dirname(from), path, path.endsWith('.xml') ? '' : 'pom.xml');

/**
 * Maven takes the parent POM from the folder above, if it is there. All else that the call does not
 * build comes from Maven's repository.
 */
export async function mavenArtefacts(
  call: ToolCall,
  search: NeedSearch,
): Promise<OutsideNeed | null> {
  const { job, reader } = search;
  const files = await modulesFrom(join(call.folder, 'pom.xml'), reader);
  const built = buildsAllModules(call) ? [...files] : [];
  const builtPoms = await Promise.all(built.map((file) => readXml(file, reader)));
  const namesAtHand = new Set(builtPoms.map(ownNameIn));

  const poms: string[] = [];
  // The loop also reaches the parents that it adds.
  for (const file of files) {
    const pom = await readXml(file, reader);
    poms.push(pom);

    const parent = await parentOnDisk(file, pom, reader);
    if (parent === null) continue;
    if (!isInProject(job, parent.file)) return needOfFileAbove(call.name, parent.file, job);
    if (files.size < MODULES_MAX) files.add(parent.file);
    namesAtHand.add(parent.name);
  }

  const allPoms = poms.join('');
  const artefacts = poms.flatMap((pom) => artefactsIn(pom, allPoms));
  const needed = artefacts.filter(({ name }) => !namesAtHand.has(name));
  return firstInstalledHere(needed, call, search);
}

async function modulesFrom(top: string, reader: SmallFileReader): Promise<Set<string>> {
  const files = new Set([top]);
  for (const file of files) {
    const pom = await readXml(file, reader);
    for (const [, path = ''] of pom.matchAll(/<module>\s*([^<\s]+)/g)) {
      if (files.size < MODULES_MAX) files.add(pomAt(file, path));
    }
  }
  return files;
}

/** With `--also-make`, Maven builds at least all modules that the chosen ones need. */
function buildsAllModules({ words }: ToolCall): boolean {
  const choosesModules = words.some((word) => /^(?:-pl|--projects|-rf|--resume-from)\b/.test(word));
  return !choosesModules || words.includes('-am') || words.includes('--also-make');
}

/** The parent of a POM, if it lies where Maven looks before it asks its repository. */
async function parentOnDisk(
  file: string,
  pom: string,
  reader: SmallFileReader,
): Promise<{ readonly file: string; readonly name: string } | null> {
  const element = PARENT.exec(pom)?.[0] ?? '';
  const name = tagIn(element, 'artifactId');
  const path = element.includes('<relativePath') ? tagIn(element, 'relativePath') : '..';
  if (name === '' || path === '') return null;

  const parentFile = pomAt(file, path);
  return ownNameIn(await readXml(parentFile, reader)) === name ? { file: parentFile, name } : null;
}

const ARTEFACT_BEGINS = /<(?:dependency|parent|plugin|extension|path)>/;
/** The elements within an artefact's own may name other artefacts. */
const ARTEFACT_ENDS =
  /<\/(?:dependency|parent|plugin|extension|path)>|<(?:exclusions|configuration)>/;

/** @param allPoms the text of the project's POMs, any of which may set a property */
function artefactsIn(pom: string, allPoms: string): Artefact[] {
  const propertyValue = (name: string): string =>
    name.startsWith('project.')
      ? tagIn(pom, name.slice(name.lastIndexOf('.') + 1))
      : tagIn(pom, name) || tagIn(allPoms, name);
  const valueIn = (element: string, tag: string): string =>
    tagIn(element, tag).replaceAll(/\$\{([\w.-]+)\}/g, (_, name: string) => propertyValue(name));

  const elements = pom
    .split(ARTEFACT_BEGINS)
    .slice(1)
    .map((rest) => rest.split(ARTEFACT_ENDS)[0] ?? '');
  return elements.map((element) => ({
    group: valueIn(element, 'groupId'),
    name: valueIn(element, 'artifactId'),
    version: valueIn(element, 'version'),
  }));
}

const USES_MAVEN_LOCAL = /^(?:(?!\/\/).)*\bmavenLocal\b/m;
/** `"group:name:version"`, or `"group", name = "name"`. */
const GRADLE_DEPENDENCY =
  /["']([\w.-]+)(?::|["'],\s*name\s*[:=]\s*["'])([\w.-]+)(?::([\w.-]+)(?=["']))?/g;

/** Gradle looks into Maven's repository only if its files say `mavenLocal`. */
export async function gradleArtefacts(
  call: ToolCall,
  search: NeedSearch,
): Promise<OutsideNeed | null> {
  const { job, reader } = search;
  const readAll = async (folders: readonly string[], names: readonly string[]): Promise<string> => {
    const paths = folders.flatMap((folder) => names.map((name) => join(folder, name)));
    return (await Promise.all(paths.map((path) => reader.text(path)))).join('\n');
  };

  const folders = projectFoldersFrom(call.folder, job);
  const settings = await readAll(folders, ['settings.gradle', 'settings.gradle.kts']);
  const subprojects = subprojectsIn(settings).flatMap((name) =>
    folders.map((folder) => join(folder, ...name.split(':'))),
  );
  const builds = await readAll([...folders, ...subprojects], ['build.gradle', 'build.gradle.kts']);
  if (!USES_MAVEN_LOCAL.test(`${settings}\n${builds}`)) return null;

  const catalogue = await readAll(folders, ['gradle/libs.versions.toml']);
  const needed = [...(builds + catalogue).matchAll(GRADLE_DEPENDENCY)].map(
    ([, group = '', name = '', version = '']) => ({ group, name, version }),
  );
  return firstInstalledHere(needed, call, search);
}

/** The names after `include`, such as `app:core`. */
function subprojectsIn(settings: string): string[] {
  const includes = settings.match(/^[ \t]*include\b(?:\s*\([^)]*|.*)/gm) ?? [];
  const names = includes.join('').match(/(?<=["']:?)\w[\w:.-]*(?=["'])/g) ?? [];
  return names.slice(0, MODULES_MAX);
}

async function firstInstalledHere(
  artefacts: readonly Artefact[],
  call: ToolCall,
  search: NeedSearch,
): Promise<OutsideNeed | null> {
  const named = artefacts
    .filter(({ group, name }) => group !== '' && name !== '')
    .slice(0, ARTEFACTS_MAX);

  for (const repository of await repositoriesOutside(call, search)) {
    const areInstalled = await Promise.all(
      named.map((one) => isInstalled(one, repository, search.reader)),
    );
    const found = named.find((_, at) => areInstalled[at]);
    if (found === undefined) continue;

    const artefact = [found.group, found.name, found.version].filter((one) => one !== '').join(':');
    return {
      text: `${call.name} needs ${artefact} as it is installed in ${repository} of this machine`,
    };
  }
  return null;
}

/** Whether an artefact was installed locally, and not downloaded. A snapshot counts in any case. */
async function isInstalled(
  { group, name, version }: Artefact,
  repository: string,
  reader: SmallFileReader,
): Promise<boolean> {
  const folder = join(repository, ...group.split('.'), name);
  if (version.endsWith('SNAPSHOT')) return reader.exists(join(folder, version));

  const localVersions = await reader.text(join(folder, 'maven-metadata-local.xml'));
  if (localVersions === null) return false;

  const isExactVersion = /^\d[\w.-]*$/.test(version);
  return !isExactVersion || localVersions.includes(`<version>${version}<`);
}

/** The folders outside the project that may be the local repository of a call. */
async function repositoriesOutside(call: ToolCall, search: NeedSearch): Promise<Set<string>> {
  const { job, reader, env } = search;
  const options = await javaOptionsOf(call, search);
  const propertyValue = (name: string): string | undefined => {
    const value = new RegExp(`-D${name}=["']?([^\\s"']+)`).exec(options)?.[1];
    return value?.replace(/^\$\{?HOME\}?/, env['HOME'] ?? '');
  };

  // Java takes the home folder from the user account, but some builds of Java take it from HOME.
  const homeByVariable = env['HOME'] ?? '/';
  const homeOfJava = propertyValue('user.home') ?? ownAccount().home ?? homeByVariable;

  const repositories = new Set<string>();
  for (const home of new Set([homeOfJava, homeByVariable])) {
    const ofHome = await repositoryOfHome(home, reader);
    const repository = resolve(call.folder, propertyValue('maven.repo.local') ?? ofHome);
    if (!isInProject(job, repository)) repositories.add(repository);
  }
  return repositories;
}

/** All text from which a call's Java may get options, with those that win first. */
async function javaOptionsOf(
  { words, folder }: ToolCall,
  { reader, env }: NeedSearch,
): Promise<string> {
  const variables = ['MAVEN_ARGS', 'MAVEN_OPTS', 'JAVA_TOOL_OPTIONS'].map((name) => env[name]);
  const files = [
    `${env['HOME']}/.mavenrc`,
    `${folder}/.mvn/maven.config`,
    `${folder}/.mvn/jvm.config`,
  ];
  const texts = await Promise.all(files.map((file) => reader.text(file)));
  return [...words, ...variables, ...texts].join(' ');
}

async function repositoryOfHome(home: string, reader: SmallFileReader): Promise<string> {
  const settings = await readXml(join(home, '.m2/settings.xml'), reader);
  const named = tagIn(settings, 'localRepository').replace(/^\$\{(?:user\.home|env\.HOME)\}/, home);
  return named || `${home}/.m2/repository`;
}
