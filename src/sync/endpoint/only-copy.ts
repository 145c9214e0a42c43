// Guards against destroying the only copy of a file: whatever removes or overwrites a project's
// files must come through here, with a reason why nothing is lost.
// `test/architecture/only-copy.test.ts` keeps other code from asking an endpoint directly.
import { FOLDER, hasSameContent } from '../rules/round/path-states.ts';
import type { Entry } from '../../protocol/sync/file-entry.ts';
import type { PlacingResult, Placing } from '../../protocol/sync/tree-calls.ts';
import { NO_BYTES } from './call-frame.ts';
import type { Endpoint } from './folder-endpoint.ts';

/** The reasons why a content may be destroyed without loss. */
type Expendable =
  /** Both endpoints had this content, and one of them has changed or deleted it since. */
  | 'agreed'
  /** The merged text that replaces it contains its changes. */
  | 'merged'
  | 'on the shelf'
  /** It is another name of a file that was just replaced for one of these reasons. */
  | 'other name'
  /** A tool can make the content again from files that stay. */
  | 'remakeable'
  /** The user has asked for it to be deleted, as by `--clean`. */
  | 'unwanted';

/**
 * Why a path may be destroyed; null if it may be the only copy. `seen` is absent for a recursive,
 * unread removal.
 */
export type WhyExpendable = (path: string, seen?: Entry) => Expendable | null;

export const nothingIsExpendable: WhyExpendable = () => null;

/** The result of a refused placing, in place of a system error code. */
const ONLY_COPY = 'it would destroy an only copy';

/** A placing removes only empty folders. `clearOn` gives no `seen`, and deletes recursively. */
function losesNothing(placing: Placing, whyExpendable: WhyExpendable): boolean {
  const { path, seen } = placing;
  if (seen?.kind === 'folder' || keepsContent(placing)) return true;
  return whyExpendable(path, seen) !== null;
}

function keepsContent({ seen, entry, content }: Placing): boolean {
  if (seen !== undefined && hasSameContent(seen, entry)) return true;

  // A file that gets neither content nor a hard link keeps its bytes, even if no scan has hashed
  // them.
  const staysFile = seen?.kind === 'file' && entry?.kind === 'file';
  return staysFile && content === undefined && entry.twin === undefined;
}

interface PlaceCall {
  readonly placings: readonly Placing[];
  readonly body: Uint8Array;
  readonly areClocksApart: boolean;
  /**
   * Names the call's receipt. `intend` gets the placings that will be in it, before any is made.
   */
  readonly id?: string;
  readonly intend?: (placings: readonly Placing[]) => void;
}

/** `Endpoint.place`, for the placings that destroy no only copy. */
export function placeOn(
  endpoint: Endpoint,
  { placings, body, areClocksApart, id, intend }: PlaceCall,
  whyExpendable: WhyExpendable,
): Promise<readonly PlacingResult[]> {
  // A placing without `seen` writes only where nothing lies.
  const refused = new Set(
    placings.filter((one) => one.seen !== undefined && !losesNothing(one, whyExpendable)),
  );
  const allowed = placings.filter((one) => !refused.has(one));
  intend?.(allowed);
  if (refused.size === 0) return endpoint.place(placings, body, areClocksApart, id);

  const allowedBody = bodyWithout(refused, placings, body);
  return endpoint.place(allowed, allowedBody, areClocksApart, id).then((results) => {
    const resultOf = new Map(allowed.map((placing, at) => [placing, results[at] ?? false]));
    return placings.map((placing) => resultOf.get(placing) ?? ONLY_COPY);
  });
}

/** Cuts the contents of the refused placings out of a call's body. */
function bodyWithout(
  refused: ReadonlySet<Placing>,
  placings: readonly Placing[],
  body: Uint8Array,
): Uint8Array {
  const contents: Uint8Array[] = [];
  let offset = 0;
  for (const placing of placings) {
    const size = typeof placing.content === 'number' ? placing.content : 0;
    if (!refused.has(placing)) contents.push(body.subarray(offset, offset + size));
    offset += size;
  }
  return Buffer.concat(contents);
}

/** Removes those of these folders that are empty, the innermost first. */
export async function removeIfEmpty(endpoint: Endpoint, folders: readonly string[]): Promise<void> {
  const placings = folders.toSorted().map((path) => ({ path, seen: FOLDER }));
  await placeOn(
    endpoint,
    { placings: placings.toReversed(), body: NO_BYTES, areClocksApart: false },
    nothingIsExpendable,
  );
}

export function clearOn(
  endpoint: Endpoint,
  paths: readonly string[],
  whyExpendable: WhyExpendable,
): Promise<void> {
  return endpoint.clear(paths.filter((path) => losesNothing({ path }, whyExpendable)));
}
