// The sections of the page that are short lists: the queue and health.
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { append, groupedCountOf } from '../../util/index.ts';
import type { Row } from '../api-types.ts';
import { blockersOf } from '../../jobs/rules/blockers.ts';
import type { Mesh } from './mesh.ts';
import { Copyable, JobLink, Message, Section, Sign, tookText, Paragraph } from './elements.tsx';
import { callApi, usePolling } from './server.tsx';
import type { Check } from '../../protocol/doctor.ts';

/** A queue first shows this many jobs. Each click on its button adds up to WAITING_ADDED_MAX. */
const WAITING_SHOWN_FIRST = 6;
const WAITING_ADDED_MAX = 50;
const BLOCKERS_SHOWN_MAX = 3;

interface QueueProps {
  readonly mesh: Mesh;
  readonly unfinished: readonly Row[];
}

/** Each origin has a queue of its own, and counts the places in it by itself. */
export function Queue({ mesh, unfinished }: QueueProps): JSX.Element {
  const byOrigin = new Map<string, Row[]>();
  for (const row of unfinished) if (row.result === 'waiting') append(byOrigin, row.originName, row);

  return (
    <Section id="queue" title="Queue">
      {byOrigin.size === 0 && <p class="box dim">Nothing waits.</p>}
      {[...byOrigin.keys()].sort().map((origin) => (
        <QueueOfOrigin
          key={origin}
          origin={origin}
          waiting={byOrigin.get(origin) ?? []}
          mesh={mesh}
          unfinished={unfinished}
        />
      ))}
    </Section>
  );
}

interface QueueOfOriginProps extends QueueProps {
  readonly origin: string;
  readonly waiting: readonly Row[];
}

function QueueOfOrigin({ origin, waiting, mesh, unfinished }: QueueOfOriginProps): JSX.Element {
  const [shownMax, setShownMax] = useState(WAITING_SHOWN_FIRST);
  const inOrder = waiting.toSorted((a, b) => (a.queue?.position ?? 0) - (b.queue?.position ?? 0));
  const more = Math.min(WAITING_ADDED_MAX, waiting.length - shownMax);

  return (
    <div class="box queue" tabIndex={-1}>
      <h3>
        {groupedCountOf(waiting.length, 'job')} from {origin}
      </h3>
      {inOrder.slice(0, shownMax).map((row) => (
        <WaitingJob
          key={row.id}
          row={row}
          blockers={blockersOf(row, unfinished)}
          nowMs={mesh.nowMs}
        />
      ))}
      {more > 0 && (
        <button onClick={() => setShownMax(shownMax + WAITING_ADDED_MAX)}>
          Show {groupedCountOf(more, 'more job')}
        </button>
      )}
    </div>
  );
}

interface WaitingJobProps {
  readonly row: Row;
  readonly blockers: readonly Row[];
  readonly nowMs: number;
}

const WaitingJob = ({ row, blockers, nowMs }: WaitingJobProps): JSX.Element => (
  <div class="waiter">
    <JobLink row={row} note={`has waited ${tookText(row, nowMs)}`} />
    <Paragraph kind="dim" text={row.detail ?? row.text} />
    {blockers.length > 0 && (
      <p class="behind">
        <span class="dim">behind</span>
        {blockers.slice(0, BLOCKERS_SHOWN_MAX).map((one) => (
          <JobLink key={one.id} row={one} note={one.nodeName && `on ${one.nodeName}`} />
        ))}
        {blockers.length > BLOCKERS_SHOWN_MAX && (
          <span class="dim">and {blockers.length - BLOCKERS_SHOWN_MAX} more</span>
        )}
      </p>
    )}
  </div>
);

const Finding = ({
  check: { ok, node, name, found, remedy },
}: {
  readonly check: Check;
}): JSX.Element => (
  <div class="finding">
    <p>
      <Sign result={ok ? 'ok' : 'failed'} />{' '}
      <b>
        {node}, {name}:
      </b>{' '}
      <Message text={found} />
    </p>
    {remedy !== null && <Copyable text={remedy} />}
  </div>
);

/**
 * Shows the checks of `meshwork doctor`.
 * @param changed the checks run again whenever this text changes
 */
export function Health({ changed }: { readonly changed: string }): JSX.Element {
  const [checks, setChecks] = useState<readonly Check[] | null>(null);
  const [reloads, setReloads] = useState(0);
  const fault = usePolling(async () => {
    setChecks((await callApi('health', {})).checks);
    return null;
  }, [reloads, changed]);
  const checkAgain = (): void => {
    setChecks(null);
    setReloads(reloads + 1);
  };

  const failed = checks?.filter(({ ok }) => !ok) ?? [];
  const passed = checks?.filter(({ ok }) => ok) ?? [];
  return (
    <Section id="health" title="Health" tools={<button onClick={checkAgain}>Check again</button>}>
      <div class="box" aria-live="polite">
        {checks === null && (
          <Paragraph kind="dim" text={fault ?? '`meshwork doctor` is looking…'} />
        )}
        {failed.map((check) => (
          <Finding check={check} />
        ))}
        {checks !== null && (
          <details>
            <summary>
              {failed.length === 0 ? 'All is well: ' : ''}
              {groupedCountOf(passed.length, 'check')} found nothing wrong.
            </summary>
            {passed.map((check) => (
              <Finding check={check} />
            ))}
          </details>
        )}
      </div>
    </Section>
  );
}
