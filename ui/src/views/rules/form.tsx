// The form for a rule group.

import { useMemo, useState } from 'preact/hooks';
import { nodeNow } from '../../clock';
import { withValue } from '../../dashboard/edit';
import type { Json } from '../../dashboard/frame';
import { object, objects, text } from '../../dashboard/read';
import { Expression } from '../../expression';
import { logQl } from '../../logs/language';
import { SelectField, TextField } from '../dashboards/fields';
import { Fields, type FormProps, Items, type Setting } from '../dashboards/form';
import {
  alertNameOf,
  type Condition,
  conditionOf,
  expressionOf,
  hasComparison,
  suggestedFor,
} from './condition';
import type { Language } from './requests';

/** Label completion uses the lines of this recent period. */
const COMPLETION_MS = 3_600e3;

const OPERATORS = Object.entries({
  '>': 'is above',
  '>=': 'is at least',
  '<': 'is below',
  '<=': 'is at most',
  '==': 'equals',
  '!=': 'differs from',
  '': 'has any value',
});

const ALERT: Setting[] = [
  { label: 'For at least', path: 'for', placeholder: '0s', suggestions: ['1m', '5m', '15m', '1h'] },
  { label: 'Severity', path: 'labels.severity', suggestions: ['critical', 'warning', 'info'] },
  {
    label: 'Summary',
    path: 'annotations.summary',
    placeholder: '{{ $labels.instance }} is at {{ $value }}',
    isWide: true,
  },
  { label: 'Description', path: 'annotations.description', isWide: true },
  { label: 'Runbook URL', path: 'annotations.runbook_url', isWide: true },
  { label: 'Keep firing for', path: 'keep_firing_for', placeholder: '0s' },
];

export function newRule(query: string, language: Language): Json {
  return {
    // A log query has no metric to take a name from.
    alert: alertNameOf(language === 'logql' ? '' : query),
    expr: expressionOf(suggestedFor(query)),
    for: '1m',
    labels: { severity: 'warning' },
  };
}

interface RuleProps extends FormProps {
  language: Language;
  /** Whether the rule's group is stored. */
  isStored: boolean;
}

function ConditionFields({ json, onChange, language, isStored }: RuleProps) {
  const expression = text(json['expr']);
  // A suggested comparison is chosen again whenever the query changes. A comparison that the user chose
  // stays.
  const [isSuggested, setSuggested] = useState(() => {
    const { query } = conditionOf(expression);
    return (
      !expression || (!isStored && expression === expressionOf(suggestedFor(query)) && query !== expression)
    );
  });
  const isAlert = !('record' in json);
  // Keep the fields as they are typed. If the expression were split again, a comparison that is typed into
  // the query would jump to the other fields.
  const [typed, setTyped] = useState<Condition>();
  const whole = { query: expression, operator: '', threshold: '' };
  const condition =
    typed && expressionOf(typed) === expression ? typed : isAlert ? conditionOf(expression) : whole;
  const change = (part: Partial<Condition>) => {
    const follows = isAlert && isSuggested && part.query !== undefined;
    const next = follows ? suggestedFor(part.query ?? '') : { ...condition, ...part };
    setSuggested(follows);
    setTyped(next);
    onChange({ ...json, expr: expressionOf(next) });
  };
  const completion = useMemo(() => {
    const context = () => ({
      span: { fromMs: nodeNow() - COMPLETION_MS, toMs: nodeNow() },
      fields: new Map(),
    });
    return language === 'logql' ? logQl(context) : undefined;
  }, [language]);
  return (
    <>
      <div class="query-field">
        <b aria-hidden="true">Query</b>
        <Expression
          label="Query"
          value={condition.query}
          language={completion}
          onChange={(query) => query !== condition.query && change({ query })}
          onRun={() => {}}
        />
      </div>
      {isAlert && hasComparison(condition.query) && (
        <p class="faint">
          {condition.operator
            ? 'The query has its own comparison, and a series has to pass the threshold as well.'
            : 'The query has its own comparison. Each series that it returns is an alert.'}
        </p>
      )}
      {isAlert && (
        <div class="dash-fields">
          <SelectField
            label="Alert if a series"
            options={OPERATORS}
            value={condition.operator}
            onInput={(operator) => change({ operator })}
          />
          {condition.operator && (
            <TextField
              label="Threshold"
              required
              value={condition.threshold}
              onInput={(threshold) => change({ threshold })}
            />
          )}
        </div>
      )}
    </>
  );
}

