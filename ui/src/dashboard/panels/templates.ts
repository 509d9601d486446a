// Fills in Grafana's variables of a field and a value, as in `${__field.labels.job}`.

import type { Field, Frame, Value } from '../frame';

interface Scope {
  field: Field;
  frame: Frame;
  name: string;
  row?: number | undefined;
  value?: Value;
  /** The value with its unit. */
  text?: string;
}

/**
 * The maximum length of a template that is expanded. A template is expanded for each series or cell, so a
 * huge template would be copied many times.
 */
export const MAX_EXPANDED = 10_000;

const VARIABLE = /\$\{(__(?:field|series|value|data|cell)[^}:]{0,200})(?::(\w+))?\}|\$(__cell(?:_\d+)?)/g;

function lookUp(path: string, { field, frame, name, row, value, text }: Scope): Value | undefined {
  const cell = (key: string) =>
    (frame.fields.find((each) => each.displayName === key || each.name === key) ?? frame.fields[Number(key)])
      ?.values[row ?? 0];
  const dotted = path.replace(/\[["']?([^\]"']*)["']?\]/g, '.$1');
  const labels = new Map(Object.entries(field.labels ?? {}));
  if (dotted.startsWith('__field.labels.')) return labels.get(dotted.slice(15));
  if (dotted.startsWith('__data.fields.')) return cell(dotted.slice(14).replace(/\.(text|numeric)$/, ''));
  if (dotted.startsWith('__cell_')) return cell(dotted.slice(7));
  switch (dotted) {
    case '__field.name':
      return field.name === 'Value' ? name : field.name;
    case '__field.displayName':
      return name;
    case '__field.labels':
      return [...labels].map(([label, content]) => `${label}="${content}"`).join(', ');
    case '__series.name':
    case '__data.name':
      return frame.name ?? name;
    case '__data.refId':
      return frame.refId;
    case '__value.time':
      return frame.fields.find(({ type }) => type === 'time')?.values.at(row ?? -1);
    case '__value.text':
    case '__value':
      return text;
    default:
      return /^__(cell|value\.(raw|numeric))$/.test(dotted) ? value : undefined;
  }
}

/**
 * Fills in the variables of a field and a value. The inserted data is never searched for further variables.
 * `encode` is applied to the data, unless the format is `raw`.
 */
export function expand(
  whole: string,
  scope: Scope,
  interpolate: (text: string) => string,
  encode = (text: string) => text,
): string {
  const template = whole.slice(0, MAX_EXPANDED);
  let [result, end] = ['', 0];
  for (const match of template.matchAll(VARIABLE)) {
    const found = String(lookUp(match[1] ?? match[3] ?? '', scope) ?? '');
    result += interpolate(template.slice(end, match.index)) + (match[2] === 'raw' ? found : encode(found));
    end = match.index + match[0].length;
    if (result.length > MAX_EXPANDED) break;
  }
  return (end < template.length ? result + interpolate(template.slice(end)) : result).slice(0, MAX_EXPANDED);
}
