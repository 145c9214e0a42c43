// Takes the repeats out of a result for a model: what the items of a batch share, and a warning that
// stands in both a notice and a route.
import type { JsonDocument } from './shown-text.ts';

/** A run object, a batch or one of its items. */
interface Result extends JsonDocument {
  readonly notices?: readonly string[];
  readonly route?: string;
  readonly executed_on?: string | null;
  readonly results?: readonly Result[];
}

/** A shorter text may end a route by chance, and a reference to it would save nothing. */
const WARNING_CHARS_MIN = 40;
/** The words with which a notice may introduce its warning, up to a colon. */
const INTRODUCTION = /^[^:]*: /;

/** Leaves a field empty if all of it is said elsewhere. The caller drops such fields. */
export function saidOnce(result: Result): JsonDocument {
  const { notices = [], results = [] } = result;
  const allNotices = new Set([...notices, ...results.flatMap((item) => item.notices ?? [])]);
  const warnings = [...allNotices]
    .map((notice) => notice.replace(INTRODUCTION, ''))
    .filter(({ length }) => length >= WARNING_CHARS_MIN);

  const items = results.map((item) => withoutWarningInRoute(item, warnings));
  return items.length === 0 ? withoutWarningInRoute(result, warnings) : withShared(result, items);
}

function withoutWarningInRoute(run: Result, warnings: readonly string[]): Result {
  const { route = '' } = run;
  const repeated = warnings.find((warning) => route.endsWith(warning));
  if (repeated === undefined) return run;
  return { ...run, route: `${route.slice(0, -repeated.length)}… (see notices)` };
}

/** Moves the notices of all items to the batch, and the usual route of each node to `routes`. */
function withShared(batch: Result, items: readonly Result[]): JsonDocument {
  const shared = sharedNotices(items);
  const routes = sharedRoutes(items);
  return {
    ...batch,
    notices: [...(batch.notices ?? []), ...shared],
    routes: Object.fromEntries(routes),
    results: items.map((item) => ({
      ...item,
      notices: (item.notices ?? []).filter((notice) => !shared.includes(notice)),
      route: item.route === routes.get(item.executed_on ?? '') ? '' : (item.route ?? ''),
    })),
  };
}

function sharedNotices([first, ...others]: readonly Result[]): readonly string[] {
  if (others.length === 0) return [];
  const notices = first?.notices ?? [];
  return notices.filter((notice) => others.every((item) => item.notices?.includes(notice)));
}

/** For each node, the first route that two of its items have. A route names its node. */
function sharedRoutes(items: readonly Result[]): Map<string, string> {
  const seen = new Set<string>();
  const routes = new Map<string, string>();
  for (const { executed_on: node, route } of items) {
    if (typeof node !== 'string' || route === undefined) continue;
    if (seen.has(route) && !routes.has(node)) routes.set(node, route);
    seen.add(route);
  }
  return routes;
}
