// What the view says in place of lines.

import { nodeNow } from '../../clock';
import { Empty, ErrorMessage, Placeholder } from '../../components';
import { exclusionsIn } from '../../logs/logql';
import { getLabels } from '../../logs/requests';
import { useRequest } from '../../query';
import { useUrlState } from '../../url_state';

function HowToSend() {
  const tenant = useUrlState().params.get('tenant') ?? '';
  const base = new URL('.', location.href).href;
  // The command is pasted into a shell, so only a plain name from the URL gets into it.
  const header = /^[\w.-]+$/.test(tenant) ? ` -H 'X-Scope-OrgID: ${tenant}'` : '';
  return (
    <Empty>
      <h2>No log lines yet</h2>
      <p>
        Point a shipper at <code>{base}loki/api/v1/push</code>, or OpenTelemetry at <code>{base}v1/logs</code>
        . <code>quorate agent</code> follows files. To try it, send a file:
      </p>
      <pre>
        curl '{base}api/v1/import/logs?extra_label=app=demo'{header} --data-binary @app.log
      </pre>
    </Empty>
  );
}

export function NoLines({ isFiltered }: { isFiltered: boolean }) {
  const search = useUrlState().params.get('search') ?? '';
  const [exclusion] = exclusionsIn(search);
  const { data, error } = useRequest('labels', (signal) =>
    getLabels({ fromMs: 0, toMs: nodeNow() + 86_400e3 }, undefined, { signal }),
  );
  if (error) return <ErrorMessage error={error} />;
  if (!data) return <Placeholder height={120} />;
  if (data.names.length === 0 && data.warnings.length === 0) return <HowToSend />;
  return (
    <Empty>
      <h2>No lines {isFiltered && 'match '}in this time range</h2>
      <p>Choose a longer one{isFiltered && ', or remove a filter'}.</p>
      {exclusion && (
        <p>
          <code>{exclusion}</code> excludes lines. To search for it instead, put it in quotes.
        </p>
      )}
      {/\w=/.test(search) && <p>To find a label or a field of metadata, search for its value alone.</p>}
    </Empty>
  );
}
