// A list of log lines that stays quick with a hundred thousand of them. It fills the height of its parent.

import type { ComponentChildren } from 'preact';
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { nodeNow } from '../clock';
import { shortened } from '../series';
import { dayText } from '../time_text';
import type { Zone } from '../zone';
import { matchBesideText } from './highlights';
import { type LineActions, LineDetails } from './line_details';
import { LineText } from './line_text';
import { differingLabels, inOrder, type Line, levelOf, lineClock, msOf, type Order } from './lines';
import { prettyJson, visible } from './text';
import { useVirtual } from './virtual';

/** The height of a row that isn't wrapped. It must match the styles. */
const ROW_PX = 24;
/** The maximum number of characters that a row shows. The details show the rest. */
const MAX_ROW_LENGTH = 2_000;
const MAX_EXCERPT_LENGTH = 120;
const MAX_ROW_LABELS = 6;
const SERVICE = 'service_name';
/** The number of lines, from the start of the list, whose labels decide the width of the label column. */
const MEASURED_LINES = 1_000;
/** More lines are requested when only this many rows are left below the visible rows. */
const NEAR_END_ROWS = 60;
const MOVES: Record<string, number> = { ArrowDown: 1, j: 1, ArrowUp: -1, k: -1, PageDown: 20, PageUp: -20 };

export interface LineOptions {
  /** The default is true. */
  showTime?: boolean;
  /** Shows the labels in which the streams of the lines differ. */
  showLabels?: boolean;
  wrap?: boolean;
  /** Indents lines that are JSON. */
  prettyJson?: boolean;
  /** Whether a click on a line opens its details. The default is true. */
  details?: boolean;
  /** Without an order, the lines are shown as they are given. */
  order?: Order | undefined;
}

export interface LineListProps extends LineOptions, LineActions {
  lines: Line[];
  zone: Zone;
  /** The name of the list for screen readers. */
  label: string;
  /** Global regular expressions, whose matches are marked. */
  highlights?: RegExp[] | undefined;
  /** A line that stands out, and is scrolled to at first. */
  marked?: Line | undefined;
  /** Called when the last lines come into view. */
  onNearEnd?: (() => void) | undefined;
  /** Shown after the last line. */
  footer?: ComponentChildren;
}

interface RowProps {
  line: Line;
  list: LineListProps;
  names: string[] | undefined;
  hasDay: boolean;
}

const labelsOf = ({ labels }: Line, names: string[]) =>
  names
    .filter((name) => Object.hasOwn(labels, name))
    // Rows show only the values of labels, so a label whose value repeats the service's name is left out.
    .filter((name) => name === SERVICE || !names.includes(SERVICE) || labels[name] !== labels[SERVICE])
    .slice(0, MAX_ROW_LABELS)
    .map((name) => [name, visible(shortened(labels[name] ?? '', 32))] as const);

/** The labels that rows show, and the width of their column in characters. */
function labelColumnOf(lines: Line[]) {
  // The service is the most informative label, so it comes first and is the last to be cut off.
  const names = [...differingLabels(lines)].sort((a, b) => Number(b === SERVICE) - Number(a === SERVICE));
  const widths = lines
    .slice(0, MEASURED_LINES)
    .map((line) => labelsOf(line, names).reduce((sum, [, value]) => sum + value.length + 2, 0));
  return { names, width: Math.max(8, ...widths) };
}

function summaryOf({ line, list, names, hasDay }: RowProps) {
  const { zone, showTime = true, highlights } = list;
  const text = list.prettyJson ? prettyJson(line.text) : line.text;
  const level = levelOf(line);
  const beside = highlights && matchBesideText(line, highlights);
  return (
    <>
      {showTime && (
        <time>
          {hasDay && `${dayText(msOf(line.timeNs), zone)} `}
          {lineClock(line.timeNs, zone)}
        </time>
      )}
      <span class="line-level">{level === 'unknown' ? '' : level === 'critical' ? 'crit' : level}</span>
      {!!names?.length && (
        <span class="line-labels">
          {labelsOf(line, names).map(([name, value]) => (
            <bdi key={name} title={name}>
              {value}
            </bdi>
          ))}
        </span>
      )}
      <span class={`line-body ${text === line.text ? '' : 'indented'}`}>
        <LineText
          {...{ text, highlights }}
          max={MAX_ROW_LENGTH}
          keepsBreaks={!!list.wrap || text !== line.text}
        />
        {beside && (
          <span class="line-match">
            {visible(beside.name)}=
            <LineText text={shortened(beside.excerpt, MAX_EXCERPT_LENGTH)} highlights={highlights} />
          </span>
        )}
      </span>
    </>
  );
}

