// The output of one job in its dialog, with its colours.
import type { JSX } from 'preact';
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import type { Machine } from '../api-types.ts';
import { Paragraph } from './elements.tsx';
import { callApi, POLL_MS, usePolling } from './server.tsx';
import { piecesOf } from './terminal-text.ts';

const OUTPUT_CHARS_MAX = 100_000;
/** The box follows new output, unless the reader has scrolled further up than this. */
const FOLLOWS_PX = 40;

/** Polls for the end of the output of one attempt of a job, until that has ended. */
function useOutput(job: string) {
  const [{ text, isCut, hasEnded }, setShown] = useState({
    text: '',
    isCut: false,
    hasEnded: false,
  });
  const reading = useRef<{ readonly decoder: TextDecoder; offset?: number }>({
    decoder: new TextDecoder(),
  });

  const fault = usePolling(async () => {
    const { decoder, offset } = reading.current;
    const read = await callApi('output', { job, ...(offset === undefined ? {} : { offset }) });
    reading.current.offset = read.nextOffset;

    const bytes = Uint8Array.from(atob(read.base64), (char) => char.charCodeAt(0));
    const more = decoder.decode(bytes, { stream: true });
    setShown((before) => {
      const all = read.isCut ? more : before.text + more;
      const isTooLong = all.length > OUTPUT_CHARS_MAX;
      return {
        text: all.slice(-OUTPUT_CHARS_MAX),
        isCut: before.isCut || read.isCut || isTooLong,
        hasEnded: read.hasEnded,
      };
    });
    return read.hasEnded ? null : POLL_MS;
  }, [job]);
  return { text, isCut, hasEnded, fault };
}

interface OutputProps {
  readonly job: string;
  /** The node that keeps the output, if it is a member of the mesh. */
  readonly node: Machine | undefined;
  /** The dialog already says why nothing of the job can be read. */
  readonly isFaultShown: boolean;
}

export function Output({ job, node, isFaultShown }: OutputProps): JSX.Element {
  const { text, isCut, hasEnded, fault } = useOutput(job);
  const pieces = useMemo(
    () => piecesOf(text).map((piece) => <span style={piece.style}>{piece.text}</span>),
    [text],
  );

  const box = useRef<HTMLPreElement>(null);
  const follows = useRef(true);
  useLayoutEffect(() => {
    if (follows.current) box.current?.scrollTo(0, box.current.scrollHeight);
  }, [text]);
  const onScroll = ({ currentTarget: pre }: { readonly currentTarget: HTMLElement }): void =>
    void (follows.current = pre.scrollHeight - pre.scrollTop - pre.clientHeight < FOLLOWS_PX);

  const isOnAbsentNode = text === '' && !hasEnded && node?.reachable === false;
  const whyEmpty = (): string => {
    if (isOnAbsentNode) return `Its output is on ${node.name}, which is away.`;
    if (hasEnded) return 'It has printed nothing.';
    return fault === null ? 'Nothing so far.' : "Its output can't be read.";
  };

  return (
    <>
      {isCut && (
        <p class="dim">
          This is the end of it. <code>meshwork logs {job}</code> prints all.
        </p>
      )}
      <pre class="output" ref={box} tabIndex={0} aria-label="Output" onScroll={onScroll}>
        {text === '' ? <i>{whyEmpty()}</i> : pieces}
      </pre>
      {fault !== null && !isFaultShown && !isOnAbsentNode && (
        <Paragraph kind="fault" text={fault} />
      )}
    </>
  );
}
