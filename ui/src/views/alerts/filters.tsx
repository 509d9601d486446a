// The filters of the list of alerts. Each is a parameter of the URL.

import { useLayoutEffect, useRef } from 'preact/hooks';
import { fetchReceivers } from '../../alerts';
import { Search } from '../../components';
import { useRequest } from '../../query';
import { Select } from '../../status/parts';
import { setParams, useUrlState } from '../../url_state';

/** The value of the parameter `group` for a flat list. It can't be confused with a label of Prometheus's. */
export const UNGROUPED = '-';

const STATES = {
  unhandled: 'Unhandled',
  acknowledged: 'Acknowledged',
  silenced: 'Silenced',
  inhibited: 'Inhibited',
  retrying: 'Notification failing',
  firing: 'Firing',
  pending: 'Pending',
};

/** The filters have the names of the API's parameters. */
export type Filters = Record<'search' | 'filter' | 'state' | 'receiver', string | undefined>;

export function filtersOf(params: URLSearchParams): Filters {
  const [search, filter, state, receiver] = ['search', 'filter', 'state', 'receiver'].map(
    (name) => params.get(name) || undefined,
  );
  // Alertmanager's links have `{}` for no matchers.
  return { search, filter: filter === '{}' ? undefined : filter, state, receiver };
}

export const groupingOf = (params: URLSearchParams) => params.get('group') || 'alertname';

/** `labelNames` are offered for grouping. */
export function FilterBar({ labelNames }: { labelNames: string[] }) {
  const { params } = useUrlState();
  const filters = filtersOf(params);
  const receivers = useRequest('receivers', fetchReceivers).data ?? [];
  // The input is uncontrolled, so that a render after a poll doesn't overwrite what is being typed.
  const matchers = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => {
    if (matchers.current) matchers.current.value = filters.filter ?? '';
  }, [filters.filter]);
  const isFiltered = Object.values(filters).some(Boolean);
  const clear = () =>
    setParams({ search: undefined, filter: undefined, state: undefined, receiver: undefined });
  return (
    <div class="controls alert-filters">
      <Search param="search" label="Search alerts" />
      <input
        ref={matchers}
        class="matchers"
        aria-label="Filter by matchers"
        placeholder={'Matchers, as team="db"'}
        spellcheck={false}
        autocapitalize="off"
        onChange={(event) => setParams({ filter: event.currentTarget.value.trim() || undefined })}
      />
      <Select param="state" label="State" options={[['', 'Any state'], ...Object.entries(STATES)]} />
      <Select
        param="receiver"
        label="Receiver"
        options={[['', 'Any receiver'], ...receivers.map(({ name }): [string, string] => [name, name])]}
      />
      <Select
        param="group"
        label="Group by"
        options={[
          ['', 'By name'],
          ...labelNames.map((name): [string, string] => [name, `By ${name}`]),
          [UNGROUPED, 'Ungrouped'],
        ]}
      />
      {isFiltered && (
        <button type="button" class="link" onClick={clear}>
          Clear filters
        </button>
      )}
    </div>
  );
}
