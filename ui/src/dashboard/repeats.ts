// Repeats panels and rows for each selected value of a variable.

import { type Box, COLUMNS, stacked } from './grid';
import type { Scope } from './interpolate';
import type { Panel, Section } from './model';
import { number, text } from './read';

export const MAX_REPEATS = 100;
/** The maximum number of copies. Repetition stops when it is reached. */
export const MAX_COPIES = 1_000;

/** A panel or a row as it appears on the page. */
export interface Instance {
  /** The value of `viewPanel` in the URL: the panel's id, followed by the numbers of its copy. */
  key: string;
  panel: Panel;
  box: Box;
  scope: Scope;
}

export interface ShownSection {
  key: string;
  row?: Instance;
  instances: Instance[];
}

interface Layout {
  sections: ShownSection[];
  /** The variables that have more values than are shown. */
  cut: string[];
}

/** Copies side by side fill the width of the dashboard. */
function boxOfCopy({ json, box }: Panel, index: number, count: number): Box {
  if (json['repeatDirection'] === 'v') return box;
  const perRow = Math.max(1, Math.min(count, COLUMNS, Math.floor(number(json['maxPerRow']) || 4)));
  const edge = (column: number) => Math.round((column * COLUMNS) / perRow);
  return { ...box, x: edge(index % perRow), w: edge((index % perRow) + 1) - edge(index % perRow) };
}

/**
 * Lays out the rows and panels with their copies. If `once` is set, as it is for editing, nothing is
 * repeated: each panel and row keeps its place and shows the variable's first value.
 */
export function layoutOf(sections: Section[], scope: Scope, once = false): Layout {
  const cut = new Set<string>();
  let left = MAX_COPIES;
  /** `size` is the number of panels that one copy adds. */
  const copies = (panel: Panel, outer: Scope, suffix: string, size: number): Instance[] => {
    const name = text(panel.json['repeat']);
    const binding = outer.get(name);
    const key = `${panel.id}${suffix}`;
    if (!binding?.selected.length) return [{ key, panel, box: panel.box, scope: outer }];
    const options = binding.selected.slice(0, once ? 1 : Math.min(MAX_REPEATS, 1 + Math.floor(left / size)));
    left -= (options.length - 1) * size;
    if (!once && options.length < binding.selected.length) cut.add(name);
    return options.map((option, index) => ({
      key: index === 0 ? key : `${key}-clone-${index}`,
      panel,
      box: once ? panel.box : boxOfCopy(panel, index, options.length),
      scope: new Map(outer).set(name, { selected: [option], isMulti: binding.isMulti ?? false }),
    }));
  };
  const shown = sections.flatMap(({ row, panels }, index): ShownSection[] => {
    const inside = (own: Scope, suffix: string) =>
      stacked(panels.flatMap((panel) => copies(panel, own, suffix, 1)));
    if (!row) return [{ key: `section-${index}`, instances: inside(scope, '') }];
    return copies(row, scope, '', panels.length + 1).map((copy, number) => ({
      key: copy.key,
      row: copy,
      instances: inside(copy.scope, number === 0 ? '' : `-row-${number}`),
    }));
  });
  return { sections: shown, cut: [...cut] };
}
