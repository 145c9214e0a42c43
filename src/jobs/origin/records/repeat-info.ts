import { hasRequirements } from '../../../commands/rules/placement-request.ts';
import { isInheritedVariable } from '../../../protocol/jobs/inherited-variables.ts';
import type { ByOption } from '../../../protocol/jobs/job-options.ts';
import { type JobRecord, VENV_VARIABLES } from '../../../protocol/jobs/job-record.ts';
import {
  type ClientEnvironment,
  type JobSpec,
  PATH_CHARS_MAX,
  type SyncSpec,
} from '../../../protocol/jobs/job-spec.ts';
import type { NodeId } from '../../../util/index.ts';
import type { JobFacts } from './record-context.ts';

type RepeatInfo = NonNullable<JobRecord['again']>;

/** What is needed besides the command; undefined if the job had special variables or options. */
export function repeatInfoOf({ spec, origin, environment }: JobFacts): RepeatInfo | undefined {
  const { cwd, target } = spec;
  // A repeat of a compared run would change the project.
  if (spec.compared || !hasOnlyPlainOptions(spec)) return undefined;

  return {
    cwd,
    node: namedNodeOf(target, origin.id),
    timeout_ms: spec.timeout_ms,
    activated: activatedVenvOf(environment ?? {}),
  };
}

export const withoutRepeatInfo = (record: JobRecord): JobRecord => ({
  ...record,
  again: undefined,
});

/** A repeat gets these from the record. */
type Kept = 'target' | 'timeout_ms';
/** A repeat runs alone and in the background, and does without these. */
type OfStreams = 'stdin' | 'merge' | 'terminal' | 'durable' | 'unrecorded';
type OfScheduling = 'retries' | 'idempotent' | 'priority' | 'group' | 'in_home';

function hasOnlyPlainOptions(spec: JobSpec): boolean {
  const isPlain: ByOption<boolean, Kept | OfStreams | OfScheduling> = {
    requires: !hasRequirements(spec.requires),
    sync: spec.sync !== null && isPlainSync(spec.sync),
    env: Object.keys(spec.env).every(isInheritedVariable),
    named_env: spec.named_env === undefined,
    locks: (spec.locks ?? []).length === 0,
    shell: spec.shell === undefined,
    ports: spec.ports !== 'none',
  };
  return Object.values(isPlain).every(Boolean);
}

function isPlainSync(sync: SyncSpec): boolean {
  const isPlain: Record<Exclude<keyof SyncSpec, 'live' | 'handed_over'>, boolean> = {
    root: sync.root === null,
    include: sync.include.length === 0,
    exclude: sync.exclude.length === 0,
    outputs: sync.outputs.length === 0,
    returns: sync.returns,
    clean: !sync.clean,
  };
  return Object.values(isPlain).every(Boolean);
}

function namedNodeOf(target: JobSpec['target'], self: NodeId): string | null {
  if (target.kind === 'node') return target.node;
  return target.kind === 'local' ? self : null;
}

function activatedVenvOf(environment: ClientEnvironment): RepeatInfo['activated'] {
  for (const variable of VENV_VARIABLES) {
    const folder = environment[variable] ?? '';
    if (folder !== '' && folder.length <= PATH_CHARS_MAX) return { variable, folder };
  }
  return undefined;
}
