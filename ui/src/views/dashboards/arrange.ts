// Moves and resizes panels by pointer and by keyboard.

import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { panelOf, sectionOf, withBox, withStep } from '../../dashboard/edit';
import { COLUMNS } from '../../dashboard/grid';
import { type Model, type Panel, ROW_PX } from '../../dashboard/model';

/** The gap between the columns of the grid, as in the styles. */
const GAP_PX = 8;
const ARROWS: Record<string, [dx: -1 | 0 | 1, dy: -1 | 0 | 1]> = {
  ArrowLeft: [-1, 0],
  ArrowRight: [1, 0],
  ArrowUp: [0, -1],
  ArrowDown: [0, 1],
};

const placeOf = (model: Model, id: number) => JSON.stringify([sectionOf(model, id), panelOf(model, id)?.box]);

/** The model with the panel where the pointer has dragged it. `grip` is the point of the panel that the pointer holds. */
function dragged(
  model: Model,
  { id, box }: Panel,
  isResize: boolean,
  grip: DOMPoint,
  pointer: PointerEvent,
): Model {
  const grids = [...document.querySelectorAll<HTMLElement>('[data-section]')];
  const grid = isResize
    ? grids.find(({ dataset }) => Number(dataset['section']) === sectionOf(model, id))
    : (grids.filter((other) => other.getBoundingClientRect().top <= pointer.clientY).at(-1) ?? grids[0]);
  if (!grid) return model;
  const { left, top, width } = grid.getBoundingClientRect();
  const x = Math.round((pointer.clientX - grip.x - left) / ((width + GAP_PX) / COLUMNS));
  const y = Math.round((pointer.clientY - grip.y - top) / ROW_PX);
  // `grip` is relative to the panel's top left corner, so `x` and `y` are where a move would put that corner.
  // A resize leaves the corner in place, and grows the panel by the same distance instead.
  const wanted = isResize
    ? { ...box, w: Math.min(COLUMNS - box.x, box.w + x - box.x), h: box.h + y - box.y }
    : { ...box, x, y };
  return withBox(model, id, wanted, Number(grid.dataset['section']));
}

export function useArranging(model: Model, onChange: (model: Model) => void) {
  const [drag, setDrag] = useState<{ id: number; model: Model }>();
  /** The panel that the keyboard moved last. */
  const [moved, setMoved] = useState<{ id: number }>();
  const stop = useRef<AbortController>(undefined);
  useLayoutEffect(() => () => stop.current?.abort(), []);
  // Focus the panel's handle again, because an element loses the focus when it moves in the document.
  useLayoutEffect(
    () => document.querySelector<HTMLElement>(`[data-handle="${moved?.id}"]`)?.focus(),
    [moved],
  );
  const commit = (changed: Model, id: number) => {
    if (placeOf(changed, id) !== placeOf(model, id)) onChange(changed);
  };
  const startDrag = (event: PointerEvent, panel: Panel, isResize: boolean) => {
    const cell = (event.currentTarget as Element).closest('.dash-cell')?.getBoundingClientRect();
    if (!cell || event.button !== 0) return;
    const grip = new DOMPoint(event.clientX - cell.left, event.clientY - cell.top);
    stop.current?.abort();
    stop.current = new AbortController();
    const { signal } = stop.current;
    let latest = model;
    const end = (keep: boolean) => {
      stop.current?.abort();
      setDrag(undefined);
      if (keep) commit(latest, panel.id);
    };
    const move = (pointer: PointerEvent) => {
      const next = dragged(model, panel, isResize, grip, pointer);
      if (placeOf(next, panel.id) === placeOf(latest, panel.id)) return;
      latest = next;
      setDrag({ id: panel.id, model: next });
    };
    addEventListener('pointermove', move, { signal });
    addEventListener('pointerup', () => end(true), { signal });
    addEventListener('pointercancel', () => end(false), { signal });
    addEventListener('keydown', ({ key }) => key === 'Escape' && end(false), { signal });
    setDrag({ id: panel.id, model });
  };
  const pressKey = (event: KeyboardEvent, { id, box }: Panel) => {
    const [dx, dy] = ARROWS[event.key] ?? [];
    if (dx === undefined || dy === undefined || event.altKey || event.ctrlKey || event.metaKey) return;
    event.preventDefault();
    const resized = { ...box, w: Math.min(COLUMNS - box.x, box.w + dx), h: box.h + dy };
    if (event.shiftKey) commit(withBox(model, id, resized), id);
    else commit(dy === 0 ? withBox(model, id, { ...box, x: box.x + dx }) : withStep(model, id, dy), id);
    setMoved({ id });
  };
  return { shown: drag?.model ?? model, draggedId: drag?.id, movedId: moved?.id, startDrag, pressKey };
}

export type Arranging = ReturnType<typeof useArranging>;
