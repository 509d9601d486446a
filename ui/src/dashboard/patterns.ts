// A dashboard's regular expressions, matched so that they can't freeze the page.

import { Unsupported } from './read';
import { type Budget, compile, type Program, Refused, search } from './regex';

/**
 * The maximum number of steps that one expression may take per turn of the event loop. These steps take about
 * a fifth of a second.
 */
const MAX_STEPS = 10_000_000;
/** The maximum number of steps that all expressions together may take per turn of the event loop. */
const MAX_STEPS_OF_ALL = 3 * MAX_STEPS;
/** Compiling a character takes about as long as this many steps. */
const STEPS_TO_COMPILE = 100;
const MAX_CACHED = 500;
const MAX_REPLACED_LENGTH = 100_000;

/** Each method throws `Unsupported` if the expression takes too long. */
interface Pattern {
  test(text: string): boolean;
  /** The first match and its groups, or null. */
  exec(text: string): RegExpExecArray | null;
  /** All matches if the expression has the flag `g`, and otherwise the first. */
  matches(text: string): RegExpExecArray[];
  replace(text: string, replacement: string): string;
}

/** The steps that were taken in the current turn of the event loop. */
let spent: { all: number; bySource: Map<string, number> } | undefined;

function refusal(source: string, why: string): Unsupported {
  const shown = source.length > 80 ? `${source.slice(0, 80)}…` : source;
  return new Unsupported(`the regular expression ${JSON.stringify(shown)}, which ${why}`);
}

/** Runs `work` with the steps that the expression has left. */
function counted<T>(source: string, work: (budget: Budget) => T): T {
  if (!spent) {
    spent = { all: 0, bySource: new Map() };
    setTimeout(() => {
      spent = undefined;
    });
  }
  const own = spent.bySource.get(source) ?? 0;
  const steps = Math.min(MAX_STEPS - own, MAX_STEPS_OF_ALL - spent.all);
  if (steps <= 0) throw refusal(source, 'takes too long');
  const budget = { steps };
  try {
    return work(budget);
  } catch (error) {
    if (error instanceof SyntaxError) throw refusal(source, 'is invalid');
    throw error instanceof Refused ? refusal(source, error.message) : error;
  } finally {
    spent.all += steps - budget.steps;
    spent.bySource.set(source, own + steps - budget.steps);
  }
}

/** Fills in `$1`, `$<name>`, `$&` and the like, as `String.replace` does. */
function substitution(replacement: string, match: RegExpExecArray): string {
  let length = 0;
  const partOf = (token: string, what: string): string => {
    if (what === '$') return '$';
    if (what === '&') return match[0];
    if (what === '`') return match.input.slice(0, match.index);
    if (what === "'") return match.input.slice(match.index + match[0].length);
    if (what.startsWith('<')) return match.groups?.[what.slice(1, -1)] ?? '';
    const digits = Number(what) < match.length ? what : what.slice(0, 1);
    const isGroup = Number(digits) > 0 && Number(digits) < match.length;
    return isGroup ? (match[Number(digits)] ?? '') + what.slice(digits.length) : token;
  };
  const tokens = match.groups ? /\$([$&`']|\d\d?|<[^>]{0,100}>)/g : /\$([$&`']|\d\d?)/g;
  return replacement.replace(tokens, (token, what: string) => {
    const part = partOf(token, what);
    length += part.length;
    if (length > MAX_REPLACED_LENGTH) throw new Refused('makes too long a text');
    return part;
  });
}

function patternFor(source: string, program: Program, isGlobal: boolean): Pattern {
  const exec = (text: string) => counted(source, (budget) => search(program, text, 0, budget));
  const all = (text: string, budget: Budget) => {
    const found: RegExpExecArray[] = [];
    for (let match = search(program, text, 0, budget); match;) {
      found.push(match);
      match = isGlobal ? search(program, text, match.index + (match[0].length || 1), budget) : null;
    }
    return found;
  };
  const replaced = (text: string, replacement: string, budget: Budget) => {
    let [result, end] = ['', 0];
    for (const match of all(text, budget)) {
      result += text.slice(end, match.index) + substitution(replacement, match);
      end = match.index + match[0].length;
      budget.steps -= replacement.length;
      if (result.length > MAX_REPLACED_LENGTH) throw new Refused('makes too long a text');
    }
    return result + text.slice(end);
  };
  return {
    exec,
    test: (text) => exec(text) !== null,
    matches: (text) => counted(source, (budget) => all(text, budget)),
    replace: (text, replacement) => counted(source, (budget) => replaced(text, replacement, budget)),
  };
}

const cache = new Map<string, Pattern>();

/** Compiles as Grafana does: `/body/flags` as it is, and any other text anchored. Throws `Unsupported`. */
export function patternOf(source: string): Pattern {
  const known = cache.get(source);
  if (known) return known;
  const [, body = `^${source}$`, flags = ''] = /^\/(.*)\/([gims]{0,4})$/s.exec(source) ?? [];
  const program = counted(source, (budget) => {
    const compiled = compile(body, flags);
    budget.steps -= (body.length + compiled.size) * STEPS_TO_COMPILE;
    return compiled;
  });
  const pattern = patternFor(source, program, flags.includes('g'));
  if (cache.size >= MAX_CACHED) cache.clear();
  cache.set(source, pattern);
  return pattern;
}
