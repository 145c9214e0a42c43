// How the page sends requests to its server, once or repeatedly.
import { useEffect, useState } from 'preact/hooks';
import { messageOf } from '../../util/index.ts';
import type { Requests } from '../api-types.ts';

/**
 * The pause between polls. With the server's own delay, a change still reaches the page within a
 * second.
 */
export const POLL_MS = 400;
const KEY = 'key';
const SERVER_GONE =
  '`meshwork ui` has ended, so this page is not kept up to date. Run it again for a new one.';

// Each API request needs a key, which only the first HTML response contains. So it is stored for
// reloads and other tabs. The one-time token is removed from the URL.
const keyInPage = document.querySelector<HTMLMetaElement>('meta[name=key]')?.content ?? '';
if (keyInPage !== '') {
  localStorage.setItem(KEY, keyInPage);
  history.replaceState(null, '', `/${location.hash}`);
}

/**
 * Sends a request to the server of `meshwork ui`.
 * @throws Error with a message that can be shown to the user
 */
export async function callApi<Name extends keyof Requests>(
  name: Name,
  question: Requests[Name]['question'],
): Promise<Requests[Name]['answer']> {
  const headers = { 'x-key': localStorage.getItem(KEY) ?? '' };
  const request = { method: 'POST', headers, body: JSON.stringify(question) };
  const response = await fetch(`/api/${name}`, request).catch((cause: unknown) => {
    throw new Error(SERVER_GONE, { cause });
  });
  if (!response.ok) throw new Error(await response.text());
  return (await response.json()) as Requests[Name]['answer'];
}

/**
 * Repeats `step` while the component is mounted, and restarts when a value of `inputs` changes. A
 * hidden tab pauses.
 * @param step resolves with the pause before the next one, or with null if there is none
 * @returns why the last step has failed; null if it has not
 */
export function usePolling(
  step: () => Promise<number | null>,
  inputs: readonly unknown[],
): string | null {
  const [fault, setFault] = useState<string | null>(null);
  useEffect(() => {
    let isOver = false;
    let timer = 0;
    const poll = async (): Promise<void> => {
      let pauseMs: number | null = POLL_MS;
      try {
        if (!document.hidden) pauseMs = await step();
        setFault(null);
      } catch (error) {
        setFault(messageOf(error));
      }
      if (!isOver && pauseMs !== null) timer = window.setTimeout(() => void poll(), pauseMs);
    };

    void poll();
    return () => {
      isOver = true;
      clearTimeout(timer);
    };
  }, [...inputs]);
  return fault;
}
