// Lets the user move and zoom the time line, by pointer, wheel and keys.
import { useRef } from 'preact/hooks';
import { DAY_MS } from '../../util/index.ts';
import type { View } from './lanes.ts';

const SPAN_MS_MIN = 500;
const SPAN_MS_MAX = 14 * DAY_MS;
const DRAG_PX_MIN = 4;
/** Scrolling by this much scales the span by the factor e. */
const WHEEL_PX_PER_ZOOM = 200;

/** The stretch of time that is shown. Without `toMs` it follows the clock. */
export interface Span {
  readonly ms: number;
  readonly toMs?: number;
}

export const spanOf = (ms: number, toMs: number, nowMs: number): Span => ({
  ms: Math.min(SPAN_MS_MAX, Math.max(SPAN_MS_MIN, ms)),
  ...(toMs < nowMs ? { toMs } : {}),
});

/**
 * The Tab key skips the bars, since there may be a thousand. The up and down keys go through them.
 */
function focusNextBar(event: KeyboardEvent, step: 1 | -1): void {
  const bars = [
    ...(event.currentTarget as HTMLElement).querySelectorAll<HTMLElement>('a.bar, button.bar'),
  ];
  const next = bars[bars.indexOf(event.target as HTMLElement) + step];
  if (next === undefined) return;
  event.preventDefault();
  next.focus();
}

export function usePanZoom(
  view: View,
  setSpan: (span: Span) => void,
  axis: { readonly current: HTMLElement | null },
) {
  const drag = useRef<{ readonly x: number; readonly toMs: number; hasMoved: boolean } | null>(
    null,
  );
  const { fromMs, toMs, widthPx, nowMs } = view;
  const spanMs = toMs - fromMs;

  /**
   * Scales the visible span.
   * @param at the point that stays fixed: 0 is the left edge, 1 the right one
   */
  const zoom = (factor: number, at = toMs >= nowMs ? 1 : 0.5): void => {
    const { ms } = spanOf(spanMs * factor, toMs, nowMs);
    setSpan(spanOf(ms, toMs + (ms - spanMs) * (1 - at), nowMs));
  };
  const move = (px: number, baseToMs = toMs): void =>
    setSpan(spanOf(spanMs, baseToMs + (px / widthPx) * spanMs, nowMs));

  const keys: Readonly<Record<string, (event: KeyboardEvent) => void>> = {
    ArrowDown: (event) => focusNextBar(event, 1),
    ArrowUp: (event) => focusNextBar(event, -1),
    '+': () => zoom(0.5),
    '=': () => zoom(0.5),
    '-': () => zoom(2),
    ArrowLeft: () => move(-widthPx / 4),
    ArrowRight: () => move(widthPx / 4),
  };

  const handlers = {
    onPointerDown: (event: PointerEvent): void =>
      void (drag.current = { x: event.clientX, toMs, hasMoved: false }),
    onPointerMove(event: PointerEvent): void {
      const dragStart = event.buttons === 0 ? null : drag.current;
      if (dragStart === null) return;
      const isStillClick =
        !dragStart.hasMoved && Math.abs(event.clientX - dragStart.x) < DRAG_PX_MIN;
      if (isStillClick) return;

      // Capturing the pointer keeps the click at the end of the drag from opening a bar.
      if (!dragStart.hasMoved)
        (event.currentTarget as HTMLElement).setPointerCapture(event.pointerId);
      dragStart.hasMoved = true;
      move(dragStart.x - event.clientX, dragStart.toMs);
    },
    onWheel(event: WheelEvent): void {
      const isZoom = event.ctrlKey || event.metaKey;
      const scrollsPage = !isZoom && Math.abs(event.deltaX) <= Math.abs(event.deltaY);
      if (scrollsPage) return;

      event.preventDefault();
      const x = event.clientX - (axis.current?.getBoundingClientRect().left ?? 0);
      if (isZoom) zoom(Math.exp(event.deltaY / WHEEL_PX_PER_ZOOM), x / widthPx);
      else move(event.deltaX);
    },
    onKeyDown(event: KeyboardEvent): void {
      const isForBrowser = event.ctrlKey || event.metaKey || event.altKey;
      if (!isForBrowser) keys[event.key]?.(event);
    },
  };
  return { zoom, handlers };
}
