// The fields for the common settings of a panel. Each changes its own key and leaves the others alone.

import { useState } from 'preact/hooks';
import { IconButton } from '../../components';
import { valueAt, withValue } from '../../dashboard/edit';
import type { Json } from '../../dashboard/frame';
import { referencesOf } from '../../dashboard/interpolate';
import {
  DEFAULT_MAX_LINES,
  isInstant,
  isLokiInstant,
  queryTextOf,
  targetsOf,
  withQueryText,
} from '../../dashboard/queries';
import { number, object, objects, text } from '../../dashboard/read';
import { isForLoki, referenceTo, type Sources, sourceOfTarget, withSource } from '../../dashboard/sources';
import { Expression } from '../../expression';
import { logQl } from '../../logs/language';
import { isMetricQuery } from '../../logs/logql';
import { useTimeRange } from '../../time';
import { isTraceMetrics } from '../../trace_metrics';
import { CodeField, SelectField, TextField } from './parts';

const TYPES = {
  timeseries: 'Time series',
  stat: 'Stat',
  gauge: 'Gauge',
  bargauge: 'Bar gauge',
  table: 'Table',
  heatmap: 'Heatmap',
  piechart: 'Pie chart',
  barchart: 'Bar chart',
  histogram: 'Histogram',
  'state-timeline': 'State timeline',
  'status-history': 'Status history',
  logs: 'Logs',
  text: 'Text',
};
const UNITS = {
  '': 'None',
  short: 'Short number',
  percent: 'Percent, 0 to 100',
  percentunit: 'Percent, 0 to 1',
  bytes: 'Bytes, binary',
  decbytes: 'Bytes, decimal',
  binBps: 'Bytes/s, binary',
  Bps: 'Bytes/s, decimal',
  bps: 'Bits/s',
  s: 'Seconds',
  ms: 'Milliseconds',
  cps: 'Counts/s',
  ops: 'Operations/s',
  reqps: 'Requests/s',
  pps: 'Packets/s',
  celsius: 'Celsius',
  watt: 'Watts',
  dateTimeAsIso: 'Date, from milliseconds',
};
const FORMATS = { time_series: 'Series', table: 'Table', heatmap: 'Histogram buckets' };
const TIMES = { range: 'Range', instant: 'Instant', both: 'Both' };
const LOKI_TIMES = { range: 'Range', instant: 'Instant' };
const LANGUAGES = { prometheus: 'PromQL or TraceQL', loki: 'LogQL' };
const DIRECTIONS = { backward: 'The newest', forward: 'The oldest' };
const ORDERS = { Descending: 'Newest first', Ascending: 'Oldest first' };
const DEDUPLICATIONS = {
  none: 'None',
  exact: 'Equal lines',
  numbers: 'Equal but for numbers',
  signature: 'Equal punctuation',
};
const LOG_SWITCHES = {
  showTime: 'Time',
  showLabels: 'Labels that differ',
  showCommonLabels: 'Common labels',
  wrapLogMessage: 'Wrap lines',
  prettifyLogMessage: 'Indent JSON',
  enableLogDetails: 'Details on a click',
};
const STACKING = { none: 'Off', normal: 'Stacked', percent: 'To 100 %' };
const COLOURS = ['green', 'yellow', 'orange', 'red', 'blue', 'purple'].map((name): [string, string] => [
  name,
  name,
]);

const defaults = (...path: string[]) => ['fieldConfig', 'defaults', ...path];

interface FormProps {
  panel: Json;
  sources: Sources;
  onChange: (panel: Json) => void;
}

/** The browser keeps what is typed, which needn't be a number yet. */
function NumberField(props: { label: string; value: unknown; onInput: (value: number | undefined) => void }) {
  return (
    <label>
      {props.label}
      <input
        type="number"
        step="any"
        defaultValue={String(number(props.value) ?? '')}
        onInput={(event) => props.onInput(number(event.currentTarget.value))}
      />
    </label>
  );
}

interface FieldsProps {
  target: Json;
  onChange: (target: Json) => void;
}

/** Loki's data source has no automatic legend. */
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
  // A chosen language needs a new editor. One that follows from typing must not take the focus away.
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

