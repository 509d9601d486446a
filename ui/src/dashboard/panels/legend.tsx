// A chart with its legend, as a list or a table, below it or on its right.

import type { ComponentChildren } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { widthOf } from '../../width';
import type { Json, Value } from '../frame';
import { number, object, text } from '../read';
import type { Link } from './links';
import { clamp } from './options';
import type { Colour } from './palette';
import { exact, fittedNames, LinkMarks, NOTE_HEIGHT, Note, Swatch, type ViewProps } from './parts';
import { compare, SortHeader, type Sorting } from './sorting';

export interface Entry {
  /** A key that stays the same when the data is refreshed. */
  key: string;
  name: string;
  colour: Colour;
  figures: { text: string; value: Value }[];
  links?: Link[];
  isOff?: boolean;
}

interface Legend {
  entries: Entry[];
  /** The titles of the figures. */
  titles: string[];
  /** `adds` is true if a modifier key is held. */
  onPick?: (key: string, adds: boolean) => void;
}

const ROW = 20;
const FONT_SIZE = 12;
/** The width into which the shortest form of a name fits. */
const MIN_NAME_WIDTH = 70;

/** Returns a unique key for each name, even if names repeat. */
export function keysOf(names: string[]): string[] {
  const counts = new Map<string, number>();
  return names.map((name) => `${counts.set(name, (counts.get(name) ?? 0) + 1).get(name)} ${name}`);
}

/**
 * Tracks which series are shown. A click isolates one series, and a second click shows all series again. A
 * click with a modifier key toggles one series.
 */
export function useIsolation(keys: string[], usual: string[]) {
  const [picked, setPicked] = useState<string[]>();
  const shown = useMemo(() => {
    const present = picked?.filter((key) => keys.includes(key));
    return new Set(present?.length ? present : usual);
  }, [picked, keys, usual]);
  const onPick = (key: string, adds: boolean) => {
    if (adds) setPicked(shown.has(key) ? [...shown].filter((other) => other !== key) : [...shown, key]);
    else setPicked(shown.size === 1 && shown.has(key) ? keys : [key]);
  };
  return [shown, onPick] as const;
}

/** A legend may have hundreds of names, so Tab stops at the first, and arrow keys reach the others. */
function moveFocus(event: KeyboardEvent) {
  const by = { ArrowLeft: -1, ArrowUp: -1, ArrowRight: 1, ArrowDown: 1 }[event.key];
  if (!by || event.altKey || event.metaKey || !(event.target instanceof HTMLElement)) return;
  const names = [
    ...(event.target.closest('.dp-legend')?.querySelectorAll<HTMLElement>('.dp-name button') ?? []),
  ];
  names[names.indexOf(event.target) + by]?.focus();
  event.preventDefault();
  event.stopPropagation();
}

function Name(props: {
  entry: Entry;
  onPick: Legend['onPick'];
  isFirst: boolean;
  short: string | undefined;
}) {
  const { entry, onPick, isFirst, short } = props;
  const content = (
    <>
      <Swatch colour={entry.colour} />
      <bdi>{short}</bdi>
    </>
  );
  return (
    <span class="dp-name" title={entry.name}>
      {onPick ? (
        <button
          type="button"
          title={entry.name}
          aria-pressed={!entry.isOff}
          tabIndex={isFirst ? 0 : -1}
          onKeyDown={moveFocus}
          onClick={(event) => onPick(entry.key, event.ctrlKey || event.metaKey || event.shiftKey)}
        >
          {content}
        </button>
      ) : (
        content
      )}
      <LinkMarks links={entry.links ?? []} />
    </span>
  );
}

/** The width of an entry without its name. */
function widthBesideName({ figures }: Entry, titles: string[], isTable: boolean): number {
  const texts = figures.map((figure, at) =>
    isTable ? figure.text.padEnd(titles[at]?.length ?? 0, '0') : `${titles[at]} ${figure.text}`,
  );
  return texts.reduce((sum, each) => sum + widthOf(each, FONT_SIZE) + 14, 30);
}

