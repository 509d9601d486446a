// The dialog that creates or changes a silence. Opening it from a link changes nothing yet.

import { useEffect, useState } from 'preact/hooks';
import * as api from '../../alerts';
import { loginPrompt } from '../../api';
import { caller } from '../../caller';
import { nodeNow } from '../../clock';
import { ErrorMessage, Placeholder, StatusIcon } from '../../components';
import { LabelList } from '../../labels';
import { matchersText, parseMatchers } from '../../matchers';
import { useRequest } from '../../query';
import { useStore } from '../../store';
import { timeText, useTimeRange } from '../../time';
import { count, plural } from '../../units';
import { setParams, useUrlState } from '../../url_state';
import { ActionDialog, isRunning, outcome, runAction } from './actions';
import { silenceSpan } from './silence_span';
import { SpanFields } from './span_fields';

const DURATIONS = Object.fromEntries(['1h', '2h', '8h', '1d', '1w'].map((end) => [end, { end }]));
const MAX_PREVIEWED = 5;
const TYPING_PAUSE_MS = 250;

const close = () =>
  setParams({ silence: undefined, silence_id: undefined, comment: undefined }, { replace: true });

/** The alerts that the matchers select at present. The node evaluates them, so its regular expressions apply. */
function Preview({ filter }: { filter: string }) {
  const [settled, setSettled] = useState(filter);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(filter), TYPING_PAUSE_MS);
    return () => clearTimeout(timer);
  }, [filter]);
  const { data, error, loading } = useRequest(settled, (signal) =>
    api.fetchSummary({ filter: settled, limit_alerts: MAX_PREVIEWED }, signal),
  );
  if (error) return <ErrorMessage error={error} />;
  if (!data) return <p class="faint loading">Looking for matching alerts…</p>;
  const { matched, alerts } = data;
  return (
    <div class={loading || settled !== filter ? 'loading' : ''}>
      <b>
        {matched === 0
          ? 'No alert matches at present.'
          : `${plural(matched, 'alert matches', 'alerts match')} at present.`}
      </b>
      <ul>
        {alerts.map((alert) => {
          const { alertname = 'unnamed', ...labels } = alert.labels;
          return (
            <li key={alert.fingerprint}>
              <StatusIcon state={api.stateOf(alert)} />{' '}
              <LabelList labels={{ ...labels, __name__: alertname }} max={40} />
            </li>
          );
        })}
        {matched > alerts.length && <li class="faint">and {count(matched - alerts.length)} more</li>}
      </ul>
    </div>
  );
}

interface FormProps {
  matchers: string;
  comment: string;
  /** The silence to change. */
  old?: api.Silence;
}

