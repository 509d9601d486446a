// Loads the data of a panel while it is in sight.

import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { missingMetric, type PanelData, type PanelQueries, panelData } from '../../dashboard/requests';
import type { Span } from '../../time';

interface Sight {
  width: number;
  height: number;
  isInSight: boolean;
}

/** The size of an element, and whether a part of it is in the viewport. */
export function useSight<E extends HTMLElement>() {
  const ref = useRef<E>(null);
  const [sight, setSight] = useState<Sight>({ width: 0, height: 0, isInSight: false });
  useLayoutEffect(() => {
    const element = ref.current;
    if (!element) return;
    const update = (change: Partial<Sight>) =>
      setSight((before) => {
        const after = { ...before, ...change };
        return JSON.stringify(after) === JSON.stringify(before) ? before : after;
      });
    const size = () => ({ width: element.clientWidth, height: element.clientHeight });
    const observers = [
      new ResizeObserver(() => update(size())),
      new IntersectionObserver((entries) => update({ isInSight: entries.at(-1)?.isIntersecting ?? false })),
    ];
    for (const observer of observers) observer.observe(element);
    // Measure the element now, because the observers report only after the next frame.
    const { top, bottom } = element.getBoundingClientRect();
    update({ ...size(), isInSight: top < innerHeight && bottom > 0 });
    return () => {
      for (const observer of observers) observer.disconnect();
    };
  }, []);
  return [ref, sight] as const;
}

export interface PanelRequest extends PanelQueries {
  isHeatmap: boolean;
  round: number;
  /** The end of `span`, or the current time if the span ends in the future. */
  untilMs: number;
}

export interface Loaded extends PanelData {
  key: string;
  intent: object;
  span: Span;
  /** The view's time when the data was requested. */
  clockMs: number;
  /** If the panel is empty, the name of a queried metric that has no series. */
  absent?: string | undefined;
}

/**
 * Returns the panel's latest data. `intent` stands for the user's choices. The requests are aborted when it
 * changes, or when the panel leaves the viewport. A change of the clock alone aborts nothing, because a query
 * that is slower than the auto-refresh would never finish.
 */
export function usePanelData(
  request: PanelRequest | undefined,
  intent: object,
  isInSight: boolean,
  clockMs: number,
) {
  const key = JSON.stringify(request);
  const [data, setData] = useState<Loaded>();
  const latest = useRef({ key, request, intent, clockMs });
  const isRunning = isInSight && !!latest.current.request && latest.current.key !== data?.key;
  if (!isRunning || !request || latest.current.intent !== intent)
    latest.current = { key, request, intent, clockMs };
  const asked = latest.current;
  useLayoutEffect(() => {
    if (!asked.request || !isInSight || asked.key === data?.key) return;
    const { request: panel } = asked;
    const { span, isHeatmap } = panel;
    const stop = new AbortController();
    const load = async () => {
      const found = await panelData(panel, isHeatmap, stop.signal);
      const isEmpty = found.frames.length === 0 && found.errors.length === 0;
      // The name of the metric is only a hint, so a failure to find it is not shown.
      const absent = isEmpty
        ? await missingMetric(found.queries, span, stop.signal).catch(() => undefined)
        : undefined;
      if (!stop.signal.aborted)
        setData({ ...found, key: asked.key, intent, span, absent, clockMs: asked.clockMs });
    };
    load();
    return () => stop.abort();
  }, [asked.key, isInSight]);
  return { data, isCurrent: !!data && data.key === key };
}
