// The traces of a search by their start and duration.

import { useMemo, useState } from 'preact/hooks';
import { valueAxis } from '../../layers';
import type { Area } from '../../paint';
import { type Cursor, type Picture, Plot } from '../../plot';
import type { Span } from '../../time';
import { momentText, Tooltip } from '../../tooltip';
import type { Summary } from '../../traces/requests';
import { plural } from '../../units';
import { navigate } from '../../url_state';
import type { Zone } from '../../zone';
import { millisText, Name, withSearch } from './parts';

const HEIGHT_PX = 180;
/**
 * The minimum length of the time axis. The labels of a shorter axis would repeat, because they show whole
 * seconds.
 */
const MIN_AXIS_MS = 20e3;

interface ScatterProps {
  traces: Summary[];
  /**
   * The time range of the search, if `traces` holds all matching traces in it. It is undefined if the result
   * was cut off or may be incomplete.
   */
  range: Span | undefined;
  zone: Zone;
}

/**
 * Returns the range of the time axis. It leaves out the time that the search hasn't reached, which would
 * wrongly appear to have no traces.
 */
function axisOf(traces: Summary[], range: Span | undefined): Span {
  const times = [...traces.map(({ startMs }) => startMs), ...(range ? [range.fromMs, range.toMs] : [])];
  const [fromMs, toMs] = [Math.min(...times), Math.max(...times)];
  const room = Math.max((toMs - fromMs) / 100, (MIN_AXIS_MS - (toMs - fromMs)) / 2);
  return { fromMs: fromMs - room, toMs: toMs + room };
}

/**
 * Draws the dots as elements instead of on the canvas, because they are links. `selected` is the trace at the
 * keyboard's cursor.
 */
function Dots(props: { traces: Summary[]; area: Area; selected: Summary | undefined; zone: Zone }) {
  const { traces, area, selected, zone } = props;
  const [pointedId, point] = useState<string>();
  const pointed = traces.find(({ id }) => id === pointedId) ?? selected;
  const placeOf = (trace: Summary) => ({ left: area.x(trace.startMs), top: area.y(trace.durationMs / 1e3) });
  const styleOf = (trace: Summary) => ({ left: `${placeOf(trace).left}px`, top: `${placeOf(trace).top}px` });
  const dots = useMemo(() => {
    return traces.map((trace) => {
      const dot = {
        class: `trace-dot ${trace.errors > 0 ? 'failed' : ''}`,
        style: styleOf(trace),
        onPointerEnter: () => point(trace.id),
        onPointerLeave: () => point(undefined),
      };
      return <a key={trace.id} href={withSearch({ trace: trace.id })} tabIndex={-1} {...dot} />;
    });
    // The dots depend only on `area`. New traces cause new axes, and must not be positioned on the old axes
    // in the meantime.
  }, [area]);
  return (
    <>
      <div aria-hidden="true">{dots}</div>
      {pointed && (
        <>
          <i class="pointed" style={styleOf(pointed)} />
          <Tooltip {...placeOf(pointed)}>
            <div class="faint">{momentText(pointed.startMs, zone)}</div>
            <div class="value">
              <Name text={`${pointed.service} ${pointed.name}`} /> <b>{millisText(pointed.durationMs)}</b>
            </div>
            {plural(pointed.spans, 'span')}, {plural(pointed.errors, 'error')}
          </Tooltip>
        </>
      )}
    </>
  );
}

export function Scatter({ traces, range, zone }: ScatterProps) {
  const { inOrder, picture, span } = useMemo(() => {
    const inOrder = [...traces].sort((a, b) => a.startMs - b.startMs);
    const longest = Math.max(1, ...traces.map(({ durationMs }) => durationMs)) / 1e3;
    const picture: Picture = {
      stops: inOrder.map(({ startMs }) => startMs),
      isSparse: true,
      axes: [valueAxis(0, longest * 1.08, 'seconds')],
      hasGrid: true,
      series: [],
    };
    return { inOrder, picture, span: axisOf(traces, range) };
  }, [traces]);
  // Returns the trace at the keyboard's cursor. The pointer's cursor selects nothing, because the pointer
  // uses the dots directly.
  const traceAt = (cursor?: Cursor) =>
    cursor && cursor.share === undefined ? inOrder[cursor.stop] : undefined;
  const open = (trace?: Summary) => trace && navigate(withSearch({ trace: trace.id }));
  return (
    <Plot
      {...{ picture, span, zone }}
      class="chart scatter"
      label="traces by start and duration. Arrow keys select a trace, Enter opens it."
      height={HEIGHT_PX}
      onPick={(cursor) => open(traceAt(cursor))}
      overlay={(area, cursor) => <Dots traces={inOrder} selected={traceAt(cursor)} {...{ area, zone }} />}
    />
  );
}
