// The structure of a dashboard file: its rows and panels, whatever its schema version.

import type { Json } from './frame';
import { type Box, COLUMNS, fitted, heightOf, inReadingOrder, stacked } from './grid';
import { isObject, list, number, object, objects, text } from './read';

/** The height of a row of the grid with its gap, in pixels. */
export const ROW_PX = 38;

export interface Panel {
  /** An id that is unique among the panels and rows. The file's `id` is used if it is unique. */
  id: number;
  /** The JSON pointer by which the node's report names the panel. */
  path: string;
  json: Json;
  /**
   * A library panel's reference in the file, and the model that replaced it. Saving writes the reference back
   * unless `json` has been changed.
   */
  library?: { reference: Json; model: Json };
  /** The panel's position, relative to the top of its section. */
  box: Box;
}

/** A row with its panels, or panels that belong to no row. */
export interface Section {
  row?: Panel;
  panels: Panel[];
}

export interface Model {
  /** Set if the file is a response or a resource of Grafana's API, which holds the dashboard under `key`. */
  wrapper?: { file: Json; key: 'dashboard' | 'spec' };
  dashboard: Json;
  sections: Section[];
}

export const ROW_BOX: Box = { x: 0, y: 0, w: COLUMNS, h: 1 };

function childrenOf(parent: Json, key: string, path: string): { json: Json; path: string }[] {
  return list(parent[key]).flatMap((json, index) =>
    // Skip the copies of repeated panels and rows, which old versions of Grafana saved in the file.
    isObject(json) && !json['repeatPanelId'] && !json['repeatRowId']
      ? [{ json, path: `${path}/${key}/${index}` }]
      : [],
  );
}

function heightIn(json: Json): number | undefined {
  const pixels = Number.parseInt(text(json['height']), 10) || number(json['height']);
  return pixels ? Math.max(3, Math.ceil(pixels / ROW_PX)) : undefined;
}

/**
 * Returns the panels in `parent`. A panel without `gridPos` is placed after the previous panel. Its width
 * comes from `span`, which counts twelfths of the dashboard's width.
 */
function panelsIn(parent: Json, path: string): Panel[] {
  let last: Box = { x: 0, y: 0, w: 0, h: 0 };
  return childrenOf(parent, 'panels', path).map((child) => {
    const { json } = child;
    const given = object(json['gridPos']);
    const w =
      number(given['w']) ?? (json['type'] === 'row' ? COLUMNS : Math.floor(number(json['span']) || 4) * 2);
    const h = number(given['h']) ?? heightIn(json) ?? heightIn(parent) ?? 7;
    const fits = last.x + last.w + w <= COLUMNS;
    const next = fits ? { x: last.x + last.w, y: last.y } : { x: 0, y: last.y + last.h };
    const y = number(given['y']);
    last = fitted({ w, h, ...(y === undefined ? next : { x: number(given['x']) ?? 0, y }) });
    return { ...child, id: 0, box: last };
  });
}

/** Before schema version 16, a dashboard was a list of rows. */
function oldSections(dashboard: Json): Section[] {
  const rows = childrenOf(dashboard, 'rows', '');
  const hasTitles = rows.some(({ json }) => json['showTitle'] || json['collapse'] || json['repeat']);
  const sections = rows.map(({ json, path }) => {
    const { collapse, showTitle: _, height: __, ...rest } = json;
    const row = { id: 0, path, box: ROW_BOX, json: { ...rest, type: 'row', collapsed: collapse === true } };
    return { row, panels: stacked(panelsIn(json, path)) };
  });
  if (hasTitles) return sections;
  let top = 0;
  const panels = sections.flatMap((section) => {
    const own = section.panels.map((panel) => ({ ...panel, box: { ...panel.box, y: panel.box.y + top } }));
    top += heightOf(section.panels);
    return own;
  });
  return [{ panels }];
}

