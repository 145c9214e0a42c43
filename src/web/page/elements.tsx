// Small elements that several sections of the page show.
import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import { formatDuration, withShortIds } from '../../util/index.ts';
import type { Result, Row } from '../api-types.ts';

/** Each result has a sign and a word, so that colour is never the only cue. */
export const SIGNS: Readonly<Record<Result, string>> = {
  ok: '✓',
  failed: '✕',
  running: '▸',
  waiting: '…',
  cancelled: '–',
  unknown: '?',
};
const COPIED_MS = 1500;

export const inPixels = (sizes: Readonly<Record<string, number>>): Record<string, string> =>
  Object.fromEntries(Object.entries(sizes).map(([name, size]) => [name, `${size}px`]));
export const labelOf = ({ label, command }: Row): string => label ?? command;
export const linkTo = ({ id }: Pick<Row, 'id'>): string => `#job=${id}`;
/** Formats a time that is still growing. Below a minute it shows whole seconds. */
const sinceText = (ms: number): string =>
  ms < 59_500 ? `${Math.max(0, Math.round(ms / 1000))} s` : formatDuration(ms);

const CLOCK = new Intl.DateTimeFormat('en-GB', { hour: '2-digit', minute: '2-digit' });
const DAY = new Intl.DateTimeFormat('en', { day: 'numeric', month: 'short' });

export const dayText = (atMs: number): string => DAY.format(atMs);

export function clockText(atMs: number, nowMs = atMs): string {
  const day = dayText(atMs);
  return `${day === dayText(nowMs) ? '' : `${day} `}${CLOCK.format(atMs)}`;
}

export function tookText({ startMs, endMs, submittedMs }: Row, nowMs: number): string {
  if (endMs === null) return sinceText(nowMs - (startMs ?? submittedMs));
  return startMs === null ? '' : formatDuration(endMs - startMs);
}

export const Sign = ({ result }: { readonly result: Result }): JSX.Element => (
  <span class={`sign ${result}`} role="img" aria-label={result}>
    {SIGNS[result]}
  </span>
);

export const JobLink = ({
  row,
  note,
}: {
  readonly row: Row;
  readonly note?: string;
}): JSX.Element => (
  <a class="job-link" href={linkTo(row)}>
    <Sign result={row.result} />
    <code>{labelOf(row)}</code>
    {note !== undefined && <span class="dim">{note}</span>}
  </a>
);

interface SectionProps {
  readonly id: string;
  readonly title: string;
  readonly tools?: ComponentChildren;
  readonly children: ComponentChildren;
}

export const Section = ({ id, title, tools, children }: SectionProps): JSX.Element => (
  <section id={id} aria-label={title} tabIndex={-1}>
    <div class="heading">
      <h2>{title}</h2>
      {tools}
    </div>
    {children}
  </section>
);

export const Message = ({ text }: { readonly text: string }): JSX.Element => (
  <>
    {withShortIds(text)
      .split('`')
      .map((piece, at) => (at % 2 === 0 ? piece : <code>{piece}</code>))}
  </>
);

/**
 * A message as a paragraph.
 * @param kind its CSS class
 */
export const Paragraph = ({
  kind,
  text,
}: {
  readonly kind?: string;
  readonly text: string;
}): JSX.Element => (
  <p class={kind}>
    <Message text={text} />
  </p>
);

/** It is there also without a fault, since screen readers tell only what changes in it. */
export const Alert = ({ fault }: { readonly fault: string | null }): JSX.Element => (
  <div role="alert">{fault !== null && <Paragraph kind="fault box" text={fault} />}</div>
);

export function Copyable({ text }: { readonly text: string }): JSX.Element {
  const [label, setLabel] = useState('Copy');
  const copy = async (): Promise<void> => {
    const [{ status }] = await Promise.allSettled([navigator.clipboard.writeText(text)]);
    setLabel(status === 'fulfilled' ? 'Copied' : 'Not copied');
    setTimeout(setLabel, COPIED_MS, 'Copy');
  };
  return (
    <div class="copyable">
      <code>{text}</code>
      <button onClick={() => void copy()}>{label}</button>
    </div>
  );
}
