// Changes to a dashboard. Each function returns a new model, and preserves unknown keys.

import type { Json } from './frame';
import { type Box, COLUMNS, fitted, heightOf, inserted, stacked } from './grid';
import { type Model, type Panel, partsOf, type Section } from './model';
import { object, objects } from './read';
import { isForLoki, referenceTo, sourcesOf } from './sources';

/** The schema version in which the editor writes panels. */
const SCHEMA_VERSION = 39;

export function newUid(): string {
  return Array.from(crypto.getRandomValues(new Uint8Array(12)), (byte) => (byte % 36).toString(36)).join('');
}

export function newDashboard(title: string): Model {
  const time = { from: 'now-6h', to: 'now' };
  return { dashboard: { uid: newUid(), title, schemaVersion: SCHEMA_VERSION, time }, sections: [] };
}

/** Sets the value at a path of keys. `undefined` removes it. */
export function withValue(json: Json, [key = '', ...rest]: string[], value: unknown): Json {
  const inner = rest.length > 0 ? withValue(object(json[key]), rest, value) : value;
  const { [key]: _, ...others } = json;
  return inner === undefined ? others : { ...json, [key]: inner };
}

/**
 * Applies a change that was made to the `converted` form of a panel. Converting a panel of an old type loses
 * some options. So if only the title, the queries or the data source have changed, the change is applied to
 * the original panel.
 */
export function withConvertedChange(panel: Json, converted: Json, changed: Json): Json {
  const keys = Object.keys({ ...converted, ...changed }).filter((key) => converted[key] !== changed[key]);
  if (keys.some((key) => !['title', 'targets', 'datasource'].includes(key))) return changed;
  return keys.reduce((json, key) => withValue(json, [key], changed[key]), panel);
}

export const valueAt = (json: Json, path: string[]): unknown =>
  path.reduce<unknown>((value, key) => object(value)[key], json);

export const withSettings = (model: Model, settings: Json): Model => ({
  ...model,
  dashboard: { ...model.dashboard, ...settings },
});

/** The index of the section that has the panel. */
export const sectionOf = ({ sections }: Model, id: number) =>
  sections.findIndex(({ panels }) => panels.some((panel) => panel.id === id));

export const panelOf = ({ sections }: Model, id: number) => partsOf(sections).find((part) => part.id === id);

function withPanels(model: Model, index: number, change: (panels: Panel[]) => Panel[]): Model {
  const changed = (section: Section, at: number) =>
    at === index ? { ...section, panels: change(section.panels) } : section;
  return { ...model, sections: model.sections.map(changed) };
}

const freeId = ({ sections }: Model) => partsOf(sections).reduce((most, { id }) => Math.max(most, id), 0) + 1;

/** Returns a box of the same size to the right of `box` if there is room, and otherwise below it. */
function nextTo(box: Box, panels: Panel[]): Box {
  const beside = { ...box, x: box.x + box.w };
  const overlaps = ({ box: other }: Panel) =>
    other.x < beside.x + box.w &&
    beside.x < other.x + other.w &&
    other.y < box.y + box.h &&
    box.y < other.y + other.h;
  return beside.x + box.w <= COLUMNS && !panels.some(overlaps) ? beside : { ...box, y: box.y + box.h };
}

/**
 * Returns the data source for a new panel. It refers to the dashboard's data source variable, if there is
 * one, so that the panel follows that variable in Grafana.
 */
function dataSourceOf({ dashboard }: Model, panel: Json): Json {
  const sources = sourcesOf(dashboard);
  const ofLogs = objects(panel['targets']).map((target) => isForLoki(panel, target, sources));
  if (ofLogs.includes(true))
    return ofLogs.includes(false) ? {} : { datasource: referenceTo('loki', sources) };
  const datasource = referenceTo('prometheus', sources);
  return datasource['uid'] ? { datasource } : {};
}

/**
 * Adds a panel at the end of the section at `index`, by default the first section. If `index` isn't given and
 * the first section is missing, collapsed or repeated, a new section is inserted at the top for the panel.
 */
