// Parses untrusted HTML into a tree of harmless elements. The HTML never reaches the browser's parser, and
// the only attribute that is kept is the address of a link.

import { safeUrl } from './links';

interface Element {
  tag: string;
  href?: string | undefined;
  children: Markup[];
}

export type Markup = Element | string;

export const textOf = (node: Markup): string =>
  typeof node === 'string' ? node : node.children.map(textOf).join('');

export const MAX_CHARS = 50_000;
const MAX_DEPTH = 32;

const words = (all: string) => new Set(all.split(' '));
const KEPT = words(
  'a b blockquote br code del div em h1 h2 h3 h4 h5 h6 hr i li ol p pre s small strong sub sup table tbody td th thead tr u ul',
);
const EMPTY = words('br hr');
/** The elements whose content is left out, because it isn't text for the reader. */
const SKIPPED = words('script style iframe svg template noscript object title textarea select');
const ENTITIES = new Map(
  Object.entries({
    amp: '&',
    lt: '<',
    gt: '>',
    quot: '"',
    apos: "'",
    nbsp: '\u00a0',
    copy: '©',
    mdash: '—',
    ndash: '–',
    rarr: '→',
  }),
);
const TAG = /<!--.*?(?:-->|$)|<(\/?)([a-z][a-z\d-]{0,30})((?:[\s/][^<>]{0,2000})?)>/gis;

function decoded(text: string): string {
  return text.replace(/&(#x?)?(\w{1,8});/gi, (whole, kind: string | undefined, name: string) => {
    if (!kind) return ENTITIES.get(name) ?? whole;
    const code = Number.parseInt(name, kind === '#' ? 10 : 16);
    return code > 0 && code <= 0x10ffff ? String.fromCodePoint(code) : whole;
  });
}

function attribute(attributes: string, name: string): string {
  const [, ...values] =
    new RegExp(`\\s${name} ?= ?(?:"([^"]*)"|'([^']*)'|(\\S+))`, 'i').exec(attributes) ?? [];
  return decoded(values.find((value) => value !== undefined) ?? '');
}

export function markupOf(html: string): Markup[] {
  const root: Element = { tag: '', children: [] };
  const open = [root];
  let [end, skipping] = [0, ''];
  const add = (child: Markup) => child && !skipping && open.at(-1)?.children.push(child);
  for (const match of html.matchAll(TAG)) {
    const [whole, closes, name = '', attributes = ''] = match;
    const tag = name.toLowerCase();
    add(decoded(html.slice(end, match.index)));
    end = match.index + whole.length;
    if (skipping) skipping = closes && tag === skipping ? '' : skipping;
    else if (closes) {
      const at = open.map((element) => element.tag).lastIndexOf(tag);
      if (at > 0) open.length = at;
    } else if (SKIPPED.has(tag)) skipping = attributes.endsWith('/') ? '' : tag;
    else if (tag === 'img') add(attribute(attributes, 'alt'));
    else if (KEPT.has(tag) && open.length < MAX_DEPTH) {
      // HTML closes each of these elements when another of the same kind starts.
      if (/^(p|li|td|th|a)$/.test(tag) && open.at(-1)?.tag === tag) open.pop();
      const element: Element = { tag, children: [] };
      if (tag === 'a') element.href = safeUrl(attribute(attributes, 'href'));
      add(element);
      if (!EMPTY.has(tag)) open.push(element);
    }
  }
  add(decoded(html.slice(end)));
  return root.children;
}
