// The sections of the page that are short lists: the queue and health.
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { groupedCountOf } from '../../util/index.ts';
import type { Row } from '../api-types.ts';
import { blockersOf } from '../../jobs/rules/blockers.ts';
import type { Mesh } from './mesh.ts';
import { Copyable, JobLink, Message, Section, Sign, tookText, Paragraph } from './elements.tsx';
import { callApi, usePolling } from './server.tsx';
import type { Check } from '../../protocol/doctor.ts';

const WAITING_SHOWN_MAX = 6;
const BLOCKERS_SHOWN_MAX = 3;

export function Queue({
  mesh,
  unfinished,
}: {
  readonly mesh: Mesh;
  readonly unfinished: readonly Row[];
}): JSX.Element {
  const waiting = unfinished
    .filter(({ result }) => result === 'waiting')
    .sort((a, b) => (a.queue?.position ?? 0) - (b.queue?.position ?? 0));
  return (
    <Section id="queue" title="Queue">
      <div class="box">
        {waiting.length === 0 && <p class="dim">Nothing waits.</p>}
        {waiting.slice(0, WAITING_SHOWN_MAX).map((row) => (
          <WaitingJob
            key={row.id}
            row={row}
            blockers={blockersOf(row, unfinished)}
            nowMs={mesh.nowMs}
          />
        ))}
        {waiting.length > WAITING_SHOWN_MAX && (
          <p class="dim">and {groupedCountOf(waiting.length - WAITING_SHOWN_MAX, 'more job')}</p>
        )}
      </div>
    </Section>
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
    <Paragraph kind="dim" text={row.text} />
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
