/**
 * The types that clients may use. Importing them from here loads none of the control API's
 * validation code.
 */
export type { Changes, LeftThere } from '../protocol/sync/changes.ts';
export type * from '../protocol/control-reports.ts';
export type * from '../protocol/control-requests.ts';
export type { Check } from '../protocol/doctor.ts';
export type { LoadSample, LogStream } from '../protocol/jobs/job-query.ts';
export type { NodeAway, JobRecord, JobTrace } from '../protocol/jobs/job-record.ts';
export type { Steered, Steering } from '../protocol/jobs/steering.ts';
export type { StopSignal } from '../protocol/jobs/jobs.ts';
export type {
  Command,
  JobSpec,
  Requirements,
  SyncSpec,
  Target,
  TerminalSize,
} from '../protocol/jobs/job-spec.ts';
export type { ApiClient } from './api-client.ts';
export type { PlainMethod } from './connection.ts';
export type { JobHandle } from './job-session.ts';
export type { RunReport } from './run-reports.ts';
export type { OutputHandler } from './streams.ts';
export type { Home } from './home-paths.ts';