/** An open row is followed by its panels, and a collapsed row contains them. */
function sectionsOf(dashboard: Json): Section[] {
  const sections: Section[] = [];
  let open: Section | undefined;
  for (const panel of inReadingOrder(panelsIn(dashboard, ''))) {
    if (panel.json['type'] === 'row') {
      const section = { row: panel, panels: inReadingOrder(panelsIn(panel.json, panel.path)) };
      sections.push(section);
      open = panel.json['collapsed'] === true ? undefined : section;
    } else if (open) open.panels.push(panel);
    else {
      open = { panels: [panel] };
      sections.push(open);
    }
  }
  return sections;
}

/** The rows and panels of all sections. */
export const partsOf = (sections: Section[]): Panel[] =>
  sections.flatMap(({ row, panels }) => (row ? [row, ...panels] : panels));

function assignIds(parts: Panel[]) {
  const taken = new Set<number>();
  for (const part of parts) {
    const id = number(part.json['id']) ?? 0;
    if (Number.isInteger(id) && id > 0 && id < 2 ** 31 && !taken.has(id)) part.id = id;
    taken.add(part.id);
  }
  let next = 1;
  for (const part of parts.filter(({ id }) => id === 0)) {
    while (taken.has(next)) next++;
    part.id = next++;
  }
}

/** Replaces references to library panels by the models that the file was exported with, as the node's check does. */
function resolveLibrary(parts: Panel[], { __elements: elements }: Json) {
  const models = new Map<string, Json>();
  for (const element of objects(isObject(elements) ? Object.values(elements) : elements)) {
    // Remove the reference to the library. If an edited panel kept it, Grafana would discard the change.
    const { libraryPanel: _, ...model } = object(element['model']);
    const uid = text(element['uid']);
    if (uid && !['', 'row'].includes(text(model['type']))) models.set(uid, model);
  }
  for (const part of parts) {
    const model = models.get(text(object(part.json['libraryPanel'])['uid']));
    if (!model || text(part.json['type'])) continue;
    part.library = { reference: part.json, model };
    part.json = model;
  }
}

/** Reads a file that the node has accepted. */
export function modelOf(source: string): Model {
  const file = object(JSON.parse(source.replace(/^\ufeff/, '')));
  const isResource = file['kind'] === 'Dashboard' && isObject(file['spec']);
  const key = isObject(file['dashboard']) ? 'dashboard' : isResource ? 'spec' : undefined;
  const dashboard = key ? object(file[key]) : file;
  const all = [...sectionsOf(dashboard), ...oldSections(dashboard)];
  const sections = all
    .filter(({ row, panels }) => row || panels.length > 0)
    .map((section) => ({ ...section, panels: stacked(section.panels) }));
  assignIds(partsOf(sections));
  resolveLibrary(partsOf(sections), dashboard);
  return { ...(key ? { wrapper: { file, key } } : {}), dashboard, sections };
}

/**
 * Serialises a model. Rows of old schemas are written in the current format, and every other key is
 * unchanged.
 */
export function sourceOf({ wrapper, dashboard, sections }: Model): string {
  let top = 0;
  const written = ({ id, json, library, box }: Panel): Json => {
    const own = json === library?.model ? library.reference : json;
    return { ...own, id, gridPos: { ...object(own['gridPos']), ...box, y: top + box.y } };
  };
  const panels = sections.flatMap(({ row, panels }) => {
    const head = row && written({ ...row, box: ROW_BOX });
    if (row) top++;
    const own = panels.map(written);
    if (row?.json['collapsed'] === true) return [{ ...head, panels: own }];
    top += heightOf(panels);
    return head ? [{ ...head, panels: [] }, ...own] : own;
  });
  const changed = { ...dashboard, rows: undefined, panels };
  return `${JSON.stringify(wrapper ? { ...wrapper.file, [wrapper.key]: changed } : changed, null, 2)}\n`;
}
