// The form for the queries of a panel.

import { useState } from 'preact/hooks';
import { IconButton } from '../../components';
import { valueAt, withValue } from '../../dashboard/edit';
import type { Json } from '../../dashboard/frame';
import { referencesOf } from '../../dashboard/interpolate';
import {
  DEFAULT_MAX_LINES,
  hasQueries,
  isInstant,
  isLokiInstant,
  queryTextOf,
  targetsOf,
  withQueryText,
} from '../../dashboard/queries';
import { text } from '../../dashboard/read';
import { isForLoki, referenceTo, type Sources, sourceOfTarget, withSource } from '../../dashboard/sources';
import { Expression } from '../../expression';
import { logQl } from '../../logs/language';
import { isMetricQuery } from '../../logs/logql';
import { useTimeRange } from '../../time';
import { isTraceMetrics } from '../../trace_metrics';
import { CodeField, NumberField, SelectField, TextField } from './fields';

const FORMATS = { time_series: 'Series', table: 'Table', heatmap: 'Histogram buckets' };
const TIMES = { range: 'Range', instant: 'Instant', both: 'Both' };
const LOKI_TIMES = { range: 'Range', instant: 'Instant' };
const LANGUAGES = { prometheus: 'PromQL or TraceQL', loki: 'LogQL' };
const DIRECTIONS = { backward: 'The newest', forward: 'The oldest' };

interface FormProps {
  panel: Json;
  sources: Sources;
  onChange: (panel: Json) => void;
}

interface FieldsProps {
  target: Json;
  onChange: (target: Json) => void;
}

/**
 * The input for a query's legend. `absent` is the `legendFormat` to store if the input is empty. The caller
 * chooses it, because Loki's data source has no automatic legend.
 */
function Legend({ target, onChange, absent }: FieldsProps & { absent: string }) {
  const { legendFormat } = target;
  return (
    <TextField
      label="Legend"
      placeholder="{{instance}}"
      value={legendFormat === '__auto' ? '' : text(legendFormat)}
      onInput={(typed) => onChange({ ...target, legendFormat: typed || absent })}
    />
  );
}

function SampleFields({ target, onChange }: FieldsProps) {
  const { format, range } = target;
  const setTime = (chosen: string) => {
    const forTempo = isTraceMetrics(queryTextOf(target)) && {
      metricsQueryType: chosen === 'instant' ? chosen : 'range',
    };
    onChange({ ...target, instant: chosen !== 'range', range: chosen !== 'instant', ...forTempo });
  };
  return (
    <>
      <Legend {...{ target, onChange }} absent="__auto" />
      <SelectField
        label="Format"
        options={Object.entries(FORMATS)}
        value={text(format) || 'time_series'}
        onInput={(chosen) => onChange({ ...target, format: chosen })}
      />
      <SelectField
        label="Time"
        options={Object.entries(TIMES)}
        value={isInstant(target) ? (range === true ? 'both' : 'instant') : 'range'}
        onInput={setTime}
      />
    </>
  );
}

function LogMetricFields({ target, onChange }: FieldsProps) {
  return (
    <>
      <Legend {...{ target, onChange }} absent="" />
      <TextField
        label="Step"
        placeholder="automatic"
        value={text(target['step'])}
        onInput={(typed) => onChange(withValue(target, ['step'], typed || undefined))}
      />
      <SelectField
        label="Time"
        options={Object.entries(LOKI_TIMES)}
        value={isLokiInstant(target) ? 'instant' : 'range'}
        onInput={(queryType) => onChange({ ...target, queryType })}
      />
    </>
  );
}

function LineFields({ target, onChange }: FieldsProps) {
  return (
    <>
      <NumberField
        label="Line limit"
        value={target['maxLines'] ?? DEFAULT_MAX_LINES}
        onInput={(value) => onChange(withValue(target, ['maxLines'], value))}
      />
      <SelectField
        label="Lines to keep"
        options={Object.entries(DIRECTIONS)}
        value={target['direction'] === 'forward' ? 'forward' : 'backward'}
        onInput={(direction) => onChange({ ...target, direction })}
      />
    </>
  );
}

/** A query with variables is checked only by the preview, which fills them in. */
function useLogQl() {
  const span = useTimeRange();
  const language = logQl(() => ({ span, fields: new Map() }));
  return {
    ...language,
    check: async (query: string) => (referencesOf(query).length > 0 ? [] : language.check(query)),
  };
}

interface TargetProps {
  target: Json;
  isLogQl: boolean;
  /** Whether the panel shows lines. */
  isForLines: boolean;
  onLanguage: (type: keyof typeof LANGUAGES) => void;
  onChange: (target?: Json) => void;
  onRun: () => void;
}

function Target({ target, isLogQl, isForLines, onLanguage, onChange, onRun }: TargetProps) {
  const [refId, query] = [text(target['refId']), queryTextOf(target)];
  // Choosing a language mounts a new editor. A language that is detected during typing doesn't, because the
  // editor would lose the focus.
  const [chosen, choose] = useState('');
  const language = useLogQl();
  const hasLines = query.trim() ? !isMetricQuery(query) : isForLines;
  const Fields = isLogQl ? (hasLines ? LineFields : LogMetricFields) : SampleFields;
  const name = `Query ${refId}`;
  return (
    <fieldset>
      <legend>{name}</legend>
      <div class="dash-line">
        <Expression
          key={`${chosen} ${isForLines}`}
          value={query}
          label={name}
          onChange={(typed) => typed !== query && onChange(withQueryText(target, typed))}
          language={isLogQl ? language : undefined}
          onRun={onRun}
        />
        <IconButton icon="close" label={`Remove query ${refId}`} onClick={() => onChange()} />
      </div>
      <div class="dash-fields">
        <SelectField
          label="Language"
          options={Object.entries(LANGUAGES)}
          value={isLogQl ? 'loki' : 'prometheus'}
          onInput={(type) => {
            choose(type);
            onLanguage(type === 'loki' ? type : 'prometheus');
          }}
        />
        <Fields {...{ target, onChange }} />
      </div>
    </fieldset>
  );
}

export function Targets({ panel, sources, onChange, onRun }: FormProps & { onRun: () => void }) {
  if (panel['type'] === 'text') {
    const path = ['options', 'content'];
    const change = (typed: string) => onChange(withValue(panel, path, typed));
    return <CodeField label="Markdown" rows={8} value={text(valueAt(panel, path))} onInput={change} />;
  }
  if (!hasQueries(panel)) return null;
  const targets = targetsOf(panel);
  const set = (changed: Json[]) => onChange({ ...panel, targets: targetsOf({ targets: changed }) });
  const last = targets.at(-1) ?? {};
  const added = isForLoki(panel, last, sources)
    ? { expr: '', datasource: sourceOfTarget(panel, last) }
    : { expr: '', legendFormat: '__auto' };
  return (
    <>
      {targets.map((target) => (
        <Target
          key={text(target['refId'])}
          target={target}
          isLogQl={isForLoki(panel, target, sources)}
          isForLines={panel['type'] === 'logs'}
          onLanguage={(type) => onChange(withSource(panel, targets, target, referenceTo(type, sources)))}
          onChange={(changed) =>
            set(targets.flatMap((other) => (other !== target ? [other] : changed ? [changed] : [])))
          }
          onRun={onRun}
        />
      ))}
      <button type="button" onClick={() => set([...targets, added])}>
        Add a query
      </button>
    </>
  );
}
