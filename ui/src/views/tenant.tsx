// The first look of a login that may read some tenants, and not the cluster.

import { alarmsOf, firingText } from '../alarms';
import { loginWanted } from '../api';
import { Problem, Sign } from '../parts';
import { addressOf, change } from '../place';
import { useCounts } from './overview';

export function OfTenant() {
  const { data, error } = useCounts(true);
  const alarms = data ? alarmsOf(data) : [];
  const state = alarms.length > 0 ? 'bad' : data?.firing ? 'warn' : 'good';
  const choose = (event: SubmitEvent) => {
    event.preventDefault();
    const tenant = String(new FormData(event.currentTarget as HTMLFormElement).get('tenant')).trim();
    change({ tenant: tenant || undefined });
  };
  return (
    <>
      {error && <Problem error={error} />}
      {!error && data && (
        <section class={`verdict ${state}`} role="status">
          <Sign state={state} />
          <h1>{alarms.join(' ') || firingText(data)}</h1>
          <a href={addressOf('alerts')}>See the alerts</a>
        </section>
      )}
      <section class="sheet of-tenant">
        <h2>Your metrics</h2>
        <p>
          Browse them under <a href={addressOf('metrics-browser')}>Metrics</a> and{' '}
          <a href={addressOf('hosts')}>Hosts</a>, or write a query in{' '}
          <a href={addressOf('explore')}>Explore</a>.
        </p>
        <form onSubmit={choose}>
          <input name="tenant" aria-label="Tenant" placeholder="Tenant" />{' '}
          <button type="submit">Show this tenant</button>
        </form>
        <p class="faint">
          Nodes and shards are shown to the role <code>read@*</code>.{' '}
          <button type="button" class="link" onClick={() => loginWanted.set('')}>
            Use another login
          </button>
        </p>
      </section>
    </>
  );
}
