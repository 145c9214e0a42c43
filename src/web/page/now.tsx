// The section of the page that shows each node's present state, with curves of its load.
import type { JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { messageOf } from '../../util/index.ts';
import type { Machine, Row, Invite } from '../api-types.ts';
import { isWork, type Mesh } from './mesh.ts';
import { clockText, Copyable, JobLink, Section, tookText, Paragraph } from './elements.tsx';
import { callApi } from './server.tsx';
import type { LoadSample } from '../../protocol/jobs/job-query.ts';

const HOUR_S = 3600;
/** A curve has a point for every half minute, and is broken where one is missing. */
const POINTS = 120;
const JOBS_SHOWN_MAX = 4;
const NO_SAMPLES: readonly LoadSample[] = [];

const slotsTaken = ({ jobs_running: running, jobs_slotless: slotless }: Machine): number =>
  (running ?? 0) - (slotless ?? 0);

/**
 * Where a sample has each figure: percent of the processor and of the memory, and slots in use. It
 * begins with the seconds since 1970.
 */
const FIELDS = { processor: 1, memory: 2, slots: 3 } as const;
type Field = keyof typeof FIELDS;

/** Even an idle machine gets a line of this height, so that it differs from a gap. */
const HEIGHT_MIN = 2;

/** The height of each point of a curve, from 0 to 100. A point is the highest of its samples. */
function heightsOf(
  samples: readonly LoadSample[],
  field: Field,
  most: number,
): Map<number, number> {
  const heights = new Map<number, number>();
  const nowS = Date.now() / 1000;
  for (const sample of samples) {
    const pointsAgo = Math.max(0, Math.floor(((nowS - sample[0]) / HOUR_S) * POINTS));
    const x = POINTS - 1 - pointsAgo;
    const height = Math.min(100, (sample[FIELDS[field]] / most) * 100);
    if (x >= 0) heights.set(x, Math.max(heights.get(x) ?? HEIGHT_MIN, height));
  }
  return heights;
}

/** Builds the SVG path of a load curve, POINTS wide and 100 high. */
function outlineOf(heights: ReadonlyMap<number, number>): string {
  const steps = [...heights].map(([x, height]) => {
    const begin = heights.has(x - 1) ? '' : `M${x} 100`;
    const end = heights.has(x + 1) ? '' : 'V100Z';
    return `${begin}V${Math.round(100 - height)}H${x + 1}${end}`;
  });
  return steps.join('');
}

interface CurveProps {
  readonly label: string;
  readonly value: string;
  readonly samples: readonly LoadSample[];
  readonly field: Field;
  /** The value that fills the curve's whole height. */
  readonly most: number;
}

function Curve({ label, value, samples, field, most }: CurveProps): JSX.Element {
  const outline = useMemo(() => outlineOf(heightsOf(samples, field, most)), [samples, field, most]);
  return (
    <div class="curve">
      <span class="dim">{label}</span>
      <svg
        viewBox={`0 0 ${POINTS} 100`}
        preserveAspectRatio="none"
        role="img"
        aria-label={`${label}, last hour`}
      >
        <path d={outline} />
      </svg>
      <b>{value}</b>
    </div>
  );
}

function absenceOf({ stopped, state }: Machine): string {
  if (stopped === true) return 'stopped';
  return state === 'left' ? 'gone' : 'unreachable';
}

/**
 * The CSS class and text of a machine's badge.
 * @param shells how many of its jobs are interactive shells
 */
export function stateOf(
  machine: Machine,
  nowMs: number,
  shells = 0,
): { readonly kind: string; readonly text: string } {
  const { reachable, state, age_ms: ageMs, slots, status } = machine;
  const since = ageMs === null ? '' : ` since ${clockText(nowMs - ageMs, nowMs)}`;
  if (machine.restarting === true) return { kind: 'away', text: 'restarting' };
  const absence = absenceOf(machine);
  if (!reachable || state !== 'alive' || machine.away !== undefined)
    return { kind: 'away', text: `${absence}${since}` };
  if (machine.needs_upgrade === true) return { kind: 'away', text: 'needs an upgrade' };

  const taken = slotsTaken(machine);
  if (slots !== null && taken >= slots) return { kind: 'busy', text: 'busy: all slots taken' };
  if (status === 'overloaded') return { kind: 'busy', text: 'busy: overloaded' };
  return (machine.jobs_running ?? 0) > shells
    ? { kind: 'working', text: 'working' }
    : { kind: 'idle', text: 'idle' };
}

interface CardProps {
  readonly machine: Machine;
  readonly mesh: Mesh;
  readonly unfinished: readonly Row[];
}

function Card({ machine, mesh, unfinished }: CardProps): JSX.Element {
  const { id, name, os, arch, cores, slots, cpu_percent: cpu, memory_percent: memory } = machine;
  const jobs = unfinished.filter(({ node }) => node === id);
  const shells = jobs.filter((row) => !isWork(row)).length;
  const { kind, text } = stateOf(machine, mesh.nowMs, shells);
  const samples = mesh.samples[id] ?? NO_SAMPLES;

  const percent = (value: number | null): string =>
    value === null || kind === 'away' ? '–' : `${Math.round(value)} %`;
  const slotsText = kind === 'away' ? '–' : `${slotsTaken(machine)} of ${slots}`;
  const facts = [
    id === mesh.self && 'this machine',
    os !== null && `${os}/${arch}`,
    cores !== null && (cores === 1 ? '1 core' : `${cores} cores`),
  ];

  return (
    <article class={`card ${kind}`} aria-label={name}>
      <header>
        <h3>{name}</h3>
        <span class={`badge ${kind}`}>{text}</span>
        {machine.draining === true && <span class="badge">drained</span>}
        {machine.isOnBattery && <span class="badge">on battery</span>}
      </header>
      <p class="dim">{facts.filter(Boolean).join(' · ')}</p>
      <Curve
        label="Processor"
        value={percent(cpu)}
        samples={samples}
        field="processor"
        most={100}
      />
      <Curve label="Memory" value={percent(memory)} samples={samples} field="memory" most={100} />
      <Curve label="Slots" value={slotsText} samples={samples} field="slots" most={slots || 1} />
      {jobs.slice(0, JOBS_SHOWN_MAX).map((row) => (
        <JobLink key={row.id} row={row} note={tookText(row, mesh.nowMs)} />
      ))}
      {jobs.length > JOBS_SHOWN_MAX && <p class="dim">and {jobs.length - JOBS_SHOWN_MAX} more</p>}
    </article>
  );
}

function Invitation({ name }: { readonly name: string }): JSX.Element {
  const [outcome, setOutcome] = useState<Invite | string | null>(null);
  const invite = async (): Promise<void> =>
    setOutcome(await callApi('invite', {}).catch(messageOf));
  return (
    <div class="invitation" aria-live="polite">
      <button onClick={() => void invite()}>Invite</button>
      {typeof outcome === 'string' && <Paragraph kind="fault" text={outcome} />}
      {outcome !== null && typeof outcome !== 'string' && (
        <>
          <p>
            Within {Math.round(outcome.seconds / 60)} minutes, run <code>meshwork join</code> on{' '}
            {name} and paste this token. Whoever has it can run commands on your machines.
          </p>
          <Copyable text={outcome.token} />
          {outcome.notices.map((text) => (
            <Paragraph kind="dim" text={text} />
          ))}
        </>
      )}
    </div>
  );
}

export function Now({
  mesh,
  unfinished,
}: {
  readonly mesh: Mesh;
  readonly unfinished: readonly Row[];
}): JSX.Element {
  return (
    <Section
      id="now"
      title="Now"
      tools={<span class="dim">Curves show the last hour. A job takes a slot.</span>}
    >
      <div class="cards">
        {mesh.machines.map((machine) => (
          <Card key={machine.id} machine={machine} mesh={mesh} unfinished={unfinished} />
        ))}
        {mesh.nearby.map(({ name, address }) => (
          <article key={address} class="card outside" aria-label={name}>
            <header>
              <h3>{name}</h3>
              <span class="badge">nearby, has not joined</span>
            </header>
            <p class="dim">{address}</p>
            <Invitation name={name} />
          </article>
        ))}
        {mesh.machines.length === 1 && (
          <article class="card outside" aria-label="Add a machine">
            <h3>Add a machine</h3>
            <p>If ssh reaches it, this installs meshwork there and pairs it:</p>
            <Copyable text="meshwork add user@host" />
            <p>Or install meshwork there yourself, and invite it:</p>
            <Invitation name="the other machine" />
          </article>
        )}
      </div>
    </Section>
  );
}
