// What a node says of itself in its signed member record. Load changes more often and is sent in
// heartbeats.
import { z } from 'zod';
import { LOCALE_CHARS_MAX, LOCALES_MAX } from '../limits.ts';
import { type Load, LOAD_FIELDS, LOAD_NAMES, LOAD_TEXT_CHARS_MAX } from './load-fields.ts';
import { nodeNameSchema } from './trust.ts';

export const TOOLS_MAX = 256;
export const LABELS_MAX = 64;
export const GPUS_MAX = 16;
export const CORES_MAX = 4096;
export const SLOTS_MAX = 1024;

export const OS_NAMES = ['linux', 'darwin', 'windows'] as const;
export const ARCH_NAMES = ['x64', 'arm64'] as const;
export const LABEL_KEY = /^[A-Za-z0-9][A-Za-z0-9._/-]{0,62}$/;

const toolName = z.string().min(1).max(64);
const version = z.string().max(64);

/** What `locale -a` lists on a node. It is too long for its record, so other messages carry it. */
export const localesSchema = z.array(z.string().max(LOCALE_CHARS_MAX)).max(LOCALES_MAX);

export const factsSchema = z.object({
  name: nodeNameSchema,
  version,
  os: z.enum(OS_NAMES),
  arch: z.enum(ARCH_NAMES),
  cores: z.number().min(0.01).max(CORES_MAX),
  slots: z.int().min(0).max(SLOTS_MAX),
  memory_bytes: z.number().nonnegative(),
  /**
   * Executables on the PATH of jobs, with their versions. An unknown version is '' and fits any
   * other. Further versions that a version manager has installed are named like `node@22.1.0`.
   */
  tools: z.record(toolName, version).refine((tools) => Object.keys(tools).length <= TOOLS_MAX, {
    message: `more than ${TOOLS_MAX} tools`,
  }),
  labels: z
    .record(z.string().regex(LABEL_KEY), z.string().max(128))
    .refine((labels) => Object.keys(labels).length <= LABELS_MAX, {
      message: `more than ${LABELS_MAX} labels`,
    }),
  gpus: z.array(z.string().max(128)).max(GPUS_MAX),
  on_battery: z.boolean(),
  /** MESHWORK_FACTS_FILE overrides detected or measured values. */
  overridden: z.boolean(),
});
export type Facts = z.infer<typeof factsSchema>;
export type OsName = Facts['os'];
export type ArchName = Facts['arch'];
export const IMAGE_PLATFORMS: Record<ArchName, string> = {
  x64: 'linux/amd64',
  arm64: 'linux/arm64',
};

const loadValues = {
  percent: z.number().min(0).max(100),
  average: z.number().nonnegative(),
  bytes: z.number().nonnegative(),
  count: z.int().nonnegative(),
  flag: z.boolean(),
  text: z.string().max(LOAD_TEXT_CHARS_MAX),
};
const loadShape = Object.fromEntries(
  LOAD_NAMES.map((name) => {
    const field = LOAD_FIELDS[name];
    const schemaOfKind = loadValues[field.kind];
    const schema = 'nullable' in field ? schemaOfKind.nullable() : schemaOfKind;
    return [name, 'optional' in field ? schema.optional() : schema];
  }),
);
export const loadSchema = z.object(
  loadShape as unknown as {
    [K in keyof Load]-?: undefined extends Load[K]
      ? z.ZodOptional<z.ZodType<Exclude<Load[K], undefined>>>
      : z.ZodType<Load[K]>;
  },
);
export type { Load };

/** A node lists a container tool under this name while the tool's engine does not answer. */
export const asBareClient = (tool: string): string => `${tool}-client`;

export const hasBareClient = ({ tools }: Pick<Facts, 'tools'>, tool: string): boolean =>
  Object.hasOwn(tools, asBareClient(tool));

/** Also true for a bare client, whose engine may start at any time. */
export const hasProgram = (facts: Pick<Facts, 'tools'>, tool: string): boolean =>
  Object.hasOwn(facts.tools, tool) || hasBareClient(facts, tool);

export const sharePlatform = (one: Facts, other: Facts | null | undefined): boolean =>
  one.os === other?.os && one.arch === other.arch;
