// The Logs view.

import { ErrorMessage } from '../components';
import { LineList } from '../logs/line_list';
import { searchLines } from '../logs/requests';
import { useRequest } from '../query';
import { useTimeRange } from '../time';
import { useUrlState } from '../url_state';

export default function Logs() {
  const query = useUrlState().params.get('query') || '{service_name=~".+"}';
  const span = useTimeRange();
  const { data, error } = useRequest(`${query} ${span.fromMs} ${span.toMs}`, (signal) =>
    searchLines({ query, span, limit: 1_000 }, { signal }),
  );
  return (
    <>
      <h1>Logs</h1>
      {error && <ErrorMessage error={error} />}
      {data && <LineList lines={data.lines} utc={span.utc} label="Lines" />}
    </>
  );
}
