// Components from the chunk `dashboards.js`, which is loaded on first use.

import type { ComponentChild } from 'preact';
import { ErrorMessage } from '../../components';
import { useRequest } from '../../query';

export function LazyDashboards({
  render,
}: {
  render: (chunk: typeof import('./dashboards')) => ComponentChild;
}) {
  const { data: chunk, error } = useRequest('dashboards', () => import('./dashboards'));
  if (chunk) return render(chunk);
  if (!error) return <span class="loading" />;
  return (
    <ErrorMessage error={error}>
      <button type="button" onClick={() => location.reload()}>
        Try again
      </button>
    </ErrorMessage>
  );
}
