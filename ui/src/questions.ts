// What to ask first about a metric, by its type.

import { fullName } from './series';

/** As metadata has it; guessed by the name where nothing is known. */
export type MetricType = 'counter' | 'gauge' | 'histogram' | 'summary' | 'unknown' | string;

export function guessType(name: string, known?: MetricType): MetricType {
  if (known && known !== 'unknown' && known !== 'untyped') return known;
  if (name.endsWith('_bucket')) return 'histogram';
  if (/_(total|count|sum)$/.test(name)) return 'counter';
  return 'gauge';
}

/** The name as an expression: one with letters that PromQL doesn't take alone is quoted. */
export function selectorOf(name: string, matchers: Record<string, string>): string {
  if (/^[a-zA-Z_:][a-zA-Z0-9_:]*$/.test(name)) return fullName({ __name__: name, ...matchers });
  const pairs = Object.entries(matchers).map(([label, value]) => `, ${label}=${JSON.stringify(value)}`);
  return `{${JSON.stringify(name)}${pairs.join('')}}`;
}

/** The metric without what a histogram's or a summary's series add to it. */
export const familyOf = (name: string) => name.replace(/_(bucket|count|sum)$/, '');

export function firstQuestion(
  name: string,
  known?: MetricType,
  matchers: Record<string, string> = {},
  labels: string[] = [],
): string {
  const by = labels.map((label) => (/^[a-zA-Z_]\w*$/.test(label) ? label : JSON.stringify(label)));
  const type = guessType(name, known);
  const series = selectorOf(name, matchers);
  const split = (label: string[]) => (label.length > 0 ? ` by (${label.join(', ')}) ` : '');
  if (name.endsWith('_bucket'))
    return `histogram_quantile(0.95, sum by (${[...by, 'le'].join(', ')}) (rate(${series}[5m])))`;
  if (type === 'counter' || type === 'summary' || /_(total|count|sum)$/.test(name))
    return `sum${split(by)}(rate(${series}[5m]))`;
  if (type === 'histogram') return `histogram_quantile(0.95, sum${split(by)}(rate(${series}[5m])))`;
  return by.length > 0 ? `avg${split(by)}(${series})` : series;
}

/** The first question about a histogram with the median and the 99th percentile beside it. Others stay as they are. */
export function quantilesOf(first: string): string {
  if (!first.startsWith('histogram_quantile(0.95')) return first;
  const named = (percent: number) =>
    `label_replace(${first.replace('0.95', `0.${percent}`)}, "percentile", "p${percent}", "", "")`;
  return [50, 95, 99].map(named).join(' or ');
}
