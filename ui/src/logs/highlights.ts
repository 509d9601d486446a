// What the line filters of a query match, as regular expressions for the browser.

import type { Line } from './lines';
import { codeOf, literal, unquoted } from './logql';

const MAX_HIGHLIGHTS = 20;
/** The maximum number of ways in which an expression may try to match at each character. */
const MAX_TRIES = 2_000;

const PART =
  /\\[pP]\{\w+\}|\\.|\[\^?\]?(?:\\.|[^\]\\])*\]|\(\?(?::|P?<\w+>)|(?:[*+?]|\{\d+(?:,\d*)?\})\??|./gsu;

const isRepeat = (part: string) => /^([*+]|\{\d)/.test(part);

/**
 * Limits the backtracking of an expression. Unlike the node, a browser backtracks, so an expression from a
 * link could freeze the page. Each repetition gets an upper bound. Returns undefined for an expression that
 * repeats a group.
 */
function bounded(parts: string[]): string | undefined {
  if (parts.some((part, at) => isRepeat(part) && parts[at - 1] === ')')) return undefined;
  // Top-level alternatives add to the number of tries. All other choices multiply it.
  let [depth, choices, branches] = [0, 0, 1];
  for (const part of parts) {
    depth += Number(part.startsWith('(')) - Number(part === ')');
    if (part === '|' && depth === 0) branches++;
    else if (part === '|' || part.startsWith('?')) choices++;
  }
  const tries = MAX_TRIES / 2 ** choices / branches;
  const isOpen = (part: string) => isRepeat(part) && !/^\{\d\d?\}/.test(part);
  const extra = Math.min(200, Math.floor(tries ** (1 / Math.max(1, parts.filter(isOpen).length))) - 1);
  if (extra < 1) return undefined;
  const written = parts.map((part) => {
    if (part.startsWith('(?')) return '(?:';
    // Go allows escaping any punctuation, but JavaScript allows only some, so the other escapes are removed.
    if (/^\\[^\w\\^$.*+?()[\]{}|/]$/.test(part)) return part.slice(1);
    if (!isOpen(part)) return part;
    const [least = 0, most = Number.POSITIVE_INFINITY] = part.match(/\d+/g)?.map(Number) ?? [
      Number(part[0] === '+'),
    ];
    return `{${least},${Math.min(part.includes(',') || part[0] !== '{' ? most : least, least + extra)}}`;
  });
  return written.join('');
}

function ofRegex(regex: string): RegExp[] {
  const [prefix = '', flags = ''] = /^\(\?([ims]+)\)/.exec(regex) ?? [];
  // Split the expression at `.*`, so that the text that it skips isn't highlighted.
  const sections: string[][] = [[]];
  const parts = regex.slice(prefix.length).match(PART) ?? [];
  let depth = 0;
  for (let at = 0; at < parts.length; at++) {
    const part = parts[at] ?? '';
    depth += Number(part.startsWith('(')) - Number(part === ')');
    if (depth === 0 && part === '.' && /^[*+]/.test(parts[at + 1] ?? '')) {
      sections.push([]);
      at++;
    } else sections.at(-1)?.push(part);
  }
  return sections.flatMap((section) => {
    const source = bounded(section);
    try {
      return source ? [new RegExp(source, `gu${flags}`)] : [];
    } catch {
      // The expression uses syntax that only Go supports, so nothing is highlighted.
      return [];
    }
  });
}

const ofText = (text: string, flags = 'g') => (text.trim() ? [new RegExp(literal(text), flags)] : []);

export function highlightsOf(query: string): RegExp[] {
  const found: RegExp[] = [];
  let operator = '';
  for (const { kind, text } of codeOf(query)) {
    const value = kind === 'string' ? unquoted(text) : undefined;
    const continuesOperator = text === 'anywhere' || (text === '(' && operator.endsWith('anywhere'));
    if (continuesOperator) operator += text;
    else if (value === undefined) operator = text === 'or' ? operator : text;
    else if (operator === '|=anywhere(') found.push(...ofText(value, 'giu'));
    else if (operator === '|=') found.push(...ofText(value));
    else if (operator === '|~') found.push(...ofRegex(value));
  }
  return found.slice(0, MAX_HIGHLIGHTS);
}

/** The number of a value's characters that are shown before its match. */
const CONTEXT_LENGTH = 16;

/** Returns the label or metadata that matched a search, if the match isn't in the line's text. */
export function matchBesideText({ text, metadata, labels }: Line, highlights: RegExp[]) {
  const unseen = highlights.find((highlight) => text.search(highlight) < 0);
  if (!unseen) return undefined;
  // Try short values first. The type of an exception, for example, says more than an excerpt of its stack
  // trace.
  const fields = Object.entries({ ...labels, ...metadata }).sort(([, a], [, b]) => a.length - b.length);
  for (const [name, value] of fields) {
    const at = value.search(unseen);
    if (at > CONTEXT_LENGTH) return { name, excerpt: `…${value.slice(at - CONTEXT_LENGTH)}` };
    if (at >= 0) return { name, excerpt: value };
  }
  return undefined;
}
