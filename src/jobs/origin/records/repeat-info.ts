// What a record says about how to submit its job again.
import { hasRequirements } from '../../../commands/rules/placement-request.ts';
import { isInheritedVariable } from '../../../protocol/jobs/inherited-variables.ts';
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
  if (!hasOnlyPlainOptions(spec)) return undefined;

  const activated = activatedVenvOf(environment ?? {});
  return {
    cwd,
    node: namedNodeOf(target, origin.id),
    timeout_ms: spec.timeout_ms,
    ...(activated !== undefined && { activated }),
  };
}

export const withoutRepeatInfo = (record: JobRecord): JobRecord => ({
  ...record,
  again: undefined,
});

function hasOnlyPlainOptions(spec: JobSpec): boolean {
  const { requires, sync, env, locks = [] } = spec;
  if (hasRequirements(requires) || sync === null || !isPlainSync(sync)) return false;
  if (spec.named_env !== undefined || !Object.keys(env).every(isInheritedVariable)) return false;
  return locks.length === 0 && spec.shell === undefined && spec.ports !== 'none';
}

function isPlainSync({ root, include, exclude, outputs, returns, clean }: SyncSpec): boolean {
  const hasPatterns = [include, exclude, outputs].some((patterns) => patterns.length > 0);
  return root == null && !hasPatterns && returns && !clean;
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
