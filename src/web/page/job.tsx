// The dialog that shows one job: its result, output, changed files and timing, with buttons to
// cancel, rerun or undo.
import type { JSX } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { formatDuration, formatSize, messageOf } from '../../util/index.ts';
import type { Act, Requests } from '../api-types.ts';
import type { JobPort, JobRecord } from '../../protocol/job-record.ts';
import { mapFields, RESULT_FIELDS, type ResultType } from '../../protocol/result-fields.ts';
import { Output } from './output.tsx';
import { clockText, linkTo, Message, Paragraph, Sign, tookText } from './parts.tsx';
import { callApi, POLL_MS, usePolling } from './server.tsx';
import type { DiffFile, DiffReport } from '../../protocol/control-reports.ts';

const PATCH_LINES_MAX = 2000;
const FILES_OPEN_MAX = 5;
const STATES: Readonly<Record<DiffFile['state'], string>> = {
  applied: 'came home',
  held: 'held back',
  conflict: 'conflict: this version lost',
  undone: 'taken back',
};

const AGENTS = new Map(
  Object.entries({ claude: 'Claude Code', codex: 'Codex', mcp: 'an MCP client' }),
);

function submitterOf({ session = '', origin, batch }: JobRecord): string {
  const [kind = ''] = session.split(':');
  const agent = AGENTS.get(kind);
  if (agent !== undefined) return `an agent (${agent}) at ${origin}`;
  const terminal = session.startsWith('pts/') ? `a terminal (${session})` : 'a terminal or script';
  const who = kind === 'page' ? 'this page' : terminal;
  return `${batch === undefined ? '' : 'a batch (map) of '}${who} at ${origin}`;
}

