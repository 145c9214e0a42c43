import { hash } from 'node:crypto';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { runProgram } from '../../platform/run-program.ts';
import type { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import { userFiles } from '../../platform/files/user-files.ts';
import { withParents } from '../../platform/files/with-parents.ts';
import { identitySchema, type JobContext } from '../../protocol/jobs/job-spec.ts';
import {
  type GitSetting,
  INCLUDE_KEY,
  parseGitConfig,
  parseGitConfigList,
  SYSTEM_FILES,
} from '../../protocol/sync/git-config.ts';
import {
  bytesOfText,
  DAY_MS,
  type JobId,
  RecentMap,
  textOfBytes,
  type Variables,
} from '../../util/index.ts';

type Identity = NonNullable<JobContext['identity']>;

const INCLUDES_MAX = 100;
const SHARED_FILES_MAX = 256;
const GIT_MS_MAX = 10_000;
/** Identity files that no job has used for this long are removed. */
const UNUSED_MS_MAX = 30 * DAY_MS;
const OTHERS_EXECUTE_BIT = 0o001;

function systemFiles(env: Variables): string[] {
  if (env['GIT_CONFIG_NOSYSTEM']) return [];
  const named = env['GIT_CONFIG_SYSTEM'];
  return named === undefined ? SYSTEM_FILES : [named];
}

function globalFiles({
  HOME: home = '',
  XDG_CONFIG_HOME: xdg,
  GIT_CONFIG_GLOBAL: named,
}: Variables): string[] {
  return named === undefined
    ? [`${xdg || `${home}/.config`}/git/config`, `${home}/.gitconfig`]
    : [named];
}

/**
 * Reads git's config files in git's order, with every file that they include, whatever the
 * include's condition.
 */
async function readGitSettings(
  files: readonly string[],
  home: string,
  reader: SmallFileReader,
): Promise<GitSetting[]> {
  const settings: GitSetting[] = [];
  let includesLeft = INCLUDES_MAX;

  const read = async (paths: readonly string[]): Promise<void> => {
    const texts = await Promise.all(paths.map(async (path) => reader.text(path)));
    for (const [at, path] of paths.entries()) {
      for (const setting of parseGitConfig(bytesOfText(texts[at] ?? ''))) {
        settings.push(setting);
        if (!INCLUDE_KEY.test(setting.key) || includesLeft === 0) continue;

        includesLeft -= 1;
        const included = textOfBytes(setting.value).replace(/^~(?=\/)/, () => home);
        await read([resolve(dirname(path), included)]);
      }
    }
  };
  await read(files);
  return settings;
}

function identityIn(settings: readonly GitSetting[]): Identity | undefined {
  const nameAndEmail = settings.filter(({ key }) => key === 'user.name' || key === 'user.email');
  const identity = Object.fromEntries(
    nameAndEmail.map(({ key, value }) => [key.slice('user.'.length), textOfBytes(value)]),
  );
  return nameAndEmail.length === 0 ? undefined : identitySchema.safeParse(identity).data;
}

const isConditional = (settings: readonly GitSetting[]): boolean =>
  settings.some(({ key }) => key.startsWith('includeif.'));

/**
 * The caller's git name and email from the system and global settings, not the repository's. Only
 * git can evaluate an `includeIf`, so if the files have one, git is asked.
 */
export async function identityOf(
  env: Variables,
  cwd: string,
  reader: SmallFileReader,
): Promise<Identity | undefined> {
  const files = [...systemFiles(env), ...globalFiles(env)].map((file) => resolve(cwd, file));
  const settings = await readGitSettings(files, env['HOME'] ?? '', reader);
  const ofAnyFile = identityIn(settings);
  if (ofAnyFile === undefined || !isConditional(settings)) return ofAnyFile;
  return askGit(env, cwd);
}

async function askGit(env: Variables, cwd: string): Promise<Identity | undefined> {
  const settings: GitSetting[] = [];
  for (const scope of ['--system', '--global']) {
    const args = ['-C', cwd, 'config', '--list', '-z', '--includes', scope];
    const end = await runProgram({ file: 'git', args, env, timeoutMs: GIT_MS_MAX, isUrgent: true });
    if (end.kind === 'exited') settings.push(...parseGitConfigList(end.stdout.toString('latin1')));
  }
  return identityIn(settings);
}

const quotedForGit = (value: string): string => `"${value.replaceAll(/["\\]/g, String.raw`\$&`)}"`;
const includeSection = (files: readonly string[]): string =>
  `[include]\n${files.map((file) => `\tpath = ${quotedForGit(file)}\n`).join('')}`;

function userSection(identity: Identity): string {
  const lines = Object.entries(identity).map(
    ([key, value]) => `\t${key} = ${quotedForGit(value ?? '')}\n`,
  );
  return `[user]\n${lines.join('')}`;
}

interface IdentityRecipient {
  readonly job: JobId;
  /** What the command gets so far. */
  readonly env: Variables;
  readonly reader: SmallFileReader;
  /** The command uses `git config --global`, which must reach the account's real global file. */
  readonly keepsGlobal: boolean;
}

/**
 * Gives commands their submitter's identity at the rank of a global setting, so that whatever a
 * command or a repository sets wins over it. The identity is written to files, because git's
 * variables for single settings would win over both.
 */
export class IdentityFiles {
  readonly #folder: string;
  readonly #isForOtherAccount: boolean;
  readonly #jobsWithOwnFile = new Set<JobId>();
  /** When each shared file was written last, in wall-clock ms. */
  readonly #writtenMs = new RecentMap<string, number>(SHARED_FILES_MAX);
  #sweptMs = 0;

  constructor(folder: string, isForOtherAccount: boolean) {
    this.#folder = folder;
    this.#isForOtherAccount = isForOtherAccount;
  }

  async variables(
    identity: Identity,
    { job, env, reader, keepsGlobal }: IdentityRecipient,
  ): Promise<Variables> {
    if (env['GIT_CONFIG_GLOBAL'] !== undefined) return {};

    const settings = await readGitSettings(globalFiles(env), env['HOME'] ?? '', reader);
    const ofAccount = identityIn(settings);
    const isSame = ofAccount?.name === identity.name && ofAccount?.email === identity.email;
    if (isSame && !isConditional(settings)) return {};

    mkdirSync(this.#folder, { recursive: true, mode: 0o700 });
    this.#sweepDaily();
    // Git fails on a file that it can't read.
    if (this.#isForOtherAccount && !this.#openToOthers()) return {};

    // The system config ranks lowest. That suffices if the account has no identity, and its global
    // config stays in use.
    const section = userSection(identity);
    if (keepsGlobal || (ofAccount === undefined && !env['GIT_CONFIG_NOSYSTEM']))
      return { GIT_CONFIG_SYSTEM: this.#sharedFile(includeSection(systemFiles(env)) + section) };
    return { GIT_CONFIG_GLOBAL: await this.#writeGlobalFile(job, section, env) };
  }

  ended(job: JobId): void {
    if (this.#jobsWithOwnFile.delete(job)) rmSync(join(this.#folder, job), { force: true });
  }

  /** `git config --global` writes into this file, so no two jobs share one. */
  async #writeGlobalFile(job: JobId, section: string, env: Variables): Promise<string> {
    // Every path begins at `~`, so a test that sets its own HOME finds no identity, just as it
    // would at the origin.
    const realHome = await userFiles.realpath(env['HOME'] ?? '');
    const fromHome = relative(realHome, realpathSync(this.#sharedFile(section)));
    const viaHome = `~/../${basename(realHome)}/${fromHome}`;

    const file = join(this.#folder, job);
    this.#write(file, includeSection([...globalFiles({ ...env, HOME: '~' }), viaHome]));
    this.#jobsWithOwnFile.add(job);
    return file;
  }

  /** A file with this text. It is written anew once a day, so that no sweep takes it for unused. */
  #sharedFile(text: string): string {
    const file = join(this.#folder, hash('sha256', text, 'hex'));
    if (Date.now() - (this.#writtenMs.get(file) ?? 0) > DAY_MS || !existsSync(file)) {
      this.#write(file, text);
      this.#writtenMs.set(file, Date.now());
    }
    return file;
  }

  #write(file: string, text: string): void {
    writeFileSync(`${file}.new`, text);
    chmodSync(`${file}.new`, 0o644);
    renameSync(`${file}.new`, file);
  }

  #sweepDaily(): void {
    if (Date.now() - this.#sweptMs <= DAY_MS) return;
    this.#sweptMs = Date.now();

    for (const name of readdirSync(this.#folder)) {
      const file = join(this.#folder, name);
      if (Date.now() - statSync(file).mtimeMs > UNUSED_MS_MAX) rmSync(file);
    }
  }

  /** @returns false if a folder further up still keeps other accounts out */
  #openToOthers(): boolean {
    for (const folder of [this.#folder, dirname(this.#folder)]) chmodSync(folder, 0o711);
    return withParents(this.#folder).every(
      (folder) => (statSync(folder).mode & OTHERS_EXECUTE_BIT) !== 0,
    );
  }
}
