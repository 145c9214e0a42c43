// Reads and checks `.meshwork.toml`, the settings of one project.
import { join } from 'node:path';
import { z } from 'zod';
import { err, MeshError, ok, type Result } from '../../util/index.ts';
import { SYNC_GLOBS_MAX } from '../../protocol/jobs/job-spec.ts';
import {
  GLOB_CHARS_MAX,
  LOCK_NAME,
  LOCK_NAME_TEXT,
  LOCKS_MAX,
  OUTPUT_GLOBS_MAX,
  PROJECT_CLASSES_MAX,
} from '../../protocol/limits.ts';
import { TREE_PATH_BYTES_MAX } from '../../protocol/sync/file-limits.ts';
import { PREPARE_INPUTS_MAX } from '../../protocol/sync/tree-session.ts';
import { patternFaults } from '../../settings/rules/command-pattern.ts';
import { describeFault, type KnownSettings, shownValue } from '../../settings/setting-faults.ts';
import { maySet, parseSettingsBytes, readUserSettingsFile } from '../../settings/toml-file.ts';

/**
 * The settings file in a project's root. It is sent to nodes, but their changes to it wait for
 * `meshwork apply`.
 */
export const PROJECT_SETTINGS_NAME = '.meshwork.toml';
/** The limit for all lines of `prepare.run` together, because they run as one step. */
const RUN_CHARS_MAX = 8000;
const RUN_LINES_MAX = 32;

/** Whether a glob contains `..`. No path relative to the project's root can match it. */
export const hasDotDot = (glob: string): boolean =>
  glob.replace(/^!/, '').split('/').includes('..');

/** Holds for each setting the words that complete "must be …" in a message about a wrong value. */
const accepts = z.registry<{ readonly text: string }>();

const line = z
  .string()
  .max(RUN_CHARS_MAX)
  .refine((text) => text.trim() !== '' && !text.includes('\0'));
const pathInProject = z
  .string()
  .min(1)
  .max(TREE_PATH_BYTES_MAX)
  .refine(
    (text) => !text.includes('\0') && !text.startsWith('/') && !text.split('/').includes('..'),
  );
const glob = z
  .string()
  .min(1)
  .max(GLOB_CHARS_MAX)
  .refine((text) => !text.includes('\0') && !hasDotDot(text));

const paths = z
  .array(pathInProject)
  .max(PREPARE_INPUTS_MAX)
  .default([])
  .register(accepts, {
    text: `a list of at most ${PREPARE_INPUTS_MAX} paths relative to this file, without ".."`,
  });
const globListSchema = (countMax: number) =>
  z
    .array(glob)
    .max(countMax)
    .default([])
    .register(accepts, {
      text: `a list of at most ${countMax} globs relative to this file, without ".."`,
    });

const run = z
  .union([
    z.literal(false),
    line.transform((text) => [text]),
    z
      .array(line)
      .min(1)
      .max(RUN_LINES_MAX)
      .refine((lines) => lines.join('\n').length <= RUN_CHARS_MAX),
  ])
  .nullable()
  .default(null)
  .register(accepts, {
    text: `false, a shell line, or a list of at most ${RUN_LINES_MAX} (${RUN_CHARS_MAX} characters together)`,
  });

const splitSetting = (text: string, schema: z.ZodType<string> = line) =>
  schema.nullable().default(null).register(accepts, { text });

const locks = z
  .record(
    z.string().regex(LOCK_NAME),
    z.array(z.string()).refine((patterns) => patternFaults(patterns).length === 0),
  )
  .refine((table) => Object.keys(table).length <= LOCKS_MAX)
  .default({})
  .register(accepts, {
    text: `a table of at most ${LOCKS_MAX} lines such as db = ["npm test"], each with ${LOCK_NAME_TEXT}`,
  });

const classList = (item: z.ZodType<string>, what: string) =>
  z
    .array(item)
    .max(PROJECT_CLASSES_MAX)
    .default([])
    .register(accepts, { text: `a list of at most ${PROJECT_CLASSES_MAX} ${what}` });
const pattern = z.string().refine((text) => patternFaults([text]).length === 0);

const sections = {
  classes: {
    heavy: classList(line, 'shell lines such as "bin/lint"'),
    bound: classList(pattern, 'commands by their first words, such as "npm run e2e"'),
  },
  prepare: { run, inputs: paths, makes: paths },
  route: {
    // If it is absent, the setting of the machine holds.
    os: z.enum(['same', 'any']).optional().register(accepts, { text: '"same" or "any"' }),
  },
  split: {
    // If it is absent, `init` offers it, and a linked work tree may follow the main one.
    auto: z.boolean().optional().register(accepts, { text: 'true or false' }),
    independent: z.boolean().default(false).register(accepts, { text: 'true or false' }),
    list: splitSetting('a shell line that prints one unit on each line'),
    run: splitSetting('a shell line with {} in the place of the units', line.includes('{}')),
    command: splitSetting('the command that list and run stand for, as it is typed'),
    junit: splitSetting('a path relative to this file, without ".."', pathInProject),
  },
  ship: {
    ignored: globListSchema(SYNC_GLOBS_MAX),
    include: globListSchema(SYNC_GLOBS_MAX),
    exclude: globListSchema(SYNC_GLOBS_MAX),
    git: z.boolean().default(true).register(accepts, { text: 'true or false' }),
  },
};
const topLevel = { outputs: globListSchema(OUTPUT_GLOBS_MAX), locks };

