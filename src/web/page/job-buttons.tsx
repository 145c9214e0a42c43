// The buttons in the dialog of one job: to cancel it, run it again, or apply or undo its changes.
import type { JSX } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { messageOf } from '../../util/index.ts';
import type { Act, ActResult, JobDetails, Row } from '../api-types.ts';
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import { JobLink, linkTo, Message, Paragraph } from './elements.tsx';
import { callApi } from './server.tsx';
import type { DiffReport, UndoQuestion } from '../../protocol/control-reports.ts';

/**
 * The most conflicts that get a "Take the version that lost" button. Once one is applied, the next
 * gets its own.
 */
const LOSERS_SHOWN_MAX = 10;
const ASKED_AGAIN = 'Nothing was taken back, since the list of jobs has changed meanwhile.';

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

interface ConfirmUndoProps {
  readonly question: UndoQuestion;
  readonly rows: readonly Row[];
  readonly onYes: () => unknown;
  readonly onNo: () => unknown;
}

/** Asks before Undo takes back changes that other jobs may have made. */
function ConfirmUndo({ question, rows, onYes, onNo }: ConfirmUndoProps): JSX.Element {
  const { changed, others, more } = question;
  const isOne = others.length === 1;
  const linkOf = (id: string): JSX.Element => {
    const row = rows.find((one) => one.id === id);
    if (row !== undefined) return <JobLink row={row} />;
    return (
      <a href={linkTo({ id })}>
        <Message text={`Job ${id}`} />
      </a>
    );
  };

  return (
    <div class="box question">
      <p>
        <b>Take back these changes?</b> <code>{changed}</code>
      </p>
      <p>
        Some of them may be the work of {isOne ? 'this job' : 'these jobs'}, which ran in the same
        copy of the project. {isOne ? 'Its' : 'Their'} other changes stay.
      </p>
      {others.map(linkOf)}
      {more > 0 && <p class="dim">and {more} more</p>}
      <div class="tools">
        <button onClick={onFirstClick(onYes)}>Take the changes back</button>
        <button onClick={onFirstClick(onNo)}>Keep the changes</button>
      </div>
    </div>
  );
}

interface Offer {
  readonly action: Act['action'];
  readonly label: string;
  readonly help: string;
  readonly isOffered: boolean;
}

function offersFor(record: JobRecord, diff: DiffReport | null, isOwn: boolean): Offer[] {
  const isFinished = record.state === 'finished';

  const offers: Offer[] = [
    { action: 'cancel', label: 'Cancel', help: 'Ends its processes.', isOffered: !isFinished },
    {
      action: 'again',
      label: 'Run again…',
      help: 'Shows what would run, and where.',
      isOffered: isFinished && isOwn && record.again !== undefined,
    },
    {
      action: 'apply',
      label: 'Apply',
      help: 'Brings the changes that were held back or taken back.',
      isOffered: diff?.can_apply === true,
    },
    {
      action: 'undo',
      label: 'Undo',
      help: 'Takes its changes back. Apply brings them again.',
      isOffered: diff?.can_undo === true,
    },
  ];
  return offers.filter(({ isOffered }) => isOffered);
}

interface ButtonsProps {
  readonly info: JobDetails;
  readonly diff: DiffReport | null;
  readonly rows: readonly Row[];
  /** The job was submitted at this node. */
  readonly isOwn: boolean;
  readonly onDone: () => void;
}

export function Buttons({
  info: { record, digest },
  diff,
  rows,
  isOwn,
  onDone,
}: ButtonsProps): JSX.Element {
  // The messages from the last action; null while the server carries one out.
  const [messages, setMessages] = useState<readonly string[] | null>([]);
  const [isConfirmingRerun, setConfirmingRerun] = useState(false);
  const [question, setQuestion] = useState<UndoQuestion | null>(null);
  const group = useRef<HTMLDivElement>(null);

  const closeQuestions = (): void => {
    // The pressed button is disabled or goes, so it would lose the focus. The one that takes its
    // place must not get that, since a second Enter would revert an Undo.
    group.current?.focus({ preventScroll: true });
    setConfirmingRerun(false);
    setQuestion(null);
  };

  const act = async (
    action: Act['action'],
    more: Pick<Act, 'path' | 'consent'> = {},
  ): Promise<void> => {
    closeQuestions();
    setMessages(null);

    const failed = (error: unknown): ActResult => ({ job: record.job, lines: [messageOf(error)] });
    const {
      job,
      lines,
      question: asked,
    } = await callApi('act', {
      job: record.job,
      action,
      seen: digest,
      ...more,
    }).catch(failed);

    const isAskedAgain = asked !== undefined && more.consent !== undefined;
    setMessages(isAskedAgain ? [ASKED_AGAIN] : lines);
    setQuestion(asked ?? null);
    if (job === record.job) onDone();
    else location.hash = linkTo({ id: job });
  };

  const choose = (action: Act['action']): unknown =>
    action === 'again' ? setConfirmingRerun(!isConfirmingRerun) : act(action);
  const isActing = messages === null;
  const losers = new Set(
    diff?.files.flatMap(({ state, path }) => (state === 'conflict' ? [path] : [])),
  );

  return (
    <div class="buttons" ref={group} tabIndex={-1} role="group" aria-label="Actions">
      <div class="tools">
        {offersFor(record, diff, isOwn).map(({ action, label, help }) => (
          <button
            key={action}
            title={help}
            disabled={isActing}
            onClick={onFirstClick(() => choose(action))}
          >
            {label}
          </button>
        ))}
      </div>
      {[...losers].slice(0, LOSERS_SHOWN_MAX).map((path) => (
        <p key={path}>
          <button
            disabled={isActing}
            onClick={onFirstClick(() => act('apply', { path: `${diff?.root}/${path}` }))}
          >
            Take the version that lost
          </button>{' '}
          <code>{path}</code>
        </p>
      ))}
      {isConfirmingRerun && <ConfirmRerun record={record} run={() => act('again')} />}
      <div role="status">
        {messages?.map((line) => (
          <Paragraph text={line} />
        ))}
        {question !== null && (
          <ConfirmUndo
            question={question}
            rows={rows}
            onYes={() => act('undo', { consent: question.consent })}
            onNo={closeQuestions}
          />
        )}
      </div>
    </div>
  );
}
