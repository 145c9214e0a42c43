/** The types that fronts may use. This file keeps the control API's validation code out of them. */
export type { Changes, LeftThere } from '../../wire/changes.ts';
export type {
  ApiResults,
  ApplyReport,
  DiffFile,
  DiffReport,
  ExplainReport,
  GroupEvent,
  InviteReport,
  JobEvent,
  JobsReport,
  ListedJob,
  ListedPort,
  JoinReport,
  LeaveReport,
  NodeReport,
  RunObject,
  SecretsReport,
  SettingsReport,
  StatusReport,
  WorkspacesReport,
} from '../../wire/api.ts';
export { LOAD_FIELDS, TOLD_LOAD_NAMES } from '../../wire/load-fields.ts';
export type { Check } from '../../wire/doctor.ts';
export type { LoadSample, LogRead, LogStream } from '../../wire/job-query.ts';
export type { Away, JobRecord } from '../../wire/job-record.ts';
export type { JobTrace } from '../../wire/job-record.ts';
export type { Steered, Steering } from '../../wire/steering.ts';
export type { StopSignal } from '../../wire/jobs.ts';
export type { Command, JobSpec, Requirements, SyncSpec, Target, TerminalSize } from '../../wire/job-spec.ts';
