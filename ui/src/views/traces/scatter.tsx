// The traces of a search by their start and duration.

import { useLayoutEffect, useMemo, useState } from 'preact/hooks';
import type uPlot from 'uplot';
import { useWidth } from '../../chart';
import { clamp } from '../../clamp';
import { isDark } from '../../colours';
import type { Matrix } from '../../matrix';
import { draw } from '../../plot';
import { useStore } from '../../store';
import { clockText, dayText, type Span, zoomTo } from '../../time';
import type { Summary } from '../../traces/requests';
import { plural } from '../../units';
import { navigate } from '../../url_state';
import type { Zone } from '../../zone';
import { millisText, Name, withSearch } from './parts';

const HEIGHT_PX = 180;
/** The labels of a shorter axis would repeat, because they have whole seconds. */
const MIN_AXIS_MS = 20e3;

interface ScatterProps {
  traces: Summary[];
  /** The range in which `traces` are all that match. Without it, older ones are missing. */
  range: Span | undefined;
  zone: Zone;
}

/** The axis leaves out the time that the search hasn't reached, which would seem to have no traces. */
function axisOf(traces: Summary[], range: Span | undefined): Span {
  const times = [...traces.map(({ startMs }) => startMs), ...(range ? [range.fromMs, range.toMs] : [])];
  const [fromMs, toMs] = [Math.min(...times), Math.max(...times)];
  const room = Math.max((toMs - fromMs) / 100, (MIN_AXIS_MS - (toMs - fromMs)) / 2);
  return { fromMs: fromMs - room, toMs: toMs + room };
}

/** Draws the axes alone. Dragging across them zooms, as in every chart. */
function useAxes({ traces, range, zone }: ScatterProps) {
  const [box, width] = useWidth<HTMLDivElement>();
  const [plot, setPlot] = useState<uPlot>();
  const dark = useStore(isDark);
  useLayoutEffect(() => {
    if (!box.current || width === 0) return;
    const span = axisOf(traces, range);
    const longest = Math.max(1, ...traces.map(({ durationMs }) => durationMs)) / 1e3;
    const matrix: Matrix = {
      grid: { start: span.fromMs / 1e3, step: (span.toMs - span.fromMs) / 1e3, count: 2 },
      lines: [{ labels: {}, values: [0, longest], nonFinite: [] }],
      rows: [],
      notes: [],
    };
    const drawn = draw(box.current, {
      ...{ matrix, span, zone, width, height: HEIGHT_PX, unit: 'seconds', heat: false },
      extend: ({ series }) => Object.assign(series[1] ?? {}, { paths: () => null, points: { show: false } }),
      onCursor: () => {},
      onSelect: zoomTo,
      onReady: setPlot,
    });
    return () => drawn.destroy();
  }, [traces, width, zone, dark]);
  return { box, plot };
}

function placeOf({ startMs, durationMs }: Summary, plot: uPlot) {
  const [x, y] = [plot.valToPos(startMs / 1e3, 'x'), plot.valToPos(durationMs / 1e3, 'y')];
  return { left: plot.over.offsetLeft + x, top: plot.over.offsetTop + y };
}

export function Scatter(props: ScatterProps) {
  const { traces, zone } = props;
  const { box, plot } = useAxes(props);
  const [pointedId, point] = useState<string>();
  const inOrder = useMemo(() => [...traces].sort((a, b) => a.startMs - b.startMs), [traces]);
  const at = inOrder.findIndex(({ id }) => id === pointedId);
  const pointed = inOrder[at];
  const dots = useMemo(() => {
    if (!plot) return null;
    return inOrder.map((trace) => {
      const { left, top } = placeOf(trace, plot);
      const dot = {
        class: `trace-dot ${trace.errors > 0 ? 'failed' : ''}`,
        style: { left: `${left}px`, top: `${top}px` },
        onPointerEnter: () => point(trace.id),
        onPointerLeave: () => point(undefined),
      };
      return <a key={trace.id} href={withSearch({ trace: trace.id })} tabIndex={-1} {...dot} />;
    });
    // New traces get new axes, and must not be placed by the old ones.
  }, [plot]);
  const keys = (event: KeyboardEvent) => {
    const by = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    const last = inOrder.length - 1;
    if (event.altKey || event.metaKey) return;
    if (by) point(inOrder[pointed ? clamp(at + by, 0, last) : last]?.id);
    else if (event.key === 'Enter' && pointed) navigate(withSearch({ trace: pointed.id }));
    else if (event.key === 'Escape') point(undefined);
    else return;
    event.preventDefault();
  };
  const place = pointed && plot && placeOf(pointed, plot);
  return (
    <div
      class="chart scatter"
      role="group"
      tabIndex={0}
      aria-label="Chart: traces by start and duration. Arrow keys select a trace, Enter opens it."
      onKeyDown={keys}
      onBlur={() => point(undefined)}
    >
      <div ref={box} class="canvas" style={{ height: `${HEIGHT_PX}px` }} aria-hidden="true" />
      <div aria-hidden="true">{dots}</div>
      {place && (
        <>
          <i class="pointed" style={{ left: `${place.left}px`, top: `${place.top}px` }} />
          <div class={`values ${place.left > plot.width / 2 ? 'on-left' : 'on-right'}`} role="status">
            <div class="faint">
              {dayText(pointed.startMs, zone)} {clockText(pointed.startMs, zone)}
            </div>
            <div class="value">
              <Name text={`${pointed.service} ${pointed.name}`} /> <b>{millisText(pointed.durationMs)}</b>
            </div>
            {plural(pointed.spans, 'span')}, {plural(pointed.errors, 'error')}
          </div>
        </>
      )}
    </div>
  );
}
