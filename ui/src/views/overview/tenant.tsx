// The overview for a login that may read some tenants but not the cluster status.

import { alertProblems, firingText } from '../../alert_status';
import { loginPrompt } from '../../api';
import { ErrorMessage, StatusIcon } from '../../components';
import { useCounts } from '../../polling';
import { setParams, urlOf } from '../../url_state';

export function TenantOverview() {
  const { data, error } = useCounts(true);
  const problems = data ? alertProblems(data) : [];
  const state = problems.length > 0 ? 'bad' : data?.firing ? 'warn' : 'good';
  const choose = (event: SubmitEvent) => {
    event.preventDefault();
    const tenant = String(new FormData(event.currentTarget as HTMLFormElement).get('tenant')).trim();
    setParams({ tenant: tenant || undefined });
  };
  return (
    <>
      {error && <ErrorMessage error={error} />}
      {!error && data && (
        <section class={`health ${state}`} role="status">
          <StatusIcon state={state} />
          <h1>{problems.join(' ') || firingText(data)}</h1>
          <a href={urlOf('alerts')}>View alerts</a>
        </section>
      )}
      <section class="sheet of-tenant">
        <h2>Your metrics</h2>
        <p>
          Browse them under <a href={urlOf('metrics-browser')}>Metrics</a> and{' '}
          <a href={urlOf('hosts')}>Hosts</a>, or write a query in <a href={urlOf('explore')}>Explore</a>.
        </p>
        <form onSubmit={choose}>
          <input name="tenant" aria-label="Tenant" placeholder="Tenant" />{' '}
          <button type="submit">Show this tenant</button>
        </form>
        <p class="faint">
          Viewing nodes and shards requires the <code>read@*</code> role.{' '}
          <button type="button" class="link" onClick={() => loginPrompt.set('')}>
            Switch login
          </button>
        </p>
      </section>
    </>
  );
}
