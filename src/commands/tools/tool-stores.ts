import { dirname, join, relative } from 'node:path';
import type { ToolReads } from '../../toolchains/forms/tool-reads.ts';
import { GO_SETTINGS } from '../../toolchains/go.ts';
import { repositoryAt } from '../../platform/files/repository.ts';
import type { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import { isInProject } from '../outside-files.ts';
import { gradleArtefacts, mavenArtefacts } from './maven-repository.ts';
import {
  BY_AGENT,
  hasSshAgent,
  needOfFileAbove,
  type NeedSearch,
  type OutsideNeed,
  projectFoldersFrom,
} from './outside-needs.ts';
import type { ToolCall } from './tool-calls.ts';
import { settingsPaths } from './user-settings.ts';
import { existingAmong } from './project-files.ts';

type StoreCheck = (call: ToolCall, search: NeedSearch) => Promise<OutsideNeed | null>;

const DEPENDENCIES_MAX = 512;

/** For each store in TOOL_READS, a check for content that a call needs and only this machine has. */
export const STORES: Readonly<Record<NonNullable<ToolReads['store']>, StoreCheck>> = {
  node_modules: packagesAbove,
  maven: mavenArtefacts,
  mavenLocal: gradleArtefacts,
  lfs: largeFilesOfGit,
  'go by ssh': modulesBySsh,
};

const LFS_FILTER = /^[^#\n]*\sfilter=lfs\b/m;

async function largeFilesOfGit(
  { folder, program, operands }: ToolCall,
  { job, reader }: NeedSearch,
): Promise<OutsideNeed | null> {
  for (const above of projectFoldersFrom(folder, job)) {
    const attributes = (await reader.text(join(above, '.gitattributes'))) ?? '';
    const isUsed =
      LFS_FILTER.test(attributes) ||
      (await reader.names(join(above, '.git/lfs/objects'))).length > 0;
    const call = `${program} ${operands[0] ?? ''}`;
    if (isUsed) return { text: `\`${call}\` needs what git-lfs keeps in .git/lfs of this machine` };
  }
  return null;
}

const FETCHED_BY_SSH = /\[url "(?:ssh:|[\w.-]+@)[^[]*?\binsteadOf\s*=\s*"?https:\/\/([^\s"]+)/gi;
const REQUIRED_MODULE = /(?<!\S)\S+(?= v\d)/g;

/**
 * Git may be told to fetch `https://host/…` by ssh. That counts only for modules that come from no
 * proxy.
 */
async function modulesBySsh({ folder }: ToolCall, search: NeedSearch): Promise<OutsideNeed | null> {
  const { job, reader, env } = search;
  if (!hasSshAgent(search)) return null;

  const gitSettings = (await reader.text(`${env['HOME']}/.gitconfig`)) ?? '';
  const startsBySsh = [...gitSettings.matchAll(FETCHED_BY_SSH)].map(([, start = '']) => start);
  if (startsBySsh.length === 0) return null;

  const startsWithoutProxy = await modulesWithoutProxy(search);
  const manifests = await Promise.all(
    projectFoldersFrom(folder, job).map((above) => reader.text(join(above, 'go.mod'))),
  );
  const required = manifests.join('\n').match(REQUIRED_MODULE) ?? [];

  const isNeeded = required.some(
    (one) => beginsWithAny(one, startsBySsh) && beginsWithAny(one, startsWithoutProxy),
  );
  return isNeeded ? { text: `go.mod names a module that your git fetches ${BY_AGENT}` } : null;
}

const beginsWithAny = (text: string, starts: readonly string[]): boolean =>
  starts.some((start) => text.startsWith(start));

/** The beginnings of the paths of those modules that Go fetches from their own repositories. */
async function modulesWithoutProxy({ reader, env }: NeedSearch): Promise<string[]> {
  const texts = await Promise.all(settingsPaths(GO_SETTINGS, env).map((path) => reader.text(path)));
  const goSettings = texts.find((text) => text !== null) ?? '';
  const valueOf = (name: string): string =>
    env[name] ?? new RegExp(`^${name}=(.*)`, 'm').exec(goSettings)?.[1] ?? '';
  const startOfAnyModule = '';
  if (valueOf('GOPROXY').startsWith('direct')) return [startOfAnyModule];

  const patterns = (valueOf('GONOPROXY') || valueOf('GOPRIVATE')).match(/[^,]+/g) ?? [];
  return patterns.map((pattern) => pattern.replace(/\*.*/, ''));
}

/**
 * A `node_modules` above the project counts if the project has none, or if it supplies a missing
 * dependency.
 */
async function packagesAbove(call: ToolCall, search: NeedSearch): Promise<OutsideNeed | null> {
  const { job, reader } = search;
  const candidates = withParents(call.folder).map((folder) => join(folder, 'node_modules'));
  const stores = await existingAmong(candidates, reader);
  const ownStores = stores.filter((store) => isInProject(job, store));
  const storesAbove = stores.filter((store) => !isInProject(job, store));
  if (storesAbove.length === 0) return null;

  const wanted = [...(await dependenciesOf(call.folder, search)), `.bin/${call.name}`];
  const repository = await repositoryAt(call.folder, reader);
  for (const store of storesAbove) {
    const isOfCheckout =
      repository?.shared === join(dirname(store), '.git') && repository.own !== repository.shared;
    const needOf = (path: string): OutsideNeed => ({
      ...needOfFileAbove(call.name, path, job),
      ...(isOfCheckout && { packagesOfCheckout: relative(repository.workTreeRoot, store) }),
    });
    if (ownStores.length === 0 && (await hasPackages(store, reader))) return needOf(store);

    for (const name of wanted) {
      const inProject = await existingAmong(
        ownStores.map((one) => join(one, name)),
        reader,
      );
      const path = join(store, name);
      if (inProject.length === 0 && (await reader.exists(path))) return needOf(path);
    }
  }
  return null;
}

const hasPackages = async (store: string, reader: SmallFileReader): Promise<boolean> =>
  (await reader.names(store)).some((name) => !name.startsWith('.'));

const DEPENDENCY_LIST = /(?<="\w*[dD]ependencies"\s*:\s*\{)[^}]*/g;
const JSON_KEY = /(?<=")[^"]+(?="\s*:)/g;

async function dependenciesOf(folder: string, { job, reader }: NeedSearch): Promise<string[]> {
  const manifests = await Promise.all(
    projectFoldersFrom(folder, job).map((one) => reader.text(join(one, 'package.json'))),
  );
  const lists = manifests.join('').match(DEPENDENCY_LIST) ?? [];
  return (lists.join('').match(JSON_KEY) ?? []).slice(0, DEPENDENCIES_MAX);
}
