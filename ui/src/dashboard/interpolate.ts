// Fills variables into a dashboard's texts and queries, with Grafana's syntax and formats.

/** The value by which files and URLs select all values of a variable. */
export const ALL = '$__all';

/** Variables can contain each other, so a small file could otherwise make a huge text. */
const MAX_LENGTH = 1_000_000;

export interface Option {
  text: string;
  value: string;
}

/** What a variable stands for. */
export interface Binding {
  /** The selected options, which are all of them if `isAll`. */
  selected: Option[];
  isAll?: boolean;
  /** Replaces the values if `isAll`. It is never escaped. */
  allValue?: string;
  /** Whether it can have several values. A query then gets a regular expression, even for one value. */
  isMulti?: boolean;
}

export type Scope = ReadonlyMap<string, Binding>;

/** A scope with more variables, each of which has one value. */
export function withValues(scope: Scope, values: Record<string, string | number>): Scope {
  const wider = new Map(scope);
  for (const [name, value] of Object.entries(values))
    wider.set(name, { selected: [{ text: String(value), value: String(value) }] });
  return wider;
}

const REFERENCE = /\$(\w+)|\[\[(\w+)(?::(\w+))?\]\]|\$\{(\w+)(?::([^}]{1,100}))?\}/g;

/** The names of the variables that a text uses. */
export function referencesOf(text: string): string[] {
  return Array.from(text.matchAll(REFERENCE), (found) => found[1] ?? found[2] ?? found[4] ?? '');
}

const grouped = (values: string[]) => (values.length === 1 ? values.join() : `(${values.join('|')})`);
const glob = (values: string[]) => (values.length > 1 ? `{${values.join(',')}}` : values.join());
const quoted = (values: string[], quote: string, escaped: string) =>
  values.map((value) => quote + value.replaceAll(quote, escaped) + quote).join(',');
const strict = (encoded: string) =>
  encoded.replace(/[!'()*]/g, (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`);
const percentEncoded = (text: string) => strict(encodeURIComponent(text));
const lucene = (value: string) =>
  Number.isNaN(Number(value)) ? value.replace(/[!*+\-=<>\s&|()[\]{}^~?:\\/"]/g, '\\$&') : value;

/** Formats a time in UTC. Of Moment's tokens, it knows those with a fixed number of digits. */
function dateText(ms: number, format: string): string {
  const iso = new Date(ms).toJSON() ?? 'NaN';
  if (format === 'ms') return String(ms);
  if (format === 'seconds') return String(Math.round(ms / 1e3));
  if (format === '' || format === 'iso') return iso;
  const layout = 'YYYY-MM-DD HH:mm:ss.SSS';
  return format.replace(/YYYY|MM|DD|HH|mm|ss|SSS/g, (token) =>
    iso.slice(layout.indexOf(token), layout.indexOf(token) + token.length),
  );
}

function formatted(name: string, binding: Binding, format: string): string {
  const values = binding.selected.map(({ value }) => value);
  const [kind, ...rest] = format.split(':');
  const argument = rest.join(':');
  if (kind === 'text') return binding.isAll ? 'All' : binding.selected.map(({ text }) => text).join(' + ');
  if (kind === 'queryparam')
    return (binding.isAll ? [ALL] : values).map((value) => `var-${name}=${percentEncoded(value)}`).join('&');
  if (binding.isAll && binding.allValue)
    return kind === 'percentencode' ? percentEncoded(binding.allValue) : binding.allValue;
  switch (kind) {
    case 'raw':
    case 'csv':
      return values.join(',');
    case 'pipe':
      return values.join('|');
    case 'join':
      return values.join(argument || ',');
    case 'regex':
      return grouped(values.map((value) => value.replace(/[\\^$*+?.()|[\]{}/]/g, '\\$&')));
    case 'json':
      return binding.isMulti ? JSON.stringify(values) : values.join();
    case 'html':
      return values.join(', ').replace(/[&<>"']/g, (sign) => `&#${sign.charCodeAt(0)};`);
    case 'distributed':
      return values.join(`,${name}=`);
    case 'singlequote':
      return quoted(values, "'", "\\'");
    case 'doublequote':
      return quoted(values, '"', '\\"');
    case 'sqlstring':
      return quoted(values, "'", "''");
    case 'lucene':
      return values.length > 1 ? `("${values.map(lucene).join('" OR "')}")` : lucene(values.join());
    case 'percentencode':
      return percentEncoded(glob(values));
    case 'uriencode':
      return strict(encodeURI(glob(values)));
    case 'date':
      return dateText(Number(values[0]), argument);
    default:
      return glob(values);
  }
}

/** `plain` formats the references that name no format. A reference to an unknown variable stays as it is. */
function filled(text: string, scope: Scope, plain: (name: string, binding: Binding, at: number) => string) {
  let length = text.length;
  return text.replace(REFERENCE, (reference, bare, old, oldFormat, braced, newFormat, at: number) => {
    const [name, format] = [bare ?? old ?? braced, oldFormat ?? newFormat];
    const binding = scope.get(name);
    if (!binding) return reference;
    const value = format ? formatted(name, binding, format) : plain(name, binding, at);
    length += value.length + binding.selected.length;
    if (length > MAX_LENGTH)
      throw new Error(`With the values of $${name}, the text is too long. Select fewer values.`);
    return value;
  });
}

/** Fills variables into a text that isn't PromQL. Throws if the result is too long. */
export function interpolate(text: string, scope: Scope, format = 'glob'): string {
  return filled(text, scope, (name, binding) => formatted(name, binding, format));
}

/** Fills variables into a title or a link. If that fails, the text stays as it is. */
export function displayed(text: string, scope: Scope, format = 'text'): string {
  try {
    return interpolate(text, scope, format);
  } catch {
    return text;
  }
}

/**
 * Fills variables into PromQL. Several values become a regular expression. A double quote is escaped only inside a
 * string, so that a variable can also hold whole matchers. Throws if the result is too long.
 */
export function interpolateQuery(query: string, scope: Scope): string {
  let [read, inString] = [0, false];
  return filled(query, scope, (_name, { selected, isAll, allValue, isMulti }, at) => {
    for (; read < at; read++) {
      if (query[read] === '\\') read++;
      else if (query[read] === '"') inString = !inString;
    }
    if (isAll && allValue) return allValue;
    const escaped = selected.map(({ value }) => {
      const pattern = isMulti ? value.replace(/[\\$^*{}[\]+?.()|]/g, '\\$&') : value;
      return pattern.replace(inString ? /[\\"]/g : /\\/g, '\\$&');
    });
    return isMulti ? grouped(escaped) : escaped.join();
  });
}
