// Zooms a waterfall by buttons, by keys, and by dragging across its timeline.

import { useMemo, useRef, useState } from 'preact/hooks';
import { clamp } from '../../clamp';
import { IconButton } from '../../components';
import type { Row } from '../../traces/rows';
import type { Interval } from '../../traces/tree';
import { fitted, halved, partOf, viewOf } from '../../traces/zoom';
import { useDebouncedParam } from '../../url_state';

/** A shorter drag is a click. */
const MIN_DRAG_PX = 6;

export type Zoom = ReturnType<typeof useZoom>;

/**
 * Returns the visible part of the trace, which is stored in the URL, and the functions that change it. `row`
 * is the selected row.
 */
export function useZoom(durationNs: number, row: Row | undefined) {
  const [text, setText] = useDebouncedParam('zoom');
  const view = useMemo(() => viewOf(text, durationNs), [text, durationNs]);
  const show = (wanted: Interval) => {
    const { start, end } = fitted(wanted, durationNs);
    setText(end - start < durationNs ? `${start}-${end}` : '');
  };
  const selected = (): Interval => ({
    start: row?.node.start ?? 0,
    end: (row?.folded ?? []).reduce((last, { end }) => Math.max(last, end), row?.node.end ?? durationNs),
  });
  return {
    view,
    isZoomed: view.end - view.start < durationNs,
    showPart: (from: number, to: number) => show(partOf(view, from, to)),
    zoomIn: () => show(halved(view, selected())),
    zoomOut: () => show(partOf(view, -0.5, 1.5)),
    showSelected: () => show(selected()),
    showAll: () => setText(''),
  };
}

export function ZoomButtons({ zoom }: { zoom: Zoom }) {
  return (
    <div class="trace-zoom" role="group" aria-label="Zoom">
      <IconButton icon="minus" label="Zoom out" onClick={zoom.zoomOut} />
      <IconButton icon="plus" label="Zoom in" onClick={zoom.zoomIn} />
      <button type="button" onClick={zoom.showSelected}>
        Zoom to span
      </button>
      <button type="button" aria-disabled={!zoom.isZoomed} onClick={zoom.showAll}>
        Whole trace
      </button>
    </div>
  );
}

/** What a key does to the zoom, if anything. */
export function zoomAction({ key, shiftKey }: KeyboardEvent, zoom: Zoom): (() => void) | undefined {
  if (shiftKey && key === 'ArrowLeft') return () => zoom.showPart(-0.25, 0.75);
  if (shiftKey && key === 'ArrowRight') return () => zoom.showPart(0.25, 1.25);
  return { '+': zoom.zoomIn, '=': zoom.zoomIn, '-': zoom.zoomOut, z: zoom.showSelected, 0: zoom.showAll }[
    key
  ];
}

/** Returns the handlers for the element around the timeline, and the place of the selection in it during a drag. */
export function useDrag({ showPart }: Zoom) {
  const drag = useRef<{ timeline: DOMRect; x: number }>(undefined);
  const [selection, setSelection] = useState<{ left: string; width: string }>();
  const dragged = ({ clientX }: PointerEvent) => {
    if (!drag.current) return undefined;
    const { timeline, x } = drag.current;
    const to = clamp(clientX, timeline.left, timeline.right);
    const [left, width] = [Math.min(x, to), Math.abs(to - x)];
    return width < MIN_DRAG_PX ? undefined : { timeline, left, width };
  };
  const onPointerCancel = () => {
    drag.current = undefined;
    setSelection(undefined);
  };
  const onPointerDown = ({ target, button, clientX }: PointerEvent) => {
    const timeline = (target as Element).closest('.bars, .axis')?.getBoundingClientRect();
    drag.current = timeline && button === 0 ? { timeline, x: clientX } : undefined;
  };
  const onPointerMove = (event: PointerEvent) => {
    // Cancel the drag if the button was released outside the element before the pointer was captured.
    if (event.buttons === 0) return onPointerCancel();
    const [part, box] = [dragged(event), event.currentTarget as Element];
    // Capturing the pointer keeps the end of a drag from being a click on a row.
    if (part) box.setPointerCapture(event.pointerId);
    setSelection(
      part && { left: `${part.left - box.getBoundingClientRect().left}px`, width: `${part.width}px` },
    );
  };
  const onPointerUp = (event: PointerEvent) => {
    const part = dragged(event);
    onPointerCancel();
    if (!part) return;
    const from = (part.left - part.timeline.left) / part.timeline.width;
    showPart(from, from + part.width / part.timeline.width);
  };
  return { selection, handlers: { onPointerDown, onPointerMove, onPointerUp, onPointerCancel } };
}
