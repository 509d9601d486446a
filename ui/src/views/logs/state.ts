// What the URL of the Logs view selects, and the changes that clicks make to it.

import type { Field } from '../../logs/fields';
import type { LineOptions } from '../../logs/line_list';
import type { Line, Order } from '../../logs/lines';
import { ALL_LINES, selectorOf, withFilter } from '../../logs/logql';
import { setParams, urlState } from '../../url_state';

/** The query in the editor, without the search field's filters. */
export const queryOf = (params: URLSearchParams) =>
  (params.get('query')?.trim() && params.get('query')) || ALL_LINES;

export const orderOf = (params: URLSearchParams): Order =>
  params.get('order') === 'oldest' ? 'oldest-first' : 'newest-first';

export const optionsOf = (params: URLSearchParams): LineOptions => ({
  wrap: params.has('wrap'),
  showLabels: !params.has('nolabels'),
  prettyJson: params.has('json'),
});

export function changeQuery(change: (query: string) => string, more: Record<string, undefined> = {}) {
  setParams({ query: change(queryOf(urlState().params)), ...more });
}

export const filterBy = (field: Field, isKept: boolean) =>
  changeQuery((query) => withFilter(query, field, isKept));

/** Returns a checksum that distinguishes a line from other lines with the same stream and time. */
export function checksumOf(text: string): string {
  let sum = 0;
  for (let at = 0; at < text.length; at++) sum = (Math.imul(sum, 31) + text.charCodeAt(at)) >>> 0;
  return sum.toString(36);
}

export function showContext({ timeNs, text, labels }: Line) {
  setParams({ context: `${timeNs}-${checksumOf(text)}`, stream: selectorOf(labels) });
}
