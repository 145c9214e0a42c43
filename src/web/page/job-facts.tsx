// The facts of one job in its dialog: who asked for it, its figures, and where its time went.
import type { JSX } from 'preact';
import { formatDuration, formatSize, sumOf } from '../../util/index.ts';
import type { JobPort, JobRecord } from '../../protocol/jobs/job-record.ts';
import { mapFields, RESULT_FIELDS, type ResultType } from '../../protocol/jobs/result-fields.ts';
import { readPartTitle } from '../../jobs/rules/part-title.ts';
import { clockText, Message } from './elements.tsx';

const AGENTS = new Map(
  Object.entries({ claude: 'Claude Code', codex: 'Codex', mcp: 'an MCP client' }),
);

function submitterOf({ session = '', origin, batch, command }: JobRecord): string {
  const [kind = ''] = session.split(':');
  const agent = AGENTS.get(kind);
  if (agent !== undefined) return `an agent (${agent}) at ${origin}`;
  const terminal = session.startsWith('pts/') ? `a terminal (${session})` : 'a terminal or script';
  const who = kind === 'page' ? 'this page' : terminal;
  if (batch === undefined) return `${who} at ${origin}`;
  const whole = readPartTitle(command) === null ? 'a batch (map)' : 'a split run';
  return `${whole} of ${who} at ${origin}`;
}

/** The steps of the job that took any time. */
function stepsOf(record: JobRecord): { readonly what: string; readonly ms: number }[] {
  const { trace, queue_ms: queueMs, sync_ms: syncMs, duration_ms: durationMs } = record;
  const steps = [
    { what: 'finding a machine', ms: (trace?.reading_ms ?? 0) + (trace?.choosing_ms ?? 0) },
    { what: 'waiting for a slot', ms: trace === undefined ? queueMs : trace.waiting_ms },
    { what: 'sending files', ms: trace === undefined ? syncMs : trace.sending_ms },
    { what: 'preparing dependencies', ms: trace?.preparing_ms },
    { what: 'starting', ms: trace?.starting_ms },
    { what: 'running', ms: trace?.running_ms ?? durationMs },
    { what: 'bringing changes back', ms: trace?.returning_ms },
  ];
  return steps.flatMap(({ what, ms = 0 }) => (ms >= 1 ? { what, ms } : []));
}

const portText = ({ port, node, leads }: JobPort): string =>
  leads === 'there' ? `localhost:${port} leads to ${node}` : `${node}:${port} leads back`;

function factText(type: ResultType, value: unknown): string {
  if (value === undefined || value === null) return '';
  if (type === 'ports') return (value as JobPort[]).map(portText).join(', ');
  if (type === 'bytes') return formatSize(Number(value));
  if (type === 'ms') return formatDuration(Number(value));
  return String(value);
}

interface Fact {
  readonly label: string;
  readonly text: string;
  /** The text is a sentence of meshwork, and no plain value. */
  readonly isMessage?: boolean;
}

/** The facts that have both a label and a value. */
function factsOf(record: JobRecord): Fact[] {
  const ofResult = mapFields(RESULT_FIELDS, ({ label, type }, name) => ({
    label: label ?? '',
    text: factText(type, record[name]),
    isMessage: type === 'message',
  }));
  const submittedAt = clockText(record.submitted_ms, Date.now());
  const facts: Fact[] = [
    { label: 'Project', text: record.project ?? record.cwd ?? '' },
    { label: 'Asked by', text: `${submitterOf(record)}, ${submittedAt}` },
    ...Object.values(ofResult),
    { label: 'Job', text: record.job },
  ];
  return facts.filter(({ label, text }) => label !== '' && text !== '');
}

export function Facts({ record }: { readonly record: JobRecord }): JSX.Element {
  const steps = stepsOf(record);
  const wholeMs = sumOf(steps, ({ ms }) => ms);

  return (
    <>
      <dl>
        {factsOf(record).map(({ label, text, isMessage }) => (
          <>
            <dt>{label}</dt>
            <dd>{isMessage === true ? <Message text={text} /> : text}</dd>
          </>
        ))}
      </dl>
      <h3>Where its time went</h3>
      <table class="gains">
        <tbody>
          {steps.map(({ what, ms }) => (
            <tr>
              <td>{what}</td>
              <td>
                <span class="share" style={{ width: `${(ms / wholeMs) * 100}%` }} />
              </td>
              <td>{formatDuration(ms)}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </>
  );
}
