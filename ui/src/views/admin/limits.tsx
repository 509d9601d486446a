// The tab of the Admin view with a tenant's limits, and how much of them is used.

import { Meter } from '../../components';
import type { Caller, Limit, TenantLimits } from '../../openapi';
import { LOCAL, query, useRequest } from '../../query';
import { type Column, Table } from '../../table';
import { count } from '../../units';
import { urlOf } from '../../url_state';
import { Commands, Loaded } from './loaded';

/** The nodes store their own metrics in this tenant. */
const OWN_TENANT = 'default';
/** The standard alerts fire at these shares of a series limit. */
const [NEAR, REACHED] = [0.8, 0.99];

const valueText = ({ value }: Limit) => (/^\d{1,15}$/.test(value) ? count(Number(value)) : value);

function SetFor({ limit: { byTenant, own } }: { limit: Limit }) {
  if (own) return <b>this tenant</b>;
  return <span class="faint">{byTenant ? 'all tenants' : 'the cluster'}</span>;
}

/** Loads the usage of limits from the nodes' own metrics, keyed by the name of the limit. */
function useUsage(tenant: string, caller: Caller, nowMs: number) {
  // The metrics are queried only if the caller may read them, because refused requests would fill the audit
  // log.
  const mayRead =
    caller.name === null || caller.scopes.some((scope) => /^(read|admin)@(\*|default)$/.test(scope));
  const queries = {
    max_series: `sum(quorate_tenant_active_series{tenant=${JSON.stringify(tenant)}})`,
    max_series_per_shard: 'max(quorate_group_active_series)',
  };
  return useRequest(mayRead ? `${tenant} ${nowMs}` : undefined, async (signal) => {
    const usage = Object.entries(queries).map(async ([name, expression]) => {
      const [point] = await query(expression, nowMs, { signal, tenant: OWN_TENANT, with: LOCAL });
      return [name, point?.value] as const;
    });
    return new Map(await Promise.all(usage));
  });
}

function Usage({ limit: { name, value }, used }: { limit: Limit; used: number | undefined }) {
  if (used === undefined) return null;
  const share = used / Number(value);
  const text = `${count(used)}${name === 'max_series_per_shard' ? ' on the fullest shard' : ''}`;
  if (!Number.isFinite(share)) return <>{text}</>;
  const percent = `${Math.floor(share * 100)} %`;
  return (
    <div class="usage">
      {text} ({percent})
      <Meter
        share={share}
        state={share >= REACHED ? 'bad' : share >= NEAR ? 'warn' : 'good'}
        label={`${percent} of ${name}`}
      />
    </div>
  );
}

/** Quotes a word for a shell command, if necessary. */
const quoted = (word: string) => (/^\w[\w.-]*$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

function LimitTable({ tenant, limits, caller, nowMs }: TenantLimits & { caller: Caller; nowMs: number }) {
  const { data: usage, error, loading } = useUsage(tenant, caller, nowMs);
  const columns: Column<Limit>[] = [
    { title: 'Limit', cell: ({ name }) => name },
    { title: 'Value', cell: valueText, figures: true },
    { title: 'Used', cell: (limit) => <Usage limit={limit} used={usage?.get(limit.name)} /> },
    { title: 'Set for', wide: true, cell: (limit) => <SetFor limit={limit} /> },
  ];
  return (
    <section class={`sheet ${loading ? 'loading' : ''}`}>
      <h2>Limits of the tenant {tenant}</h2>
      <Table caption="Limits" rows={limits} columns={columns} maxHeight={2_000} />
      <p class="help faint">
        {error
          ? `The usage could not be read: ${error.message}.`
          : `The usage of the series limits comes from the nodes’ own metrics, which need the role read@${OWN_TENANT}. A tenant’s series are counted only while it has a max_series.`}{' '}
        <a href={urlOf('cardinality')}>Cardinality</a> shows which metrics have the most series.
      </p>
      <Commands
        commands={[
          ['For this tenant', `quorate cluster limits set max_series=500000 --tenant ${quoted(tenant)}`],
          ['For all tenants', 'quorate cluster limits set retention=90d'],
        ]}
      />
    </section>
  );
}

export function Limits({ caller }: { caller: Caller }) {
  return (
    <Loaded<TenantLimits>
      path="status/limits"
      render={(data, nowMs) => <LimitTable {...data} {...{ caller, nowMs }} />}
    />
  );
}
