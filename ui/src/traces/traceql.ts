// Writes the TraceQL for the fields of the search form.

/** The fields, which are also the names of their URL parameters. An empty one doesn't restrict the search. */
export const FIELDS = ['service', 'operation', 'min', 'attributes', 'errors'] as const;
export type Form = Record<(typeof FIELDS)[number], string>;

type Written = { query: string } | { invalid: 'min' | 'attributes'; hint: string };

/** TraceQL's strings have Go's escapes, which include all that JSON writes. */
const quoted = (text: string) => JSON.stringify(text);

/**
 * Formats an attribute's name for TraceQL. The attribute matches in any scope, unless the name starts with a
 * scope. A quoted name supports only the escapes `\"` and `\\`.
 */
function attributeOf(name: string, isQuoted: boolean): string {
  const scope = isQuoted ? '' : (/^(span|resource|event|link)\.(?=.)|^\.(?=.)/.exec(name)?.[0] ?? '');
  const key = name.slice(scope.length);
  // Without quotes, some first words would be read as a scope.
  const isPlain = /^[a-z_]\w*(\.\w+)*$/i.test(key) && !/^(span|resource|parent)\./.test(key);
  return `${scope || '.'}${isPlain ? key : `"${key.replace(/["\\]/g, '\\$&')}"`}`;
}

const unquoted = (text: string) =>
  text.startsWith('"') ? text.slice(1, -1).replace(/\\(["\\])/g, '$1') : text;

function conditionOf(name: string, operator: string, value: string): string {
  const left = `${attributeOf(unquoted(name), name.startsWith('"'))} ${operator}`;
  const asText = `${left} ${quoted(unquoted(value))}`;
  // A value is not treated as a number if it may not fit into 64 bits, or if it has leading zeros.
  const isNumber = /^-?(0|[1-9]\d{0,17})(\.\d+)?$/.test(value);
  if (operator.includes('~')) return asText;
  if (/[<>]/.test(operator)) return isNumber ? `${left} ${value}` : asText;
  if (!isNumber && value !== 'true' && value !== 'false') return asText;
  // Instrumentations disagree on whether a status code is a number or a string, and TraceQL compares only
  // values of the same type. So the query tests both forms.
  return `(${left} ${value} || ${asText})`;
}

/** Parses `a=1 b!="x y"`, or returns undefined. */
function conditionsOf(text: string): string[] | undefined {
  const pair =
    /\s*("(?:[^"\\]|\\.)+"|[^\s"=!<>~]+)\s*(=~|!~|!=|>=|<=|=|>|<)\s*("(?:[^"\\]|\\.)*"|[^\s"=~]\S*)(?:\s+|$)/y;
  const conditions: string[] = [];
  while (pair.lastIndex < text.length) {
    const [, name, operator, value] = pair.exec(text) ?? [];
    if (!name || !operator || !value) return undefined;
    conditions.push(conditionOf(name, operator, value));
  }
  return conditions;
}

export function traceQlOf({ service, operation, min, attributes, errors }: Form): Written {
  const duration = /^(\d+(?:\.\d+)?) ?(ns|us|µs|ms|s|m|h)$/.exec(min.trim());
  if (min.trim() && !duration) return { invalid: 'min', hint: 'Enter a duration such as 250ms or 1.5s.' };
  const pairs = conditionsOf(attributes.trim());
  if (!pairs)
    return { invalid: 'attributes', hint: 'Enter attributes such as http.status_code>=500 user="Ann Lee".' };
  const conditions = [
    service && `resource.service.name = ${quoted(service)}`,
    operation && `name = ${quoted(operation)}`,
    duration && `duration >= ${duration[1]}${duration[2]?.replace('µ', 'u')}`,
    errors && 'status = error',
    ...pairs,
  ].filter(Boolean);
  return { query: conditions.length > 0 ? `{ ${conditions.join(' && ')} }` : '{}' };
}

/**
 * Returns a query for the calls to a server that sends no spans. It tests the attributes from which span
 * metrics take the server's name.
 */
export function callsTo(peer: string): string {
  const names = ['peer.service', 'db.namespace', 'db.name', 'server.address', 'db.system.name', 'db.system'];
  return `{ ${names.map((name) => `span.${name} = ${quoted(peer)}`).join(' || ')} }`;
}