function Entries(props: { legend: Legend; options: Json; isTable: boolean; width: number }) {
  const { legend, options, isTable, width } = props;
  const { titles, onPick } = legend;
  const headers = ['Name', ...titles];
  const wanted = text(options['sortBy'])
    .toLowerCase()
    .replace('lastnotnull', 'last *')
    .replace('sum', 'total');
  const [picked, sort] = useState<Sorting>();
  const sorting = picked ?? {
    by: headers.findIndex((title) => title.toLowerCase() === wanted),
    isDescending: options['sortDesc'] === true,
  };
  const sortedBy = (entry: Entry) =>
    sorting.by === 0 ? entry.name : (entry.figures[sorting.by - 1]?.value ?? null);
  const entries = [...legend.entries].sort((a, b) => compare(sortedBy(a), sortedBy(b), sorting.isDescending));
  const room =
    width - Math.max(...entries.slice(0, 60).map((entry) => widthBesideName(entry, titles, isTable)));
  const names = fittedNames(
    entries.map(({ name }) => name),
    FONT_SIZE,
    room,
  );
  if (!isTable) {
    return (
      <ul>
        {entries.map((entry, place) => (
          <li key={entry.key}>
            <Name {...{ entry, onPick }} short={names[place]} isFirst={place === 0} />
            {entry.figures.map((figure, at) => (
              <span key={at} {...exact(figure.value)}>
                <span class="faint">{titles[at]}</span> {figure.text}
              </span>
            ))}
          </li>
        ))}
      </ul>
    );
  }
  return (
    <table>
      {titles.length > 0 && (
        <thead>
          <tr>
            {headers.map((title, at) => (
              <SortHeader key={at} {...{ title, at, sorting, sort }} align={at > 0 ? 'right' : 'left'} />
            ))}
          </tr>
        </thead>
      )}
      <tbody>
        {entries.map((entry, place) => (
          <tr key={entry.key}>
            <td class="dp-wide">
              <Name {...{ entry, onPick }} short={names[place]} isFirst={place === 0} />
            </td>
            {entry.figures.map((figure, at) => (
              <td key={at} class="figures" {...exact(figure.value)}>
                {figure.text}
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}

/** The size is estimated from the texts, so that the chart is drawn only once. */
function sizeOf({ entries, titles }: Legend, options: Json, isTable: boolean, width: number, height: number) {
  const widths = entries
    .slice(0, 60)
    .map((entry) => widthOf(entry.name, FONT_SIZE) + widthBesideName(entry, titles, isTable));
  // Beside the chart, names may be shortened, but figures must fit.
  const least =
    MIN_NAME_WIDTH +
    Math.max(0, ...entries.slice(0, 60).map((entry) => widthBesideName(entry, titles, isTable)));
  if (options['placement'] === 'right' && least <= width * 0.55) {
    const wanted = number(options['width']) || Math.max(...widths) + 24;
    return { isBeside: true, size: Math.round(clamp(wanted, least, width * 0.55)) };
  }
  let [rows, used] = [isTable && titles.length > 0 ? 1 : 0, Infinity];
  for (const each of widths) {
    if (isTable || used + each > width + 14) [rows, used] = [rows + 1, 0];
    used += each;
  }
  // If the legend has to scroll, it ends in half a row, to show that there is more.
  const most = Math.max(isTable ? 2 : 1, Math.floor((height * 0.36) / ROW));
  return { isBeside: false, size: rows > most + 1 ? (most + 0.5) * ROW : rows * ROW };
}

export function WithLegend(props: {
  view: ViewProps;
  legend: Legend;
  note: string;
  /** If the panel is narrower than this, its legend is placed below the chart. */
  leastWidthBeside?: number;
  children: (view: ViewProps) => ComponentChildren;
}) {
  const { view, legend, note, leastWidthBeside = 440 } = props;
  const options: Json = {
    ...object(view.options['legend']),
    ...(view.width < leastWidthBeside && { placement: 'bottom' }),
  };
  const height = view.height - (note ? NOTE_HEIGHT : 0);
  const isTable = options['displayMode'] === 'table';
  const isWanted =
    options['showLegend'] !== false && options['displayMode'] !== 'hidden' && legend.entries.length > 0;
  const { isBeside, size } = sizeOf(legend, options, isTable, view.width, height);
  const isShown = isWanted && (isBeside || height - size >= 60);
  const room = !isShown
    ? { height }
    : isBeside
      ? { height, width: view.width - size - 8 }
      : { height: height - size - 4 };
  return (
    <>
      <div class={isBeside ? 'dp-chart dp-beside' : 'dp-chart'}>
        {props.children({ ...view, ...room })}
        {isShown && (
          <div
            class="dp-legend dp-scroll"
            style={isBeside ? { width: `${size}px`, maxHeight: `${height}px` } : { height: `${size}px` }}
            tabIndex={legend.onPick ? undefined : 0}
          >
            <Entries {...{ legend, options, isTable }} width={isBeside ? size : view.width} />
          </div>
        )}
      </div>
      <Note text={note} />
    </>
  );
}
