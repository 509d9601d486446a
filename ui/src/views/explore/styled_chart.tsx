// Explore's graph with stacked areas, or with a logarithmic axis.

import { useMemo } from 'preact/hooks';
import { logAxis } from '../../axes';
import { Chart, type ChartProps, TOOLTIP_PRECISION } from '../../chart';
import { variable } from '../../colours';
import { type Extend, extentOf, type Layer, valueAxis } from '../../layers';
import type { Matrix } from '../../matrix';
import type { Heights } from '../../paint';
import { stackedBySign } from '../../stack';
import { formatValue, isBytes, plural, tickTexts, type Unit } from '../../units';
import type { Style } from './choices';

function stacked({ rest }: Matrix, unit: Unit): Extend {
  return (lines) => {
    // The series that have no line of their own are the outermost areas, so that the stack still shows the total.
    const others = (rest ? [rest.above, rest.below] : []).map(
      (sums): Layer => ({ top: sums.map((sum) => sum || null), colour: variable('--band'), opacity: 1 }),
    );
    const parts = stackedBySign([...lines, ...others]);
    const areas = parts.map((part) => ({ opacity: 0.4, ...part, top: part.outline ?? [] }));
    const edges = parts.filter(({ opacity }) => !opacity).map(({ top, colour }) => ({ top, colour }));
    const [low, high] = extentOf([{ top: [0] }, ...parts]);
    return { layers: [...areas, ...edges], axis: valueAxis(low * 1.08, low < high ? high * 1.08 : 1, unit) };
  };
}

function logarithmic(unit: Unit): Extend {
  // Bytes have round values at powers of two.
  const [base, log] = isBytes(unit) ? [2, Math.log2] : [10, Math.log10];
  const exponents = (values: Heights) => values.map((value) => (value && value > 0 ? log(value) : null));
  const rounded = (value: number) => (base === 10 ? Number(value.toPrecision(1)) : value);
  const labels = (ticks: number[]) =>
    tickTexts(
      ticks.map((tick) => rounded(base ** tick)),
      unit,
    );
  return (lines, rest) => {
    const layers = [...rest, ...lines].map((layer) => ({
      ...layer,
      top: exponents(layer.top),
      base: layer.base && exponents(layer.base),
    }));
    const [low, high] = extentOf(layers);
    const min = low > high ? 0 : Math.floor(low);
    return { layers, axis: logAxis(min, Math.max(min + 1, Math.ceil(high)), base === 10, labels) };
  };
}

function totalAt({ lines, rest }: Matrix, step: number, unit: Unit): string {
  const others = (rest?.above[step] ?? 0) + (rest?.below[step] ?? 0);
  return `Total: ${formatValue(
    lines.reduce((sum, { values }) => sum + (values[step] ?? 0), others),
    unit,
    TOOLTIP_PRECISION,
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
    () => (style === 'stacked' ? stacked(matrix, unit) : logarithmic(unit)),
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
