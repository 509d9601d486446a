// The links of a dashboard. Only http, https and relative links are followed.

import { objects, text } from '../read';
import type { Column, Context, Shown } from './fields';
import { expand } from './templates';
import { joined } from './units';

export interface Link {
  url: string;
  title: string;
}

const MAX_LINKS = 5;

/** Returns the URL if it is safe. The browser's own parser decides, so that no spelling of a scheme slips through. */
export function safeUrl(url: string): string | undefined {
  try {
    const { protocol } = new URL(url, 'http://base.invalid/');
    return url.trim() !== '' && /^https?:$/.test(protocol) ? url.trim() : undefined;
  } catch {
    return undefined;
  }
}

export function linksOf(
  column: Column,
  shown: Shown,
  row: number | undefined,
  { interpolate }: Context,
): Link[] {
  const scope = { ...column, row, value: shown.value, text: joined(shown) };
  // Replaces lone surrogates first, because they make `encodeURIComponent` throw.
  const encode = (part: string) => encodeURIComponent(part.replace(/\p{Surrogate}/gu, '\ufffd'));
  return objects(column.config['links'])
    .slice(0, MAX_LINKS)
    .flatMap((link) => {
      const template = text(link['url']);
      // If the whole link is one variable, its value is already a URL and must not be encoded.
      const isWhole = /^\$\{?[^${}/?]*\}?$/.test(template);
      const url = safeUrl(expand(template, scope, interpolate, isWhole ? undefined : encode));
      return url ? [{ url, title: expand(text(link['title']), scope, interpolate) || url }] : [];
    });
}
