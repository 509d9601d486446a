// Components from the chunk `more.js`, which is loaded on first use.

import type { ComponentChild } from 'preact';
import { ErrorMessage } from './components';
import { useRequest } from './query';

export function Lazy({ render }: { render: (more: typeof import('./more')) => ComponentChild }) {
  const { data: more, error } = useRequest('more', () => import('./more'));
  if (more) return render(more);
  return error ? (
    <ErrorMessage error={error}>
      <button type="button" onClick={() => location.reload()}>
        Try again
      </button>
    </ErrorMessage>
  ) : null;
}
