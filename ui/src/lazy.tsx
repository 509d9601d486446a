// Components from the chunk `more.js`, which is loaded on first use.

import type { ComponentChild } from 'preact';
import { ErrorMessage, Placeholder } from './components';
import { useRequest } from './query';

interface LazyProps {
  render: (more: typeof import('./more')) => ComponentChild;
  /** The space to reserve until the chunk has loaded. */
  height?: number;
}

export function Lazy({ render, height }: LazyProps) {
  const { data: more, error } = useRequest('more', () => import('./more'));
  if (more) return render(more);
  return error ? (
    <ErrorMessage error={error}>
      <button type="button" onClick={() => location.reload()}>
        Try again
      </button>
    </ErrorMessage>
  ) : height ? (
    <Placeholder height={height} />
  ) : (
    <template class="loading" />
  );
}