const projectSettingsSchema = z.strictObject({
  ...topLevel,
  classes: z.strictObject(sections.classes).prefault({}),
  prepare: z.strictObject(sections.prepare).prefault({}),
  route: z.strictObject(sections.route).prefault({}),
  split: z.strictObject(sections.split).prefault({}),
  ship: z.strictObject(sections.ship).prefault({}),
});

/**
 * The settings in `.meshwork.toml` of a project's root, with all defaults filled in. Texts are
 * Unicode, not bytes.
 */
export type ProjectSettings = z.infer<typeof projectSettingsSchema>;

const schemas = [
  ...Object.entries<z.ZodType>(topLevel),
  ...Object.entries(sections).flatMap(([section, keys]) =>
    Object.entries(keys).map(([key, schema]): [string, z.ZodType] => [`${section}.${key}`, schema]),
  ),
];
const KNOWN: KnownSettings = {
  accepts: new Map(schemas.map(([name, schema]) => [name, accepts.get(schema)?.text ?? ''])),
  sections: Object.keys(sections),
  kind: 'a setting of a project',
};
export const PROJECT_SETTING_NAMES: readonly string[] = [...KNOWN.accepts.keys()];

/**
 * Reads `.meshwork.toml` in a project's root, if there is one.
 * @throws MeshError `bad_config` with what is wrong
 */
export async function readProjectSettings(root: string): Promise<ProjectSettings> {
  const settings = await checkProjectSettings(root);
  if (settings.ok) return settings.value;
  throw refusalFor(settings.error);
}

export const SETTINGS_REMEDY =
  'Correct it and try again: config/meshwork-project.example.toml of the package shows every setting';

const refusalFor = (what: string): MeshError =>
  new MeshError('bad_config', `${what} Nothing was sent or run. ${SETTINGS_REMEDY}`);

/**
 * Reads the locks, which every job of a project needs, also one that sends no files and so needs no
 * other setting.
 * @returns the fault instead, if the settings have one and no locks: such a job can run, and is
 *   told
 * @throws MeshError `bad_config` if settings with a fault may have locks
 */
export async function readProjectLocks(
  root: string,
): Promise<Result<ProjectSettings['locks'], string>> {
  const settings = await checkProjectSettings(root);
  if (settings.ok) return ok(settings.value.locks);
  if (await maySet(join(root, PROJECT_SETTINGS_NAME), 'locks')) throw refusalFor(settings.error);
  return settings;
}

/**
 * Like `readProjectSettings`, but gives a fault as a sentence that does not say what became of a
 * command.
 */
export async function checkProjectSettings(root: string): Promise<Result<ProjectSettings, string>> {
  const file = join(root, PROJECT_SETTINGS_NAME);
  const read = await readUserSettingsFile(file);
  if (!read.ok) return fault(read.error);

  const values = read.value ?? {};
  // A decoder puts U+FFFD where bytes are not UTF-8, and such a name would match no file.
  if (JSON.stringify(values).includes('\uFFFD'))
    return fault(`${file} is not saved as UTF-8: it has letters that can't be read`);

  const parsed = projectSettingsSchema.safeParse(values);
  if (!parsed.success)
    return fault(`${file}: ${describeFault(parsed.error.issues, values, KNOWN)}`);

  const problem = missingCompanionSetting(parsed.data);
  return problem === null ? ok(parsed.data) : fault(`${file}: ${problem}`);
}

/** Describes a setting that is of no use without another one; null if there is none. */
function missingCompanionSetting({ prepare, split }: ProjectSettings): string | null {
  const describesTestRunner = (split.list ?? split.run ?? split.junit ?? split.command) !== null;
  if (describesTestRunner && (split.list === null || split.run === null))
    return 'a runner in [split] needs both split.list and split.run';
  if (prepare.run === null && prepare.makes.length > 0)
    return `prepare.makes = ${shownValue(prepare.makes)} needs prepare.run: what makes it?`;
  return null;
}

const fault = (what: string): Result<never, string> => err(/[.?]$/.test(what) ? what : `${what}.`);

/** Whether these settings may say which files are sent. If they can't be parsed, they may. */
export function mayChooseSentFiles(bytes: string): boolean {
  const values = parseSettingsBytes(PROJECT_SETTINGS_NAME, bytes);
  return !values.ok || 'ship' in values.value;
}
