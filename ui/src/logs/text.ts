// Prepares the text of a line for display, so that nothing in it can hide or reorder the rest.

/** A part of a text with one appearance. */
export interface Piece {
  text: string;
  /** One of a terminal's eight colours. */
  colour?: number | undefined;
  isBold?: boolean;
  /** The text is the name of a character that is invisible or controls the display. */
  isControl?: boolean;
  isMatch?: boolean;
}

// biome-ignore lint/suspicious/noControlCharactersInRegex: a terminal's colours start with this character
const COLOUR = /\x1b\[([\d;:]*)m|\x1b\[0?K/g;

/**
 * Matches invisible characters and control characters. A zero-width joiner or non-joiner doesn't match after
 * a non-Latin character, because other scripts and emoji need it.
 */
const HIDDEN =
  /(?![\t\u200c\u200d])[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\u115f\u1160\u3164\uffa0]|(?<![^\0-\u024f])[\u200c\u200d]/gu;

const NAMES: Record<string, string> = { '\n': '↵', '\r': '\\r', '\x1b': '\\e', '\0': '\\0', '\b': '\\b' };

const nameOf = (character: string) =>
  NAMES[character] ?? `U+${(character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, '0')}`;

/** A text in which each invisible character is replaced by its name. */
export const visible = (text: string) => text.replace(HIDDEN, (found) => `‹${nameOf(found)}›`);

type Style = Pick<Piece, 'colour' | 'isBold'>;

/**
 * Applies the parameters of an ANSI escape sequence to a style. Backgrounds, blinking and concealed text are
 * ignored, because they could hide something.
 */
function styled(before: Style, parameters: string): Style {
  let style = before;
  const codes = parameters.split(';').map((code) => Number(code.split(':')[0]));
  for (let at = 0; at < codes.length; at++) {
    const code = codes[at] ?? 0;
    if (code === 0) style = {};
    else if (code === 1 || code === 22) style = { ...style, isBold: code === 1 };
    else if (code === 39) style = { ...style, colour: undefined };
    else if ((code >= 30 && code <= 37) || (code >= 90 && code <= 97))
      style = { ...style, colour: code % 10 };
    else if (code === 38 || code === 48) {
      const index = codes[at + 1] === 5 ? (codes[at + 2] ?? 16) : 16;
      if (code === 38) style = { ...style, colour: index < 16 ? index % 8 : undefined };
      at += codes[at + 1] === 5 ? 2 : codes[at + 1] === 2 ? 4 : 0;
    }
  }
  return style;
}

/** Splits a text at its colours, its matches and its invisible characters. Line breaks stay if `keepsBreaks` is set. */
export function piecesOf(coloured: string, highlights: RegExp[], keepsBreaks: boolean): Piece[] {
  const styles = new Map<number, Style>();
  let [style, removed]: [Style, number] = [{}, 0];
  const text = coloured.replace(COLOUR, (found: string, parameters: string | undefined, at: number) => {
    if (parameters !== undefined) style = styled(style, parameters);
    styles.set(at - removed, style);
    removed += found.length;
    return '';
  });
  const cuts = new Set([...styles.keys(), text.length]);
  const matched = new Uint8Array(highlights.length > 0 ? text.length : 0);
  for (const highlight of highlights) {
    for (const { 0: found, index } of text.matchAll(highlight)) {
      if (!found) continue;
      matched.fill(1, index, index + found.length);
      cuts.add(index).add(index + found.length);
    }
  }
  const hidden = new Map<number, string>();
  for (const { 0: found, index } of text.matchAll(HIDDEN)) {
    if (keepsBreaks && found === '\n') continue;
    hidden.set(index, keepsBreaks && text.startsWith('\r\n', index) ? '' : nameOf(found));
    cuts.add(index).add(index + found.length);
  }
  const pieces: Piece[] = [];
  let from = 0;
  style = {};
  for (const to of [...cuts].sort((a, b) => a - b)) {
    style = styles.get(from) ?? style;
    const name = hidden.get(from);
    if (name) pieces.push({ text: name, isControl: true });
    else if (name === undefined && to > from)
      pieces.push({ text: text.slice(from, to), ...style, isMatch: matched[from] === 1 });
    from = to;
  }
  return pieces;
}

/** Matches the strings, punctuation and other values of valid JSON. */
export const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s"{}[\],:]+/g;

/** Whether a text is a JSON object or array. */
export function isJson(text: string): boolean {
  if (!/^\s*[{[]/.test(text)) return false;
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** The maximum depth of indentation. Values that are nested more deeply get no further indentation. */
const MAX_INDENTS = 16;

/** Indents JSON, and returns any other text as it is. `JSON.stringify` would round numbers and drop repeated keys. */
export function prettyJson(text: string): string {
  if (!isJson(text)) return text;
  let depth = 0;
  const newline = () => `\n${'  '.repeat(Math.min(depth, MAX_INDENTS))}`;
  const tokens = (text.match(JSON_TOKEN) ?? []).map((token) => {
    if (token === '{' || token === '[') depth++;
    else if (token === '}' || token === ']') {
      depth--;
      return newline() + token;
    } else if (token !== ',') return token === ':' ? ': ' : token;
    return token + newline();
  });
  return tokens.join('');
}