function Form({ old, ...given }: FormProps) {
  const { zone } = useTimeRange();
  const shown = (time: string) => timeText(Date.parse(time), zone);
  const [fields, setFields] = useState({
    ...given,
    start: old ? shown(old.startsAt) : 'now',
    end: old ? shown(old.endsAt) : '2h',
  });
  // Keep the ETag of the version that filled the fields. A refresh replaces `old`, but doesn't change the
  // fields.
  const [etag] = useState(old?.etag);
  const field = (name: keyof typeof fields) => ({
    value: fields[name],
    required: true,
    onInput: ({ currentTarget }: { currentTarget: { value: string } }) =>
      setFields((before) => ({ ...before, [name]: currentTarget.value })),
  });
  const last = useStore(outcome);
  const matchers = parseMatchers(fields.matchers);
  const span = silenceSpan(fields.start, fields.end, nodeNow(), zone);
  const isValid = matchers && typeof span !== 'string';
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    // A duration counts from the moment of saving.
    const span = silenceSpan(fields.start, fields.end, nodeNow(), zone);
    if (!matchers || typeof span === 'string') return;
    // An unedited start is sent exactly as it was stored. With a different start, the node would replace the
    // silence instead of changing it.
    const keepsStart = old && fields.start === shown(old.startsAt);
    const startsAt = keepsStart ? old.startsAt : new Date(span.fromMs).toISOString();
    const endsAt = new Date(span.toMs).toISOString();
    runAction(async () => {
      const comment = fields.comment.trim();
      await api.saveSilence({ id: old?.id, etag, matchers, startsAt, endsAt, comment });
      close();
      return { text: `The silence lasts until ${shown(endsAt)}.` };
    });
  };
  return (
    <form onSubmit={submit}>
      <label>
        Matchers
        <textarea
          rows={3}
          spellcheck={false}
          autocapitalize="off"
          aria-invalid={!matchers}
          {...field('matchers')}
        />
      </label>
      <div class="preview" role="status">
        {matchers ? (
          <Preview filter={matchersText(matchers)} />
        ) : (
          <p>
            {fields.matchers.trim() && 'These matchers are not valid. '}Write them as{' '}
            <code>alertname="DiskFull", instance=~"db-.*"</code>, with commas between them.
          </p>
        )}
      </div>
      <SpanFields
        typed={fields}
        span={span}
        presetsLabel="Common durations"
        presets={DURATIONS}
        onChange={(typed) => setFields((before) => ({ ...before, ...typed }))}
      />
      <label>
        Reason
        <input autofocus={!!given.matchers} {...field('comment')} />
      </label>
      {last?.error && <ErrorMessage error={last.error} />}
      <div class="buttons">
        {old && (
          <button type="button" onClick={() => expire(old.id, close)}>
            Expire
          </button>
        )}
        <button type="button" onClick={cancel}>
          Cancel
        </button>
        <button type="submit" class="main" disabled={!isValid || isRunning(last)}>
          {old ? 'Save' : 'Create silence'}
        </button>
      </div>
    </form>
  );
}

/** Cancelling clears the outcome, so that a later login doesn't repeat a failed save. */
function cancel() {
  outcome.set(undefined);
  close();
}

export function expire(id: string, then?: () => void) {
  runAction(async () => {
    await api.expireSilence(id);
    then?.();
    return { text: 'The silence has expired.' };
  });
}

function Existing({ id }: { id: string }) {
  const { data, error } = useRequest(id, (signal) => api.fetchSilence(id, signal));
  const isExpired = data?.status.state === 'expired';
  return (
    <ActionDialog onCancel={cancel} title={isExpired ? 'Recreate an expired silence' : 'Edit silence'}>
      {data ? (
        <>
          <p class="faint">By {data.createdBy}</p>
          <Form
            matchers={matchersText(data.matchers)}
            comment={data.comment}
            {...(!isExpired && { old: data })}
          />
        </>
      ) : error ? (
        <ErrorMessage error={error}>
          <button type="button" onClick={cancel}>
            Close
          </button>
        </ErrorMessage>
      ) : (
        <Placeholder height={300} />
      )}
    </ActionDialog>
  );
}

/**
 * The dialog for a silence. It is open while the URL has the parameter `silence_id`, or `silence` with the
 * matchers of a new silence.
 */
export function SilenceEditor() {
  const { params } = useUrlState();
  const [id, matchers] = [params.get('silence_id'), params.get('silence')];
  const [who, prompt] = [useStore(caller), useStore(loginPrompt)];
  // Wait for the login first. A link is usually opened in a new tab, where this dialog would cover the login
  // dialog.
  if (!who && prompt !== undefined) return null;
  if (id) return <Existing key={id} id={id} />;
  if (matchers === null) return null;
  // A link without a tenant opens the user's own tenant, which may differ from the tenant of the
  // notification.
  const tenant = params.get('tenant') || who?.tenant || 'default';
  return (
    <ActionDialog
      onCancel={cancel}
      key={matchers}
      title={tenant === 'default' ? 'New silence' : `New silence in tenant ${tenant}`}
    >
      <Form matchers={matchers} comment={params.get('comment') ?? ''} />
    </ActionDialog>
  );
}
