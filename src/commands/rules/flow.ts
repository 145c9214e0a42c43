// The order in which a shell line or a makefile makes its calls, as a tree. No condition is
// evaluated, so the tree answers two questions: what may run, and what must.
import type { Invocation, Step } from './shell/command-walk.ts';

export interface CallInFlow {
  readonly kind: 'call';
  readonly call: Invocation;
  readonly line: Step;
}

type Action = CallInFlow | { readonly kind: 'assignment'; readonly name: string };

/** `returns` and `exits` skip what follows. A way that `fails` is none, since the command has failed. */
type End = 'returns' | 'exits' | 'fails';

interface Group {
  /** A function is a sequence that may return, and a shell is one that may end in any way. */
  readonly kind: 'sequence' | 'choice' | 'function' | 'shell';
  readonly parts: readonly Flow[];
}

/** Parts may be shared, and the targets of a makefile may form a circle. */
export type Flow = Action | Group | { readonly kind: End | 'unknown' };

/** What is not read, or does nothing. Either way it makes no call sure. */
export const UNKNOWN_FLOW: Flow = { kind: 'unknown' };
export const sequenceOf = (parts: readonly Flow[]): Flow => ({ kind: 'sequence', parts });
export const choiceOf = (parts: readonly Flow[]): Flow => ({ kind: 'choice', parts });
export const inOwnShell = (flow: Flow): Flow => ({ kind: 'shell', parts: [flow] });
export const perhaps = (flow: Flow): Flow => choiceOf([flow, UNKNOWN_FLOW]);

export function mayReach(flow: Flow, seen = new Set<Flow>()): CallInFlow[] {
  if (seen.has(flow)) return [];
  seen.add(flow);
  if (flow.kind === 'call') return [flow];
  return 'parts' in flow ? flow.parts.flatMap((part) => mayReach(part, seen)) : [];
}

const WORST_FIRST = ['exits', 'returns', 'goes on', 'reaches', 'fails'] as const;
type Outcome = (typeof WORST_FIRST)[number];

export function mustReach(whole: Flow, isWanted: (action: Action) => boolean): boolean {
  const known = new Map<Flow, Outcome>();

  function outcomeOf(flow: Flow): Outcome {
    if (flow.kind === 'call' || flow.kind === 'assignment')
      return isWanted(flow) ? 'reaches' : 'goes on';
    if (!('parts' in flow)) return flow.kind === 'unknown' ? 'goes on' : flow.kind;

    if (!known.has(flow)) {
      // Make drops a circular prerequisite.
      known.set(flow, 'goes on');
      known.set(flow, combined(flow.kind, flow.parts.map(outcomeOf)));
    }
    return known.get(flow) ?? 'goes on';
  }
  return outcomeOf(whole) === 'reaches';
}

function combined(kind: Group['kind'], outcomes: readonly Outcome[]): Outcome {
  if (kind === 'choice') return WORST_FIRST.find((one) => outcomes.includes(one)) ?? 'goes on';

  const first = outcomes.find((one) => one !== 'goes on') ?? 'goes on';
  if (kind === 'shell' && first !== 'reaches') return 'goes on';
  return kind === 'function' && first === 'returns' ? 'goes on' : first;
}
