/** The types that clients may use. This file keeps the control API's validation code out of them. */
export type { Changes, LeftThere } from '../protocol/sync/changes.ts';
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
} from '../protocol/control-socket.ts';
export { LOAD_FIELDS, REPORTED_LOAD_NAMES } from '../protocol/load-fields.ts';
export type { Check } from '../protocol/doctor.ts';
export type { LoadSample, LogRead, LogStream } from '../protocol/job-query.ts';
export type { Away, JobRecord } from '../protocol/job-record.ts';
export type { JobTrace } from '../protocol/job-record.ts';
export type { Steered, Steering } from '../protocol/steering.ts';
export type { StopSignal } from '../protocol/jobs.ts';
export type { Command, JobSpec, Requirements, SyncSpec, Target, TerminalSize } from '../protocol/job-spec.ts';
