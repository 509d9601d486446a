// LogQL in the editor: its colours, its completions, and the errors that the node finds.

import { ApiError } from '../api';
import type { Language } from '../editor';
import type { Span } from '../time_text';
import { completionsAt } from './completion';
import { errorPlace, STAGES, tokensOf } from './logql';
import { getLabels, getLabelValues, requestLoki } from './requests';

function marks(query: string): ReturnType<Language['marks']> {
  const tokens = tokensOf(query);
  return tokens.flatMap(({ kind, text, from, to }, at): ReturnType<Language['marks']> => {
    if (kind === 'sign') return [];
    if (kind !== 'word') return [{ from, to, kind }];
    const isStage = tokens[at - 1]?.text === '|' && [...STAGES, 'unwrap'].includes(text);
    const isWord =
      isStage || /^(\(|by|without)$/.test(tokens[at + 1]?.text ?? '') || /^(and|or|offset)$/.test(text);
    return [{ from, to, kind: isWord ? 'word' : 'label' }];
  });
}

async function check(query: string): ReturnType<Language['check']> {
  if (!query.trim()) return [];
  try {
    await requestLoki('format_query', { query });
    return [];
  } catch (error) {
    // Any other error is shown when the query runs.
    const place = error instanceof ApiError && errorPlace(error.message, query);
    if (!place) return [];
    const tokens = tokensOf(query);
    const { from = 0, to = 0 } = tokens.find(({ to }) => to > place.at) ?? tokens.at(-1) ?? {};
    return [{ from, to, message: place.reason }];
  }
}

/** `context` gives the time range of the labels, and the fields of the lines on the screen. */
export function logQl(context: () => { span: Span; fields: Map<string, string[]> }): Language {
  const complete: Language['complete'] = (query, at, isExplicit) => {
    const { span, fields } = context();
    return completionsAt(query, at, isExplicit, {
      labels: async (selector) => (await getLabels(span, selector)).names,
      labelValues: async (name, selector) => (await getLabelValues(name, span, selector)).names,
      fields: () => fields,
      // If the request fails, no completions are offered. The view already reports the error.
    }).catch(() => undefined);
  };
  return { hint: 'Enter a LogQL query', marks, complete, check };
}
