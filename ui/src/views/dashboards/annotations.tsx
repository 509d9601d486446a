// Loads the annotations of a dashboard for its panels, and offers a switch for each kind.

import { createContext } from 'preact';
import { useRef } from 'preact/hooks';
import { layersOf, marksOf, type PlacedMark } from '../../dashboard/annotations';
import type { Json } from '../../dashboard/frame';
import { text } from '../../dashboard/read';
import { useRequest } from '../../query';
import { setParams, toggled, useUrlState } from '../../url_state';
import type { Context } from './context';

const NONE: PlacedMark[] = [];

export const Marks = createContext(NONE);

/**
 * Loads the annotations that are switched on. The URL parameter `annotations` names the kinds that the user
 * has toggled from their default.
 */
export function useAnnotations(uid: string, dashboard: Json, context: Context | undefined) {
  const switched = useUrlState().params.getAll('annotations');
  const layers = layersOf(dashboard);
  const isOn = ({ enable, name }: Json) => (enable === true) !== switched.includes(text(name));
  const wanted = layers.filter(isOn);
  const intent = context && JSON.stringify([wanted, context.selection]);
  // An automatic refresh doesn't abort a running query, because a slow query would otherwise never finish.
  const running = useRef<{ intent: string | undefined; clockMs: number | undefined }>(undefined);
  const clockMs =
    running.current && running.current.intent === intent ? running.current.clockMs : context?.clockMs;
  const { data } = useRequest(intent && `${clockMs} ${intent}`, async (signal) => {
    running.current = { intent, clockMs };
    const found = context && (await marksOf(wanted, { uid, ...context }, signal));
    if (!signal.aborted) running.current = undefined;
    return found;
  });
  const switches = layers
    .filter(({ hide }) => hide !== true)
    .map((layer, at) => (
      <label key={at} class="toggle">
        <input
          type="checkbox"
          checked={isOn(layer)}
          onChange={() => setParams(toggled('annotations', text(layer['name'])), { replace: true })}
        />
        <bdi>{text(layer['name']) || 'Annotations'}</bdi>
      </label>
    ));
  return { marks: data?.marks.length ? data.marks : NONE, notes: data?.notes ?? [], switches };
}
