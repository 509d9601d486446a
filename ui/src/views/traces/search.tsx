// The search for traces: a form that writes TraceQL, and a field for TraceQL or a trace id.

import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { nodeNow } from '../../clock';
import { ErrorMessage, Notes } from '../../components';
import { useRequest } from '../../query';
import { shortened } from '../../series';
import { useStore } from '../../store';
import { isTraceMetrics } from '../../trace_metrics';
import { pastedTraceId } from '../../traces/ids';
import { getOperations, getServices } from '../../traces/requests';
import { FIELDS, type Form, traceQlOf } from '../../traces/traceql';
import { navigate, now, setParams, urlOf, useUrlState } from '../../url_state';
import { withSearch } from './parts';
import { Results } from './results';

/** The maximum number of names that are offered. Further names can be searched for with TraceQL. */
const MAX_OPTIONS = 2_000;

const formOf = (value: (field: string) => string | null) =>
  Object.fromEntries(FIELDS.map((field) => [field, value(field) ?? ''])) as Form;

/** The URL holds either the form or a query that was typed. */
function search(form: Form, q?: string) {
  now.set(nodeNow());
  setParams({ ...Object.fromEntries(FIELDS.map((field) => [field, form[field] || undefined])), q });
}

interface ChooserProps {
  label: string;
  value: string;
  names: string[] | undefined;
  onChange: (name: string) => void;
}

function Chooser({ label, value, names, onChange }: ChooserProps) {
  const listed = (names ?? []).filter(Boolean).slice(0, MAX_OPTIONS);
  const options = [...new Set(value ? [value, ...listed] : listed)].sort();
  return (
    <label>
      <span>{label}</span>
      <select
        aria-label={label}
        value={value}
        disabled={!names && !value}
        onChange={(event) => onChange(event.currentTarget.value)}
      >
        <option value="">All</option>
        {options.map((name) => (
          <option key={name} value={name}>
            {shortened(name, 80)}
          </option>
        ))}
      </select>
    </label>
  );
}

function Fields(props: { form: Form; services: string[]; onEdit: (form: Form) => void }) {
  const { form, services, onEdit } = props;
  const { service } = form;
  const operations = useRequest(service || undefined, (signal) => getOperations(service, signal));
  const written = traceQlOf(form);
  const choose = (changes: Partial<Form>) => search({ ...form, ...changes });
  const input = (field: 'min' | 'attributes', label: string, placeholder: string) => (
    <label class={field}>
      <span>{label}</span>
      <input
        value={form[field]}
        placeholder={placeholder}
        spellcheck={false}
        autocapitalize="off"
        aria-invalid={'invalid' in written && written.invalid === field}
        onInput={(event) => onEdit({ ...form, [field]: event.currentTarget.value })}
      />
    </label>
  );
  return (
    <>
      <div class="fields">
        <Chooser
          label="Service"
          value={service}
          names={services}
          onChange={(name) => choose({ service: name, operation: '' })}
        />
        <Chooser
          label="Operation"
          value={form.operation}
          names={operations.data?.names}
          onChange={(operation) => choose({ operation })}
        />
        {input('min', 'Minimum duration', 'e.g. 250ms')}
        {input('attributes', 'Attributes', 'e.g. code>=500 user="Ann Lee"')}
        <label class="check">
          <input
            type="checkbox"
            checked={!!form.errors}
            onChange={(event) => choose({ errors: event.currentTarget.checked ? '1' : '' })}
          />
          Errors only
        </label>
      </div>
      {operations.error && <ErrorMessage error={operations.error} />}
      <Notes notes={operations.data?.warnings ?? []} />
    </>
  );
}

/** The list covers all stored spans, so a new search asks for it again only while it is empty. */
function useServices() {
  const nowMs = useStore(now);
  const askedMs = useRef<number>(undefined);
  const services = useRequest(`services ${askedMs.current ?? nowMs}`, getServices);
  if (services.data?.names.length) askedMs.current ??= nowMs;
  return services;
}

export function TraceSearch() {
  const { params } = useUrlState();
  const q = params.get('q') || undefined;
  const executed = formOf((field) => (q ? '' : params.get(field)));
  const [draft, setDraft] = useState({ form: executed, q });
  useLayoutEffect(() => setDraft({ form: executed, q }), [JSON.stringify([executed, q])]);
  // A metrics query finds no traces, so it is opened in Explore. The history entry is replaced, so that Back
  // leads to the previous search.
  const isMetrics = isTraceMetrics(q ?? '');
  useLayoutEffect(() => {
    if (isMetrics) navigate(urlOf('explore', { q }), { replace: true });
  }, [q]);
  const services = useServices();
  const written = traceQlOf(draft.form);
  const submit = (event: Event) => {
    event.preventDefault();
    const typed = draft.q?.trim();
    const trace = pastedTraceId(typed ?? '');
    if (trace) navigate(withSearch({ trace }));
    else if (typed === undefined) search(draft.form);
    else
      search(
        formOf(() => ''),
        typed || undefined,
      );
  };
  const fromForm = 'query' in written && written.query !== '{}' ? written.query : '';
  const running = q ? { query: q } : traceQlOf(executed);
  return (
    <>
      <form class="trace-search" aria-label="Search for traces" onSubmit={submit}>
        <Fields
          form={draft.form}
          services={services.data?.names ?? []}
          onEdit={(form) => setDraft({ form, q: undefined })}
        />
        <div class="query-bar">
          <input
            data-search
            aria-label="TraceQL or trace id"
            placeholder="TraceQL or a trace id"
            spellcheck={false}
            autocapitalize="off"
            value={draft.q ?? fromForm}
            onInput={(event) => setDraft({ ...draft, q: event.currentTarget.value })}
          />
          <button type="submit" class="main">
            Search
          </button>
        </div>
      </form>
      {'query' in running ? (
        !isMetrics && <Results query={running.query} {...{ services }} />
      ) : (
        <p class="note bad" role="alert">
          {running.hint}
        </p>
      )}
    </>
  );
}