function stepsOf(record: JobRecord): (readonly [string, number])[] {
  const { trace, queue_ms: queueMs, sync_ms: syncMs, duration_ms: durationMs } = record;
  const steps = [
    ['finding a machine', (trace?.reading_ms ?? 0) + (trace?.choosing_ms ?? 0)],
    ['waiting for a slot', trace === undefined ? queueMs : trace.waiting_ms],
    ['sending files', trace === undefined ? syncMs : trace.sending_ms],
    ['preparing dependencies', trace?.preparing_ms],
    ['starting', trace?.starting_ms],
    ['running', trace?.running_ms ?? durationMs],
    ['bringing changes back', trace?.returning_ms],
  ] as const;
  return steps.flatMap(([what, ms = 0]) => (ms >= 1 ? [[what, ms] as const] : []));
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

function Facts({ record }: { readonly record: JobRecord }): JSX.Element {
  const steps = stepsOf(record);
  const wholeMs = steps.reduce((sum, [, ms]) => sum + ms, 0);
  const facts = [
    ['Project', record.project ?? record.cwd],
    ['Asked by', `${submitterOf(record)}, ${clockText(record.submitted_ms, Date.now())}`],
    ...Object.values(
      mapFields(
        RESULT_FIELDS,
        ({ label, type }, name) => [label, factText(type, record[name])] as const,
      ),
    ),
    ['Job', record.job],
  ] as const;
  return (
    <>
      <dl>
        {facts.map(
          ([name, text]) =>
            name &&
            text && (
              <>
                <dt>{name}</dt>
                <dd>{name === 'Why there' ? <Message text={text} /> : text}</dd>
              </>
            ),
        )}
      </dl>
      <h3>Where its time went</h3>
      <table class="gains">
        <tbody>
          {steps.map(([what, ms]) => (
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

function Patch({
  path,
  state,
  patch,
  isOpen,
}: DiffFile & { readonly isOpen: boolean }): JSX.Element {
  const [isShown, setShown] = useState(isOpen);
  const all = isShown ? patch.trimEnd().split('\n') : [];
  const firstHunk = all.findIndex((line) => line.startsWith('@@'));
  const lines = all.slice(Math.max(0, firstHunk));
  const kindOf = (line: string): string => {
    if (line.startsWith('+')) return 'added';
    return line.startsWith('-') ? 'removed' : '';
  };
  return (
    <details open={isShown} onToggle={(event) => setShown(event.currentTarget.open)}>
      <summary>
        <code>{path}</code> <span class={`badge ${state}`}>{STATES[state]}</span>
      </summary>
      <pre class="patch" tabIndex={0}>
        {lines.slice(0, PATCH_LINES_MAX).map((line) => (
          <div class={kindOf(line)}>{line}</div>
        ))}
        {lines.length > PATCH_LINES_MAX && <i>{lines.length - PATCH_LINES_MAX} more lines</i>}
      </pre>
    </details>
  );
}

function Changes({
  record,
  diff,
}: {
  readonly record: JobRecord;
  readonly diff: DiffReport | null;
}): JSX.Element {
  const shown = new Set(diff?.files.map(({ path }) => path));
  const lists = [
    ['Came home', record.changes?.returned],
    ['Deleted', record.changes?.deleted],
    ['In conflict', record.changes?.conflicts],
    ['Held back', record.changes?.held_back],
    ['Left there', record.changes?.left_there.map(({ path }) => path)],
  ] as const;
  const others = lists
    .map(([what, paths = []]) => [what, paths.filter((path) => !shown.has(path))] as const)
    .filter(([, paths]) => paths.length > 0);
  const ranAtHome = record.executed_on_id === record.origin_id;
  const noneFromTree =
    record.state === 'finished' ? 'Nothing.' : 'That is known when it has ended.';
  const none = ranAtHome
    ? 'It ran in the project itself, so meshwork has no record of that.'
    : noneFromTree;
  return (
    <>
      <h3>What it changed</h3>
      {diff?.git.map((line) => (
        <p>{line}</p>
      ))}
      {diff?.files.map((file, at) => (
        <Patch key={`${file.state} ${file.path}`} {...file} isOpen={at < FILES_OPEN_MAX} />
      ))}
      {diff !== null && diff.more > 0 && (
        <p class="dim">
          <code>meshwork diff {record.job}</code> shows {diff.more} more files.
        </p>
      )}
      {others.map(([what, paths]) => (
        <p>
          <b>{what}:</b> <code>{paths.join(', ')}</code>
        </p>
      ))}
      {diff === null && others.length > 0 && (
        <p class="dim">
          The files are at {record.origin}. There, <code>meshwork diff {record.job}</code> shows the
          differences, and <code>undo</code> and <code>apply</code> work.
        </p>
      )}
      {others.length + shown.size + (diff?.git.length ?? 0) === 0 && <p class="dim">{none}</p>}
    </>
  );
}

/**
 * Polls a job's record until it has finished, and fetches its diff if the job's project is at this
 * node.
 */
function useJob(id: string, self: string) {
  const [info, setInfo] = useState<Requests['job'][1] | null>(null);
  const [diff, setDiff] = useState<DiffReport | null>(null);
  const [round, setRound] = useState(0);
  const diffReason = useRef('');
  const fault = usePolling(async () => {
    const answer = await callApi('job', { job: id });
    setInfo(answer);
    const { state, notices, origin_id: origin, executed_on_id: node } = answer.record;
    // The diff costs too much to fetch at every poll. A new conflict or held change always comes
    // with a notice.
    const reason = JSON.stringify([round, state, notices]);
    if (origin === self && node !== null && node !== self && reason !== diffReason.current) {
      setDiff(await callApi('diff', { job: id }));
      diffReason.current = reason;
    }
    return state === 'finished' ? null : POLL_MS;
  }, [round, self]);
  return { info, diff, fault, reload: (): void => setRound(round + 1) };
}

/**
 * Shows one job in a dialog above the page.
 * @param self the id of this node
 */
export function Job({ id, self }: { readonly id: string; readonly self: string }): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null);
  const { info, diff, fault, reload } = useJob(id, self);
  useLayoutEffect(() => {
    const shown = dialog.current;
    shown?.showModal();
    // A dialog gives the focus back only if it is closed. The browser's Back button would merely
    // remove it.
    return () => shown?.close();
  }, []);
  const { record, row } = info ?? {};
  const close = (): void => dialog.current?.close();
  const onClose = (): void => {
    if (location.hash !== linkTo({ id })) return;
    history.pushState(null, '', '/');
    window.dispatchEvent(new HashChangeEvent('hashchange'));
  };
  return (
    <dialog
      ref={dialog}
      aria-label="Job"
      onClose={onClose}
      onClick={(event) => event.target === dialog.current && close()}
    >
      <div class="job">
        <header>
          <h2>
            {row !== undefined && <Sign result={row.result} />}{' '}
            <code>{record?.command ?? `Job ${id}`}</code>
          </h2>
          <button onClick={close}>Close</button>
        </header>
        {fault !== null && <Paragraph kind="fault" text={fault} />}
        {info !== null && record !== undefined && row !== undefined && (
          <>
            <p class={`verdict ${row.result}`}>
              <b>{row.result === 'ok' ? 'succeeded' : row.result}</b>
              {row.text !== row.result && (
                <>
                  : <Message text={row.text} />
                </>
              )}{' '}
              <span class="dim">{row.startMs !== null && `· ${tookText(row, Date.now())}`}</span>
            </p>
            {[record.error?.message ?? [], record.notices].flat().map((text) => (
              <Paragraph kind="notice" text={text} />
            ))}
            <Buttons info={info} diff={diff} isOwn={record.origin_id === self} onDone={reload} />
            {record.attempt > 0 && <Output key={record.attempt} job={record.job} />}
            <Changes record={record} diff={diff} />
            <Facts record={record} />
          </>
        )}
      </div>
    </dialog>
  );
}

/**
 * The most conflicts that get a "Take the version that lost" button. Once one is applied, the next
 * gets its own.
 */
const LOSERS_SHOWN_MAX = 10;

/**
 * Ignores the second click of a double click, since another button may have replaced this one in
 * between.
 */
const onFirstClick =
  (act: () => unknown) =>
  ({ detail: clicks }: MouseEvent): void =>
    void (clicks <= 1 && act());

/**
 * Asks to confirm "Run again". That button must not act at once, since it replaces "Cancel" when a
 * job ends.
 */
function ConfirmRerun({
  record,
  run,
}: {
  readonly record: JobRecord;
  readonly run: () => unknown;
}): JSX.Element {
  const { command, again, executed_on: node } = record;
  return (
    <div class="box question">
      <pre>{command}</pre>
      <p>
        This runs in the background, in <code>{again?.cwd}</code> with the files as they are now,{' '}
        {again?.node === null ? 'on a machine that meshwork chooses' : `on ${node ?? again?.node}`}.
        It gets no input, and the variables of the shell that runs <code>meshwork ui</code>, which
        may differ from those of the first run.
        {again?.activated && (
          <>
            {' '}
            The virtual environment <code>{again.activated.folder}</code> is active, as it was then.
          </>
        )}
      </p>
      <button onClick={onFirstClick(run)}>Run it</button>
    </div>
  );
}

interface ButtonsProps {
  readonly info: Requests['job'][1];
  readonly diff: DiffReport | null;
  /** The job was submitted at this node. */
  readonly isOwn: boolean;
  readonly onDone: () => void;
}

function Buttons({ info: { record, digest }, diff, isOwn, onDone }: ButtonsProps): JSX.Element {
  // The messages from the last action; null while the server carries one out.
  const [messages, setMessages] = useState<readonly string[] | null>([]);
  const [isAsking, setAsking] = useState(false);
  const act = async (
    action: Act['action'],
    more: { readonly path?: string } = {},
  ): Promise<void> => {
    setMessages(null);
    setAsking(false);
    const failed = (error: unknown) => ({ job: record.job, lines: [messageOf(error)] });
    const { job, lines } = await callApi('act', {
      job: record.job,
      action,
      seen: digest,
      ...more,
    }).catch(failed);
    setMessages(lines);
    if (job === record.job) onDone();
    else location.hash = linkTo({ id: job });
  };
  const has = (...states: DiffFile['state'][]): boolean =>
    diff?.files.some(({ state }) => states.includes(state)) === true;
  const isFinished = record.state === 'finished';
  const losers = new Set(
    diff?.files.flatMap(({ state, path }) => (state === 'conflict' ? [path] : [])),
  );
  const offered = [
    ['cancel', 'Cancel', !isFinished, 'Ends its processes.'],
    [
      'again',
      'Run again…',
      isFinished && isOwn && record.again !== undefined,
      'Shows what would run, and where.',
    ],
    [
      'apply',
      'Apply',
      has('held', 'undone'),
      'Brings the changes that were held back or taken back.',
    ],
    [
      'undo',
      'Undo',
      has('applied') || (diff?.git.length ?? 0) > 0,
      'Takes its changes back. Apply brings them again.',
    ],
  ] as const;
  return (
    <>
      <div class="tools">
        {offered.map(
          ([action, label, isOffered, help]) =>
            isOffered && (
              <button
                key={action}
                title={help}
                disabled={messages === null}
                onClick={onFirstClick(() =>
                  action === 'again' ? setAsking(!isAsking) : act(action),
                )}
              >
                {label}
              </button>
            ),
        )}
      </div>
      {[...losers].slice(0, LOSERS_SHOWN_MAX).map((path) => (
        <p key={path}>
          <button
            disabled={messages === null}
            onClick={onFirstClick(() => act('apply', { path: `${diff?.root}/${path}` }))}
          >
            Take the version that lost
          </button>{' '}
          <code>{path}</code>
        </p>
      ))}
      {isAsking && <ConfirmRerun record={record} run={() => act('again')} />}
      <div role="status">
        {messages?.map((line) => (
          <Paragraph text={line} />
        ))}
      </div>
    </>
  );
}