/** The content of a row is memoised, so that scrolling renders only the rows that come into view. */
function Summary(props: RowProps) {
  const { line, list, names, hasDay } = props;
  const options = [list.zone, list.showTime, list.highlights, list.prettyJson, list.wrap];
  return useMemo(() => summaryOf(props), [line, names, hasDay, ...options]);
}

export function LineList(props: LineListProps) {
  const { zone, label, order, details = true, showLabels, marked, onNearEnd } = props;
  const lines = useMemo(() => (order ? inOrder(props.lines, order) : props.lines), [props.lines, order]);
  const column = useMemo(() => (showLabels ? labelColumnOf(lines) : undefined), [lines, showLabels]);
  const list = useVirtual(lines, ROW_PX);
  const { box, first, end } = list;
  const [opened, setOpened] = useState<ReadonlySet<number>>(new Set());
  const toFocus = useRef<Line>(undefined);
  const hadFocus = !!box.current?.contains(document.activeElement);
  useLayoutEffect(() => {
    const row =
      toFocus.current && box.current?.querySelector<HTMLElement>(`[data-key="${toFocus.current.key}"]`);
    if (row) {
      row.focus({ preventScroll: true });
      toFocus.current = undefined;
    }
    // Scrolling has removed the focused row from the document, so the list takes the focus.
    else if (hadFocus && document.activeElement === document.body)
      box.current?.focus({ preventScroll: true });
  });
  useEffect(() => {
    if (marked && lines.includes(marked)) list.reveal(lines.indexOf(marked), true);
  }, [marked]);
  const isNearEnd = lines.length - end < NEAR_END_ROWS;
  useEffect(() => {
    if (isNearEnd) onNearEnd?.();
  }, [isNearEnd, lines]);

  const toggle = ({ key }: Line, index: number) => {
    const next = new Set(opened);
    if (!next.delete(key)) {
      next.add(key);
      list.hold(index);
    }
    setOpened(next);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    const target = event.target as HTMLElement;
    const isRow = target.dataset['key'] !== undefined;
    if (event.ctrlKey || event.metaKey || event.altKey || (!isRow && target !== box.current)) return;
    const at = isRow ? lines.findIndex(({ key }) => key === Number(target.dataset['key'])) : -1;
    const move = MOVES[event.key];
    const line = lines[at];
    let to: number | undefined;
    if (event.key === 'Home') to = 0;
    else if (event.key === 'End') to = lines.length - 1;
    else if (move) to = at < 0 ? list.firstVisible : Math.max(0, Math.min(lines.length - 1, at + move));
    else if (line && details && (event.key === 'Enter' || event.key === ' ')) toggle(line, at);
    else if (line && event.key === 'Escape' && opened.has(line.key)) toggle(line, at);
    else return;
    event.preventDefault();
    if (to === undefined) return;
    toFocus.current = lines[to];
    list.reveal(to);
  };
  const today = dayText(nodeNow(), zone);
  const hasDay = [lines[0], lines.at(-1)].some((line) => line && dayText(msOf(line.timeNs), zone) !== today);
  return (
    <div
      ref={box}
      class={`line-list ${props.wrap ? 'wrapped' : ''}`}
      style={{ '--labels-width': `${column?.width ?? 0}ch` }}
      role="region"
      aria-label={label}
      tabIndex={0}
      onScroll={list.onScroll}
      onKeyDown={onKeyDown}
    >
      <div style={{ height: `${list.totalPx}px`, paddingTop: `${list.beforePx}px` }}>
        <div ref={list.drawn} role="list">
          {lines.slice(first, end).map((line, offset) => {
            const isOpen = details && opened.has(line.key);
            // A drag that selects text also ends with a click, which must not toggle the line.
            const onClick = () => getSelection()?.isCollapsed !== false && toggle(line, first + offset);
            return (
              <div
                key={line.key}
                role="listitem"
                aria-posinset={first + offset + 1}
                aria-setsize={lines.length}
                aria-current={line === marked || undefined}
                class={`log-line level-${levelOf(line)} ${isOpen ? 'open' : ''}`}
              >
                <div
                  class="line-summary"
                  data-key={line.key}
                  tabIndex={-1}
                  {...(details && { role: 'button', 'aria-expanded': isOpen, onClick })}
                >
                  <Summary {...{ line, hasDay }} names={column?.names} list={props} />
                </div>
                {isOpen && <LineDetails {...props} line={line} />}
              </div>
            );
          })}
        </div>
      </div>
      {props.footer}
    </div>
  );
}
