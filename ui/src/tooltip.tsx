// The tooltip of a chart: values, and the marks at the cursor.

import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import type { Ink, Mark } from './marks';
import { clockText, dayText, type Span } from './time_text';
import { plural } from './units';
import type { Zone } from './zone';

export const MAX_ROWS = 16;
const MAX_MARKS = 3;

/** Floats beside a point of its parent, within the window, because a small chart has no room for it. */
export function Tooltip(props: { left: number; top: number; children: ComponentChildren }) {
  const ref = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const place = () => {
      const element = ref.current;
      if (!element?.parentElement) return;
      const chart = element.parentElement.getBoundingClientRect();
      const [x, y] = [chart.left + props.left, chart.top + props.top];
      const { offsetWidth: width, offsetHeight: height } = element;
      element.style.left = `${Math.max(4, x + 16 + width < innerWidth - 16 ? x + 16 : x - 16 - width)}px`;
      element.style.top = `${Math.max(4, Math.min(y + 12, innerHeight - height - 4))}px`;
      element.style.visibility = chart.bottom < 0 || chart.top > innerHeight ? 'hidden' : '';
    };
    place();
    addEventListener('scroll', place, true);
    return () => removeEventListener('scroll', place, true);
  });
  return (
    <div ref={ref} class="values" role="status">
      {props.children}
    </div>
  );
}

export const momentText = (ms: number, zone: Zone) => `${dayText(ms, zone)} ${clockText(ms, zone)}`;

export function periodText({ fromMs, toMs }: Span, zone: Zone): string {
  const isOneDay = dayText(fromMs, zone) === dayText(toMs, zone);
  const end = toMs > fromMs ? ` to ${(isOneDay ? clockText : momentText)(toMs, zone)}` : '';
  return momentText(fromMs, zone) + end;
}

export interface Reading {
  name: string;
  /** The colour, as a CSS value. */
  colour: string;
  text: string;
  /** The value with all its digits, if `text` lacks some. */
  exact?: string | undefined;
  isNearest?: boolean | undefined;
}

export function Readout(props: { heading: string; note?: string | null | undefined; rows: Reading[] }) {
  const { heading, note, rows } = props;
  // The row under the pointer is always kept, even beyond `MAX_ROWS`.
  const kept = rows.filter((row, at) => at < MAX_ROWS || row.isNearest);
  return (
    <>
      <div class="faint">{heading}</div>
      {note && <div>{note}</div>}
      {kept.map(({ name, colour, text, exact, isNearest }, at) => (
        <div key={at} class={isNearest ? 'value nearest' : 'value'}>
          <i class="swatch" style={{ background: colour }} />
          <bdi>{name}</bdi>
          {exact && <span class="faint">{exact}</span>}
          <b>{text}</b>
        </div>
      ))}
      {rows.length === 0 && <div>no value</div>}
      {rows.length > kept.length && <div class="faint">and {rows.length - kept.length} more</div>}
    </>
  );
}

const cut = (text: string, most: number) => (text.length > most ? `${text.slice(0, most - 1)}…` : text);

export function MarkList({ marks, ink, zone }: { marks: Mark[]; ink: Ink; zone: Zone }) {
  return (
    <>
      {marks.slice(0, MAX_MARKS).map((mark, at) => (
        <div key={at} class="annotation">
          <div class="value">
            <i class="swatch" style={{ background: ink(mark.colour) }} />
            <span class="faint">{periodText(mark, zone)}</span>
          </div>
          <b dir="auto">{cut(mark.title, 100)}</b>
          <div dir="auto">{cut(mark.text, 240)}</div>
          <div class="faint">{cut(mark.tags.join(' · '), 120)}</div>
        </div>
      ))}
      {marks.length > MAX_MARKS && (
        <div class="annotation faint">and {plural(marks.length - MAX_MARKS, 'more annotation')}</div>
      )}
    </>
  );
}
