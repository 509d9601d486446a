// Explore's graph with stacked areas, or with a logarithmic axis.

import { useMemo } from 'preact/hooks';
import type uPlot from 'uplot';
import { Chart, type ChartProps } from '../../chart';
import { colourOf, variable } from '../../colours';
import type { Matrix } from '../../matrix';
import type { Extend } from '../../plot';
import { formatValue, plural, tickTexts, type Unit } from '../../units';
import type { Style } from './choices';
import { closed, type Layer, logTicks, stack } from './scales';

/** uPlot's own bands would leave a hole in an area wherever the one below it has a gap. */
function fill(plot: uPlot, { from, to }: Layer, colour: string) {
  const { ctx } = plot;
  const lineTo = (at: number, edge: Layer['to']) =>
    ctx.lineTo(plot.valToPos(plot.data[0][at] ?? 0, 'x', true), plot.valToPos(edge[at] ?? 0, 'y', true));
  ctx.fillStyle = colour;
  for (let at = 0; at < to.length; at++) {
    if (to[at] === null) continue;
    const first = at;
    ctx.beginPath();
    for (; (to[at] ?? null) !== null; at++) lineTo(at, to);
    for (let back = at - 1; back >= first; back--) lineTo(back, from);
    ctx.fill();
  }
}

function stacked({ lines, rest }: Matrix): Extend {
  return (options, data) => {
    // The series that have no line of their own are the outermost areas, so that the stack still shows the total.
    const others = rest ? [rest.above, rest.below].map((sums) => sums.map((sum) => sum || null)) : [];
    const layers = stack([...lines.map(({ values }) => values), ...others]);
    const strokes = options.series.slice(options.series.length - lines.length);
    options.series = [
      {},
      ...layers.map(({ of }) => ({ ...(strokes[of] ?? { width: 0, points: { show: false } }) })),
    ];
    data.splice(1, data.length, ...layers.map(({ to }) => to));
    options.bands = [];
    const range = (_: uPlot, low: number | null, high: number | null): [number, number] =>
      low || high ? [Math.min(0, (low ?? 0) * 1.08), Math.max(0, (high ?? 0) * 1.08)] : [0, 1];
    options.scales = { ...options.scales, y: { range } };
    const areas = closed(layers);
    const drawAreas = (plot: uPlot) => {
      plot.ctx.save();
      for (const layer of areas) {
        const isLine = layer.of < lines.length;
        plot.ctx.globalAlpha = isLine ? 0.4 : 1;
        fill(plot, layer, isLine ? colourOf(layer.of) : variable('--band'));
      }
      plot.ctx.restore();
    };
    options.hooks = { ...options.hooks, drawAxes: [drawAreas] };
  };
}

/** Draws the exponents on a linear scale, because uPlot's own logarithmic one fails for very small and large values. */
function logarithmic(unit: Unit): Extend {
  // Bytes have round values at powers of two.
  const base = unit === 'bytes' || unit === 'bytes/s' ? 2 : 10;
  return (options, data) => {
    let [low, high] = [Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY];
    for (let at = 1; at < data.length; at++) {
      data[at] = (data[at] ?? []).map((value) => {
        if (value === null || value <= 0) return null;
        const exponent = base === 2 ? Math.log2(value) : Math.log10(value);
        [low, high] = [Math.min(low, exponent), Math.max(high, exponent)];
        return exponent;
      });
    }
    const ticks = low <= high ? logTicks(low, high, base) : logTicks(0, 1, base);
    const rounded = (value: number) => (base === 10 ? Number(value.toPrecision(1)) : value);
    const texts = tickTexts(
      ticks.map((tick) => rounded(base ** tick)),
      unit,
    );
    options.scales = { ...options.scales, y: { range: () => [ticks[0] ?? 0, ticks.at(-1) ?? 1] } };
    Object.assign(options.axes?.[1] ?? {}, { splits: () => ticks, values: () => texts });
  };
}

function totalAt({ lines, rest }: Matrix, step: number, unit: Unit): string {
  const others = (rest?.above[step] ?? 0) + (rest?.below[step] ?? 0);
  return `Total: ${formatValue(
    lines.reduce((sum, { values }) => sum + (values[step] ?? 0), others),
    unit,
    5,
  )}`;
}

function noteOf({ lines, rest }: Matrix, style: Style): string | undefined {
  const all = [...lines.map(({ values }) => values), rest?.min ?? []];
  if (style === 'stacked') {
    const hasNegative = all.some((values) => values.some((value) => (value ?? 0) < 0));
    const notes = [
      rest && 'The grey area is the sum of the other series.',
      hasNegative && 'Negative values are stacked downwards.',
    ];
    return notes.filter(Boolean).join(' ');
  }
  const cut = all.filter((values) => values.some((value) => value !== null && value <= 0)).length;
  if (cut === 0) return undefined;
  return `A logarithmic axis has no place for zero or negative values. They are gaps in ${plural(cut, 'line')}; the tooltip and the table have them.`;
}

export function StyledChart({ chart, style }: { chart: ChartProps; style: Style }) {
  const { matrix, unit } = chart;
  const extend = useMemo(
    () => (style === 'stacked' ? stacked(matrix) : logarithmic(unit)),
    [matrix, style, unit],
  );
  const note = useMemo(() => noteOf(matrix, style), [matrix, style]);
  const describe = (step: number) => (style === 'stacked' ? totalAt(matrix, step, unit) : null);
  return (
    <>
      <Chart {...chart} {...{ extend, describe }} />
      {note && <p class="help faint">{note}</p>}
    </>
  );
}
