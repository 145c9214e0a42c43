import type { LogFields, Logger } from '../../util/index.ts';

export const REFUSAL_LOG_INTERVAL_MS = 10_000;

export type RefusalKind =
  | 'server_error'
  | 'flood'
  | 'evicted'
  | 'handshake_timeout'
  | 'tls_failed'
  | 'no_certificate'
  | 'untrusted'
  | 'revoked'
  | 'self'
  | 'origin'
  | 'path'
  | 'subprotocol'
  | 'not_websocket'
  | 'bad_http'
  | 'peer_limit'
  | 'unmatched_bulk'
  | 'bad_hello'
  | 'protocol_mismatch'
  | 'wrong_mesh'
  | 'bad_pairing';

/**
 * Logs refused connections, one line for each kind and interval, so that a flood can't fill the
 * disk.
 */
export class RefusalLog {
  readonly #kinds = new Map<RefusalKind, { readonly loggedAtMs: number; suppressed: number }>();
  readonly #log: Logger;
  readonly #nowMs: () => number;

  constructor(log: Logger, nowMs: () => number) {
    this.#log = log;
    this.#nowMs = nowMs;
  }

  note(kind: RefusalKind, fields: LogFields): void {
    const nowMs = this.#nowMs();
    const state = this.#kinds.get(kind);
    if (state !== undefined && nowMs - state.loggedAtMs < REFUSAL_LOG_INTERVAL_MS) {
      state.suppressed++;
      return;
    }
    const suppressed = state?.suppressed ?? 0;
    this.#kinds.set(kind, { loggedAtMs: nowMs, suppressed: 0 });
    this.#log.warn('refused a connection', {
      kind,
      ...fields,
      ...(suppressed > 0 ? { suppressed } : {}),
    });
  }

  flush(): void {
    for (const [kind, state] of this.#kinds) {
      if (state.suppressed > 0)
        this.#log.warn('refused connections', { kind, suppressed: state.suppressed });
      state.suppressed = 0;
    }
  }
}