export function withNewPanel(model: Model, given: Json, index?: number): Model {
  const json = { ...dataSourceOf(model, given), ...given };
  const first = model.sections[0];
  const isOpen = first && first.row?.json['collapsed'] !== true && !first.row?.json['repeat'];
  const opened =
    isOpen || index !== undefined ? model : { ...model, sections: [{ panels: [] }, ...model.sections] };
  return withPanels(opened, index ?? 0, (panels) => {
    const last = panels.at(-1)?.box;
    const x = last && last.x + last.w <= COLUMNS / 2 ? COLUMNS / 2 : 0;
    return stacked([
      ...panels,
      { id: freeId(model), path: '', json, box: { x, y: 0, w: COLUMNS / 2, h: 8 } },
    ]);
  });
}

export function withPanelJson(model: Model, id: number, json: Json): Model {
  // The keys keep their order, so that a comparison of two versions shows only the change.
  const changed = (old: Json): Json => ({
    ...Object.fromEntries(Object.keys(old).map((key) => [key, undefined])),
    gridPos: old['gridPos'],
    ...json,
  });
  return withPanels(model, sectionOf(model, id), (panels) =>
    panels.map((panel) => (panel.id === id ? { ...panel, json: changed(panel.json) } : panel)),
  );
}

/** Moves a panel to the end of another section. */
export function withSection(model: Model, id: number, index: number): Model {
  const box = panelOf(model, id)?.box;
  if (!box || index === sectionOf(model, id)) return model;
  return withBox(model, id, { ...box, y: heightOf(model.sections[index]?.panels ?? []) }, index);
}

/**
 * Replaces the sections that have a row. The panels of removed rows move to the section without a row, at the
 * top.
 */
export function withRows(model: Model, rows: Section[]): Model {
  const kept = new Set(rows.map(({ row }) => row?.id));
  const loose = stacked(
    model.sections.filter(({ row }) => !row || !kept.has(row.id)).flatMap(({ panels }) => panels),
  );
  const numbered = rows.map(({ row, panels }) =>
    row ? { row: { ...row, id: row.id || freeId(model) }, panels } : { panels },
  );
  return { ...model, sections: [...(loose.length > 0 ? [{ panels: loose }] : []), ...numbered] };
}

export function withDuplicate(model: Model, original: Panel): Model {
  return withPanels(model, sectionOf(model, original.id), (panels) =>
    inserted(panels, { ...original, id: freeId(model), box: nextTo(original.box, panels) }),
  );
}

export function withoutPanel(model: Model, id: number): Model {
  return withPanels(model, sectionOf(model, id), (panels) =>
    stacked(panels.filter((panel) => panel.id !== id)),
  );
}

/** Moves or resizes a panel, within its section or into the one at `index`. */
export function withBox(model: Model, id: number, box: Box, index = sectionOf(model, id)): Model {
  const panel = panelOf(model, id);
  if (!panel) return model;
  const moved = { ...panel, box: fitted(box) };
  if (index !== sectionOf(model, id))
    return withPanels(withoutPanel(model, id), index, (panels) => inserted(panels, moved));
  const others = (panels: Panel[]) => panels.filter((other) => other !== panel);
  return withPanels(model, index, (panels) => inserted(others(panels), moved, panel.box));
}

/**
 * Moves a panel past its neighbour above (-1) or below (1). If there is no such neighbour, the panel moves
 * into the adjacent section.
 */
export function withStep(model: Model, id: number, direction: -1 | 1): Model {
  const index = sectionOf(model, id);
  const box = panelOf(model, id)?.box;
  if (!box) return model;
  const bottom = heightOf(model.sections[index]?.panels ?? []);
  for (let y = box.y + direction; y >= 0 && y <= bottom; y += direction) {
    const moved = withBox(model, id, { ...box, y });
    if (panelOf(moved, id)?.box.y !== box.y) return moved;
  }
  const next = model.sections[index + direction];
  if (!next) return model;
  return withBox(model, id, { ...box, y: direction > 0 ? 0 : heightOf(next.panels) }, index + direction);
}
