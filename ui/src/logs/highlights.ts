// What the line filters of a query match, as regular expressions for the browser.

import type { Line } from './lines';
import { codeOf, literal, unquoted } from './logql';

const MAX_HIGHLIGHTS = 20;
/** The most ways in which an expression may try to match at each character. */
const MAX_TRIES = 2_000;

const PART =
  /\\[pP]\{\w+\}|\\.|\[\^?\]?(?:\\.|[^\]\\])*\]|\(\?(?::|P?<\w+>)|(?:[*+?]|\{\d+(?:,\d*)?\})\??|./gsu;

const isRepeat = (part: string) => /^([*+]|\{\d)/.test(part);

/**
 * A browser backtracks where the node doesn't, so an expression from a link could freeze the page. This bounds each
 * repetition, and gives up on an expression that repeats a group.
 */
function bounded(parts: string[]): string | undefined {
  if (parts.some((part, at) => isRepeat(part) && parts[at - 1] === ')')) return undefined;
  // Alternatives outside of groups add up, and all others multiply.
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
    // Go may escape any sign, and JavaScript only some.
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
  // What `.*` skips isn't what was searched for.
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
      // Only Go has this syntax.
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

/** The label or metadata by which a search has found a line, if its text doesn't show that. */
export function matchBesideText({ text, metadata, labels }: Line, highlights: RegExp[]) {
  const unseen = highlights.find((highlight) => text.search(highlight) < 0);
  if (!unseen) return undefined;
  // A short value, such as the type of an exception, says more than a part of its stack trace.
  const fields = Object.entries({ ...labels, ...metadata }).sort(([, a], [, b]) => a.length - b.length);
  for (const [name, value] of fields) {
    const at = value.search(unseen);
    if (at > CONTEXT_LENGTH) return { name, excerpt: `…${value.slice(at - CONTEXT_LENGTH)}` };
    if (at >= 0) return { name, excerpt: value };
  }
  return undefined;
}