/**
 * The inputs for a rule's labels, except for those in `apart`, which have their own fields. The rows are kept
 * as state, because a name may be half typed.
 */
function LabelFields({ json, onChange, apart }: FormProps & { apart: string[] }) {
  const labels = object(json['labels']);
  const [rows, setRows] = useState(() =>
    Object.entries(labels)
      .filter(([name]) => !apart.includes(name))
      .map(([name, value]) => ({ name, value: text(value) })),
  );
  const names = [...apart, ...rows.map(({ name }) => name)];
  const repeated = names.find((name, at) => name && names.indexOf(name) !== at);
  const change = (changed: typeof rows) => {
    setRows(changed);
    const kept = Object.keys(labels)
      .filter((name) => !apart.includes(name))
      .reduce((rest, name) => withValue(rest, [name], undefined), labels);
    const named = changed.filter(({ name }) => name && !apart.includes(name));
    const all = named.reduce((rest, { name, value }) => withValue(rest, [name], value), kept);
    onChange(withValue(json, ['labels'], Object.keys(all).length > 0 ? all : undefined));
  };
  return (
    <>
      <Items name="label" items={rows} onChange={change} create={() => ({ name: '', value: '' })}>
        {(row, onRow) => (
          <div class="dash-fields">
            <TextField label="Label" required value={row.name} onInput={(name) => onRow({ ...row, name })} />
            <TextField label="Value" value={row.value} onInput={(value) => onRow({ ...row, value })} />
          </div>
        )}
      </Items>
      {repeated && <p role="alert">The label “{repeated}” has two fields, and only one of them counts.</p>}
    </>
  );
}

function RuleFields({ language, isStored, ...form }: RuleProps) {
  const isAlert = !('record' in form.json);
  const name = isAlert ? { label: 'Name', path: 'alert' } : { label: 'Recorded metric', path: 'record' };
  const hasField = (key: string) => ALERT.some(({ path }) => path === `annotations.${key}`);
  const others = Object.keys(object(form.json['annotations'])).filter((key) => !hasField(key));
  return (
    <>
      <Fields {...form} settings={[{ ...name, usual: '', required: true }]} />
      <ConditionFields {...form} {...{ language, isStored }} />
      {isAlert && <Fields {...form} settings={ALERT} />}
      {others.length > 0 && <p class="faint">Also set, and kept: the annotations {others.join(', ')}.</p>}
      <LabelFields {...form} apart={isAlert ? ['severity'] : []} />
    </>
  );
}

/** A stored group keeps its name. */
export function GroupForm({ json, onChange, language, isStored }: RuleProps) {
  const rules = objects(json['rules']);
  const changeRules = (changed: Json[]) => {
    // A new group is named after its first alert, until it gets a name of its own.
    const follows = !isStored && json['name'] === rules[0]?.['alert'];
    onChange({ ...json, rules: changed, name: follows ? (changed[0]?.['alert'] ?? '') : json['name'] });
  };
  const settings: Setting[] = [
    ...(isStored ? [] : [{ label: 'Group', path: 'name', usual: '', required: true }]),
    { label: 'Evaluate every', path: 'interval', placeholder: 'default' },
  ];
  return (
    <>
      <Items name="rule" items={rules} onChange={changeRules} create={() => newRule('', language)}>
        {(rule, onRule) => <RuleFields json={rule} onChange={onRule} {...{ language, isStored }} />}
      </Items>
      <Fields {...{ json, onChange, settings }} />
    </>
  );
}