function Thresholds({ panel, onChange }: Omit<FormProps, 'sources'>) {
  const given = objects(valueAt(panel, defaults('thresholds', 'steps')));
  const steps = given.length > 0 ? given : [{ color: 'green', value: null }];
  const set = (changed: Json[], base = panel) => {
    const mode = valueAt(base, defaults('thresholds', 'mode')) ?? 'absolute';
    const withMode = withValue(base, defaults('thresholds', 'mode'), mode);
    onChange(withValue(withMode, defaults('thresholds', 'steps'), changed));
  };
  const change = (step: Json, changed?: Json) =>
    set(steps.flatMap((other) => (other !== step ? [other] : changed ? [{ ...step, ...changed }] : [])));
  const add = () => {
    const style = defaults('custom', 'thresholdsStyle', 'mode');
    // A time series draws its thresholds only if it is told to.
    const isOff = panel['type'] === 'timeseries' && (valueAt(panel, style) ?? 'off') === 'off';
    const value = (number(steps.at(-1)?.['value']) ?? 70) + 10;
    set([...steps, { color: 'red', value }], isOff ? withValue(panel, style, 'line') : panel);
  };
  return (
    <fieldset>
      <legend>Thresholds</legend>
      {steps.map((step, index) => (
        // The fields start again from the steps when one is added or removed.
        <div class="dash-line" key={`${index} of ${steps.length}`}>
          {index > 0 && (
            <NumberField
              label="From"
              value={step['value']}
              onInput={(value) => change(step, { value: value ?? 0 })}
            />
          )}
          <SelectField
            label={index > 0 ? 'Colour' : 'Base colour'}
            options={COLOURS}
            value={text(step['color'])}
            onInput={(color) => change(step, { color })}
          />
          {index > 0 && (
            <IconButton icon="close" label={`Remove threshold ${index}`} onClick={() => change(step)} />
          )}
        </div>
      ))}
      <button type="button" onClick={add}>
        Add a threshold
      </button>
    </fieldset>
  );
}

/** Grafana expects the thresholds in ascending order, after the base. */
export function withSortedThresholds(panel: Json): Json {
  const path = defaults('thresholds', 'steps');
  const [base, ...steps] = objects(valueAt(panel, path));
  steps.sort((a, b) => (number(a['value']) ?? 0) - (number(b['value']) ?? 0));
  return base ? withValue(panel, path, [base, ...steps]) : panel;
}

function LogOptions({ panel, onChange }: Omit<FormProps, 'sources'>) {
  const option = (key: string) => valueAt(panel, ['options', key]);
  const set = (key: string, value: unknown) => onChange(withValue(panel, ['options', key], value));
  return (
    <>
      <SelectField
        label="Order"
        options={Object.entries(ORDERS)}
        value={text(option('sortOrder')) || 'Descending'}
        onInput={(chosen) => set('sortOrder', chosen)}
      />
      <SelectField
        label="Hidden repeats"
        options={Object.entries(DEDUPLICATIONS)}
        value={text(option('dedupStrategy')) || 'none'}
        onInput={(chosen) => set('dedupStrategy', chosen)}
      />
      <fieldset>
        <legend>Display</legend>
        {Object.entries(LOG_SWITCHES).map(([key, label]) => (
          <label key={key} class="dash-switch">
            <input
              type="checkbox"
              checked={(option(key) ?? key === 'enableLogDetails') === true}
              onChange={(event) => set(key, event.currentTarget.checked)}
            />
            {label}
          </label>
        ))}
      </fieldset>
    </>
  );
}

/** A panel that becomes a logs panel shows times, and asks Loki unless it has a query already. */
function withType(panel: Json, type: string, sources: Sources): Json {
  if (type !== 'logs') return { ...panel, type };
  const changed = { ...panel, type, options: { showTime: true, ...object(panel['options']) } };
  const targets = targetsOf(panel);
  if (targets.some((target) => queryTextOf(target).trim())) return changed;
  const datasource = referenceTo('loki', sources);
  return { ...changed, datasource, targets: targets.map(({ refId }) => ({ refId, datasource, expr: '' })) };
}

export function Settings({ panel, sources, onChange }: FormProps) {
  const bound = (path: string[], absent = '') => ({
    value: text(valueAt(panel, path), absent),
    onInput: (value: string) => onChange(withValue(panel, path, value || undefined)),
  });
  const limit = (label: string, key: string) => (
    <NumberField
      label={label}
      value={valueAt(panel, defaults(key))}
      onInput={(value) => onChange(withValue(panel, defaults(key), value))}
    />
  );
  const unit = panel['type'] === 'heatmap' ? ['options', 'yAxis', 'unit'] : defaults('unit');
  const hasUnit = panel['type'] !== 'text' && panel['type'] !== 'logs';
  const hasLimits = hasUnit && panel['type'] !== 'heatmap';
  return (
    <>
      <TextField label="Title" {...bound(['title'])} />
      <SelectField
        label="Type"
        options={Object.entries(TYPES)}
        value={text(panel['type'])}
        onInput={(type) => onChange(withType(panel, type, sources))}
      />
      {panel['type'] === 'logs' && <LogOptions {...{ panel, onChange }} />}
      {hasUnit && <SelectField label="Unit" options={Object.entries(UNITS)} {...bound(unit)} />}
      {hasLimits && (
        <div class="dash-line">
          {limit('Min', 'min')}
          {limit('Max', 'max')}
        </div>
      )}
      {panel['type'] === 'timeseries' && (
        <SelectField
          label="Stacking"
          options={Object.entries(STACKING)}
          {...bound(defaults('custom', 'stacking', 'mode'), 'none')}
        />
      )}
      {hasLimits && <Thresholds {...{ panel, onChange }} />}
    </>
  );
}
