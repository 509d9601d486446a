// The error of a query, at its place if the query couldn't be parsed.

import type { ApiError } from '../../api';
import { ErrorMessage, StatusIcon } from '../../components';
import { ParseError } from '../../expression';
import { errorPlace } from '../../logs/logql';

export function QueryError({ error, query }: { error: ApiError; query: string }) {
  const place = errorPlace(error.message, query);
  if (!place) return <ErrorMessage error={error} />;
  return (
    <div class="note bad" role="alert">
      <StatusIcon state="bad" />
      <div>
        <ParseError message={`${place.line}:${place.column}: ${place.reason}`} expression={query} />
      </div>
    </div>
  );
}
