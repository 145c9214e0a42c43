import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { messageOf } from '../../util/index.ts';
import type { DiffFile, DiffReport, JobRecord } from '../../client/types.ts';
import type { Requests, Act } from '../api-types.ts';
import { linkTo, Paragraph } from './parts.tsx';
import { ask } from './server.tsx';

/** When one of these is taken, the next conflict gets its button. */
const LOSERS_SHOWN_MAX = 10;

/** A button may give way to another one between the two clicks of a double click, so only the first one counts. */
const onFirstClick =
  (act: () => unknown) =>
  ({ detail: clicks }: MouseEvent): void =>
    void (clicks <= 1 && act());

/** Shows what would run, and asks. "Run again" must not run at once, since it replaces "Cancel" when a job ends. */
function Question({ record, run }: { readonly record: JobRecord; readonly run: () => unknown }): JSX.Element {
  const { command, again, executed_on: node } = record;
  return (
    <div class="box question">
      <pre>{command}</pre>
      <p>
        This runs in the background, in <code>{again?.cwd}</code> with the files as they are now,{' '}
        {again?.node === null ? 'on a machine that meshwork chooses' : `on ${node ?? again?.node}`}. It gets no input,
        and the variables of the shell that runs <code>meshwork ui</code>, which may differ from those of the first run.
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

export function Buttons({ info: { record, digest }, diff, isOwn, onDone }: ButtonsProps): JSX.Element {
  // Null while the server is at work.
  const [said, setSaid] = useState<readonly string[] | null>([]);
  const [isAsking, setAsking] = useState(false);
  const act = async (action: Act['action'], more: { readonly path?: string } = {}): Promise<void> => {
    setSaid(null);
    setAsking(false);
    const failed = (error: unknown) => ({ job: record.job, lines: [messageOf(error)] });
    const { job, lines } = await ask('act', { job: record.job, action, seen: digest, ...more }).catch(failed);
    setSaid(lines);
    if (job === record.job) onDone();
    else location.hash = linkTo({ id: job });
  };
  const has = (...states: DiffFile['state'][]): boolean =>
    diff?.files.some(({ state }) => states.includes(state)) === true;
  const isFinished = record.state === 'finished';
  const losers = new Set(diff?.files.flatMap(({ state, path }) => (state === 'conflict' ? [path] : [])));
  const offered = [
    ['cancel', 'Cancel', !isFinished, 'Ends its processes.'],
    ['again', 'Run again…', isFinished && isOwn && record.again !== undefined, 'Shows what would run, and where.'],
    ['apply', 'Apply', has('held', 'undone'), 'Brings the changes that were held back or taken back.'],
    ['undo', 'Undo', has('applied') || (diff?.git.length ?? 0) > 0, 'Takes its changes back. Apply brings them again.'],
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
                disabled={said === null}
                onClick={onFirstClick(() => (action === 'again' ? setAsking(!isAsking) : act(action)))}
              >
                {label}
              </button>
            ),
        )}
      </div>
      {[...losers].slice(0, LOSERS_SHOWN_MAX).map((path) => (
        <p key={path}>
          <button
            disabled={said === null}
            onClick={onFirstClick(() => act('apply', { path: `${diff?.root}/${path}` }))}
          >
            Take the version that lost
          </button>{' '}
          <code>{path}</code>
        </p>
      ))}
      {isAsking && <Question record={record} run={() => act('again')} />}
      <div role="status">
        {said?.map((line) => (
          <Paragraph text={line} />
        ))}
      </div>
    </>
  );
}
