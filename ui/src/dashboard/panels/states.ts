// The states of a state timeline, their colours and their legend.

import { list } from '../read';
import { type Column, type Shown, stepAt } from './fields';
import type { Entry } from './legend';
import { css, type Theme } from './palette';
import type { Series } from './series';
import { joined } from './units';

const MAX_LEGEND_STATES = 20;

export interface State {
  fromMs: number;
  toMs: number;
  shown: Shown;
  label: string;
}

/** A state lasts until the next sample, or until a gap. */
export function statesOf(
  { column, values }: Series,
  times: number[],
  stepMs: number,
  merges: boolean,
): State[] {
  const states: State[] = [];
  let open: State | undefined;
  values.forEach((value, at) => {
    const fromMs = times[at] ?? 0;
    const toMs = times[at + 1] ?? fromMs + stepMs;
    const shown =
      value === undefined || (value === null && column.custom['spanNulls'] === true)
        ? undefined
        : column.show(value);
    const label = shown && joined(shown);
    if (open && (!shown || (merges && open.label === label && css(open.shown.colour) === css(shown.colour))))
      open.toMs = toMs;
    else {
      open = shown && label ? { fromMs, toMs, shown, label } : undefined;
      if (open) states.push(open);
    }
  });
  return states;
}

/** Gives each state its own colour, if the file configures no colours and there are only a few states. */
export function toldApart(rows: State[][], columns: Column[], theme: Theme): State[][] {
  const hasColours = ({ config }: Column) =>
    config['color'] || config['thresholds'] || list(config['mappings']).length > 0;
  const labels = [...new Set(rows.flat().map(({ label }) => label))].sort();
  if (columns.some(hasColours) || labels.length > MAX_LEGEND_STATES) return rows;
  return rows.map((states) =>
    states.map((state) => {
      // If all states are single digits, the digit selects the colour. A state then keeps its colour when
      // other states come and go.
      const index = labels.every((label) => /^\d$/.test(label))
        ? Number(state.label)
        : labels.indexOf(state.label);
      return { ...state, shown: { ...state.shown, colour: theme.series(index) } };
    }),
  );
}

/**
 * Returns the entries of the legend. A few states are listed by name, and states of one colour share an
 * entry. If there are many, the legend lists the thresholds that colour them.
 */
export function entriesOf(states: State[], column: Column | undefined): Entry[] {
  const distinct = [...new Map(states.map(({ label, shown }) => [label, shown]))];
  if (distinct.length <= MAX_LEGEND_STATES) {
    const byColour = new Map<string, Entry>();
    for (const [label, { colour }] of distinct) {
      const key = css(colour);
      const before = byColour.get(key);
      byColour.set(key, { key, name: before ? `${before.name}, ${label}` : label, colour, figures: [] });
    }
    return [...byColour.values()];
  }
  const steps = column?.steps ?? [];
  if (
    !column ||
    states.some(({ shown }) => stepAt(steps, Number(shown.value))?.colour.join() !== shown.colour.join())
  )
    return [];
  return steps.map(({ from, colour }, at) => {
    const name =
      at > 0 ? `≥ ${joined(column.show(from))}` : `< ${joined(column.show(steps[1]?.from ?? Infinity))}`;
    return { key: name, name, colour, figures: [] };
  });
}
