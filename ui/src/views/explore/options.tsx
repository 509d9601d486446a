// The choices for a result in Explore, and the ways to take it elsewhere.

import { useState } from 'preact/hooks';
import { Lazy } from '../../lazy';
import { IfMayChange } from '../../roles';
import type { SeriesSelection } from '../../selection';
import type { Unit } from '../../units';
import { setParams, useUrlState } from '../../url_state';
import { AlertLink } from './alert_link';
import { type Choice, paramOf, type Shape, STYLES, type Style, UNITS } from './choices';
import type { Plan, Query } from './plan';

const STEPS = ['1s', '5s', '15s', '30s', '1m', '5m', '15m', '1h', '6h', '1d'];

interface OptionsProps {
  /** The queries as they were typed, before their variables are filled in. */
  queries: Query[];
  plan: Plan;
  index: number;
  shape: Shape;
  style: Style | undefined;
  unit: Unit;
  selection: SeriesSelection;
  hasNames: boolean;
  /** The query that a rule can be made of, if there is one. */
  alertable: string | undefined;
}

export function Options(props: OptionsProps) {
  const { queries, plan, index, shape, style, unit, selection, hasNames, alertable } = props;
  const { filter, only, without } = selection;
  const { params } = useUrlState();
  const [action, setAction] = useState<'download' | 'save'>();
  const onClose = () => setAction(undefined);
  const select = (label: string, choice: Choice, otherwise: string, options: [string, string][]) => {
    const param = paramOf(choice, index);
    const value = options.find(([key]) => key === params.get(param))?.[0] ?? '';
    return (
      <label>
        <span class="faint">{label}</span>
        <select
          value={value}
          onChange={(event) => setParams({ [param]: event.currentTarget.value || undefined })}
        >
          {[['', otherwise], ...options].map(([key, title]) => (
            <option key={key} value={key}>
              {title}
            </option>
          ))}
        </select>
      </label>
    );
  };
  // The URL may have a step that is not in `STEPS`, so that step is offered too.
  const steps = new Set([...STEPS, params.get(paramOf('step', index)) || '1s']);
  const chart = {
    queries: queries.map(({ text }) => text),
    shape: shape === 'heat' ? ('heatmap' as const) : shape === 'map' ? 'table' : shape,
    unit,
    stacked: style === 'stacked',
    logarithmic: style === 'log',
    step: plan.step,
    hasNames,
    isNarrowed: !!(filter || only || without?.length),
  };
  return (
    <>
      <div class="controls options">
        {shape === 'lines' && select('Style', 'style', 'Lines', Object.entries(STYLES))}
        {select('Unit', 'unit', 'Auto', Object.entries(UNITS))}
        {select(
          'Step',
          'step',
          'Auto',
          [...steps].map((step) => [step, step]),
        )}
        <div>
          {alertable && <AlertLink query={alertable} />}
          <button type="button" onClick={() => setAction('download')}>
            Download CSV
          </button>
          <IfMayChange>
            <button type="button" onClick={() => setAction('save')}>
              Save to dashboard
            </button>
          </IfMayChange>
        </div>
      </div>
      {action === 'download' && <Lazy render={(more) => <more.Download {...{ plan, filter, onClose }} />} />}
      {action === 'save' && <Lazy render={(more) => <more.SaveChart {...{ chart, onClose }} />} />}
    </>
  );
}
