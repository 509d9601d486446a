// What can be typed at a place in a LogQL query.

import { ALL_LINES, codeOf, matchersIn, matcherText, quoted, STAGES, tokensOf, unquoted } from './logql';

export interface Option {
  label: string;
  /** The text to insert, if it differs from the label. */
  apply?: string;
  detail?: string;
}

/** Where the names and values come from. */
export interface Vocabulary {
  labels(selector: string): Promise<string[]>;
  labelValues(name: string, selector: string): Promise<string[]>;
  /** The fields of the lines on the screen, with their values. */
  fields(): Map<string, string[]>;
}

const OVER_TIME = 'count bytes absent sum avg min max first last stdvar stddev quantile'.split(' ');
const FUNCTIONS = [
  ...OVER_TIME.map((name) => `${name}_over_time`),
  ...'rate bytes_rate rate_counter sum avg min max count stddev stdvar'.split(' '),
  ...'topk bottomk sort sort_desc label_replace vector'.split(' '),
];
const LINE_FILTERS = {
  '|=': 'contains',
  '!=': 'doesn’t contain',
  '|~': 'matches a regular expression',
  '!~': 'doesn’t match a regular expression',
  '|>': 'matches a pattern',
};
const RANGES = ['1m', '5m', '15m', '1h', '1d'];

const named = (labels: Iterable<string>, detail?: string): Option[] =>
  [...labels].map((label) => ({ label, ...(detail && { detail }) }));

/**
 * Returns the completions at the cursor. They replace the text from `from` to the cursor. Some are offered
 * only if `isExplicit` is set.
 */
export async function completionsAt(query: string, at: number, isExplicit: boolean, known: Vocabulary) {
  const last = tokensOf(query.slice(0, at)).at(-1);
  if (last?.kind === 'comment' && last.to === at) return undefined;
  const isInString = last?.kind === 'string' && last.to === at && unquoted(last.text) === undefined;
  const typed = isInString || (last?.to === at && /word|number/.test(last.kind)) ? last : undefined;
  const code = codeOf(query.slice(0, typed?.from ?? at));
  const texts = code.map(({ text }) => text);
  const [name = '', before = ''] = [texts.at(-2), texts.at(-1)];
  const open = texts.lastIndexOf('{');
  const isInSelector = open > texts.lastIndexOf('}');
  // Regular expressions are often half typed, so only equalities narrow the options.
  const equalities = matchersIn(code.slice(open)).filter(
    ({ operator, value }) => operator === '=' && value.length > 2,
  );
  const selector = equalities.length > 0 ? `{${equalities.map(matcherText).join(', ')}}` : ALL_LINES;
  const from = typed?.from ?? at;

  if (isInString) {
    const isCompared = /^!?=$/.test(before) && code.at(-2)?.kind === 'word' && !STAGES.includes(name);
    if (!isCompared || !last.text.startsWith('"')) return undefined;
    const values = isInSelector ? await known.labelValues(name, selector) : (known.fields().get(name) ?? []);
    return { from: from + 1, options: named(values.map((value) => quoted(value).slice(1, -1))) };
  }
  if (isInSelector)
    return /^[{,]$/.test(before) ? { from, options: named(await known.labels(selector)) } : undefined;
  const fields = named(known.fields().keys(), 'field');
  if (before === '[') return { from, options: named(RANGES) };
  if (before === '|') return { from, options: [...named([...STAGES, 'unwrap'], 'stage'), ...fields] };
  if (/\b(by|without) \( (\w+ , )*$/.test(`${texts.slice(-40).join(' ')} `)) return { from, options: fields };
  if (!typed && !isExplicit) return undefined;
  if (/^(and|or|unwrap|drop|keep)$/.test(before)) return { from, options: fields };
  if (before === ')' || FUNCTIONS.includes(before)) return { from, options: named(['by', 'without']) };
  if (/^[(,+*/-]?$/.test(before)) return { from, options: named(FUNCTIONS, 'function') };
  const filters = Object.entries(LINE_FILTERS).map(([label, detail]) => ({
    label,
    detail,
    apply: `${label} `,
  }));
  return { from, options: filters };
}
