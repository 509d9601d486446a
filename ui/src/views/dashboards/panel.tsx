// A panel: its title, its menu, its errors, and the space for its content.

import type { ComponentChildren } from 'preact';
import { useContext, useErrorBoundary, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { StatusIcon } from '../../components';
import { valueAt } from '../../dashboard/edit';
import type { Frame, Json } from '../../dashboard/frame';
import { displayed, type Scope, withValues } from '../../dashboard/interpolate';
import { builtIns, panelSpan } from '../../dashboard/intervals';
import { migrate, PanelContent } from '../../dashboard/panels';
import { hasQueries, type Query, queriesOf } from '../../dashboard/queries';
import { messageOf, objects, text } from '../../dashboard/read';
import { transform } from '../../dashboard/transform';
import type { Sampling } from '../../intervals';
import { logsUrl } from '../../logs/links';
import type { Mark } from '../../marks';
import { useStore } from '../../store';
import { clockText, durationText, useTimeRange } from '../../time';
import { BUCKET } from '../../trace_metrics';
import { MAX_LISTED, traceLink } from '../../traces/markers';
import { now, urlOf } from '../../url_state';
import type { Zone } from '../../zone';
import { Marks } from './annotations';
import { useAwaited } from './awaited';
import type { Context } from './context';
import { InspectDialog } from './inspect';
import { Links } from './links';
import { type Loaded, type PanelRequest, usePanelData, useSight } from './panel_data';
import { Glyph, Popup } from './parts';

/** Titles and descriptions are cut, because variables can make them much longer than the file. */
const MAX_TITLE_LENGTH = 300;
const MAX_DESCRIPTION_LENGTH = 5_000;

/** Links to a panel's queries. Explore takes several queries in one link, but the Logs view takes only one. */
function QueryLinks({ queries }: { queries: Query[] }) {
  const { from, to } = useTimeRange();
  const q = [...new Set(queries.filter(({ isLogQl }) => !isLogQl).map(({ expr }) => expr))];
  const ofLogs = queries.filter(({ isLogQl }) => isLogQl);
  return (
    <>
      {q.length > 0 && <a href={urlOf('explore', { q, from, to })}>Open in Explore</a>}
      {ofLogs.map(({ refId, expr }) => (
        <a key={refId} href={logsUrl(expr, { from, to })}>
          {ofLogs.length > 1 ? `Open ${refId} in Logs` : 'Open in Logs'}
        </a>
      ))}
    </>
  );
}

/** The highest exemplars, for keyboards and for the panels that have no markers. */
function ExemplarLinks({ data, zone }: { data: Loaded; zone: Zone }) {
  const all = data.frames.flatMap(({ fields }) => fields.flatMap(({ exemplars = [] }) => exemplars));
  const height = ({ labels, value }: (typeof all)[number]) => Number(labels[BUCKET] ?? value);
  return (
    <>
      {all
        .sort((a, b) => height(b) - height(a))
        .slice(0, MAX_LISTED)
        .map((one, at) => (
          <a key={at} href={traceLink(one)}>
            Trace at {clockText(one.atMs, zone)}
          </a>
        ))}
    </>
  );
}

/** A message that takes the place of the panel's content. */
function Notice({ state, lines, queries }: { state: 'bad' | 'unknown'; lines: string[]; queries: Query[] }) {
  return (
    <div class="dash-notice" tabIndex={0}>
      {lines.map((line) => (
        <p key={line}>
          <StatusIcon state={state} /> <bdi>{line}</bdi>
        </p>
      ))}
      <QueryLinks queries={queries} />
    </div>
  );
}

interface ContentProps {
  panel: Json;
  data: Loaded;
  marks: Mark[];
  scope: Scope;
  schemaVersion: number | undefined;
  zone: Zone;
  width: number;
  height: number;
}

function Transformed({ panel, data, scope, schemaVersion, ...rest }: ContentProps) {
  const interpolate = useMemo(
    () =>
      (text: string, format = 'glob') =>
        displayed(text, scope, format),
    [scope],
  );
  const frames = useMemo(
    () => transform(data.frames, objects(panel['transformations']), interpolate, schemaVersion, rest.zone),
    [data, panel, interpolate, schemaVersion, rest.zone],
  );
  return <PanelContent {...{ panel, frames, interpolate, span: data.span, cuts: data.cuts, ...rest }} />;
}

/**
 * Renders a panel's content. If rendering throws, this shows the error, and tries again when the panel or its
 * data changes.
 */
function Content({ queries, ...props }: ContentProps & { queries: Query[] }) {
  const [error, reset] = useErrorBoundary();
  useLayoutEffect(() => {
    if (error) reset();
  }, [props.panel, props.data]);
  const content = useMemo(() => <Transformed {...props} />, [error, ...Object.values(props)]);
  return error ? <Notice state="bad" lines={[messageOf(error)]} queries={queries} /> : content;
}

/** What a panel requests, or the error that prevents it. The plan is empty until the panel has been in sight. */
interface Plan {
  panel?: Json;
  scope?: Scope;
  request?: PanelRequest;
  timeNote?: string;
  error?: string;
}

function planOf(json: Json, outer: Scope, { time, sources, round, clockMs }: Context, width: number): Plan {
  try {
    const panel = migrate(json);
    const setting = (key: string) => displayed(text(panel[key]), outer, 'glob').trim();
    const [span, timeNote] = panelSpan(time, setting('timeFrom'), setting('timeShift'));
    const scope = withValues(outer, builtIns(span, { maxDataPoints: width }));
    const adapted = (sampling?: Sampling) =>
      hasQueries(panel) ? queriesOf(panel, outer, span, time.zone, width, sources, sampling) : [];
    // A time range such as "today" stays the same while its data grows, so the request also records how much
    // of the range has passed.
    const untilMs = Math.min(span.toMs, clockMs);
    const request = {
      queries: adapted(),
      adapted,
      span,
      round,
      untilMs,
      isHeatmap: panel['type'] === 'heatmap',
    };
    return { panel, scope, request, timeNote: panel['hideTimeOverride'] === true ? '' : timeNote };
  } catch (error) {
    return { error: messageOf(error) };
  }
}

/** Says why the picture may be incomplete or empty. */
function Remarks({ data, panel }: { data: Loaded; panel: Json }) {
  const { errors } = data;
  // A logs panel gets no warning about truncated results. It is expected to show only some of the lines, and
  // says so itself.
  const warnings = panel['type'] === 'logs' ? data.warnings : [...data.warnings, ...data.cuts];
  // A missing metric is not reported if `noValue` is set, because the author then expects that there may be
  // no series.
  const absent = valueAt(panel, ['fieldConfig', 'defaults', 'noValue']) ? undefined : data.absent;
  const remarks = [...errors, ...warnings, ...(absent ? [`No metric ${absent} in this time range`] : [])];
  if (remarks.length === 0) return null;
  const button = (
    <>
      {errors.length + warnings.length > 0 && <StatusIcon state={errors.length > 0 ? 'bad' : 'warn'} />}
      <bdi>{errors[0] ?? warnings[0] ?? `No metric ${absent}`}</bdi>
    </>
  );
  return (
    <Popup class="dash-remark" button={button}>
      {() => <p class="dash-text">{remarks.join('\n\n')}</p>}
    </Popup>
  );
}

/**
 * Returns the age of a panel's values if the panel has missed at least two refreshes, and undefined
 * otherwise.
 */
function useOverdueMs(isCurrent: boolean, askedMs = 0): number | undefined {
  const nowMs = useStore(now);
  const last = useRef({ currentMs: nowMs, seenMs: nowMs, missed: 0 }).current;
  if (isCurrent) Object.assign(last, { currentMs: nowMs, missed: 0 });
  else if (last.seenMs !== nowMs) last.missed++;
  last.seenMs = nowMs;
  return last.missed >= 2 ? nowMs - Math.max(last.currentMs, askedMs) : undefined;
}

interface PanelViewProps {
  /** The id by which annotations name the panel. */
  id?: number | undefined;
  json: Json;
  scope: Scope;
  context: Context;
  /** The unsupported features that the panel needs, according to the node's check. */
  missing?: string[] | undefined;
  /** The handle is shown before the title. */
  handle?: ComponentChildren;
  /** The first entries of its menu. */
  menu?: (close: () => void) => ComponentChildren;
  /** Called with the results of its queries. */
  onFrames?: (frames: Frame[]) => void;
}

export const titleOf = (json: Json, scope: Scope) =>
  displayed(text(json['title']), scope).slice(0, MAX_TITLE_LENGTH).trim();

export function PanelView({ id = 0, json, scope, context, missing, handle, menu, onFrames }: PanelViewProps) {
  const [body, { width, height, isInSight }] = useSight<HTMLDivElement>();
  const planned = useRef<Plan>({});
  const plan = useMemo(
    () => (isInSight && width > 0 ? planOf(json, scope, context, width) : planned.current),
    [json, scope, context, width, isInSight],
  );
  planned.current = plan;
  // Identifies the variable values for which this copy of a repeated panel is drawn. They can change when the
  // variable's options change.
  const copy = JSON.stringify([...scope].filter(([name, binding]) => binding !== context.scope.get(name)));
  const intent = useMemo(() => ({}), [json, context.selection, copy, width]);
  const { data, isCurrent } = usePanelData(
    missing ? undefined : plan.request,
    intent,
    isInSight,
    context.clockMs,
  );
  useLayoutEffect(() => data && onFrames?.(data.frames), [data]);
  const overdueMs = useOverdueMs(
    !isInSight || !data || (isCurrent && context.clockMs === now.get()),
    data?.clockMs,
  );
  const all = useContext(Marks);
  const marks = useMemo(() => all.filter(({ isFor }) => isFor(id)), [all, id]);
  const [isInspected, setInspected] = useState(false);
  // The old picture keeps its old names until the new data arrives.
  const drawn = useRef(plan);
  const isAnswered = isCurrent || data?.intent === intent;
  if (isAnswered) drawn.current = plan;
  const queries = (isAnswered ? data : plan.request)?.queries ?? [];
  const { panel, scope: drawnScope } = drawn.current;
  const hasFailed = !!data && data.frames.length === 0 && data.errors.length > 0;
  let [content, hasPicture]: [ComponentChildren, boolean] = [<div class="placeholder" />, false];
  if (missing) {
    const lines = [`Not shown: Quorate doesn’t support ${missing.join(', ')}.`];
    content = <Notice state="unknown" lines={lines} queries={queries} />;
  } else if (plan.error !== undefined) content = <Notice state="bad" lines={[plan.error]} queries={[]} />;
  else if (hasFailed) content = <Notice state="bad" lines={data.errors} queries={queries} />;
  else if (data && panel && drawnScope) {
    hasPicture = true;
    content = (
      <Content
        {...{
          panel,
          data,
          marks,
          scope: drawnScope,
          schemaVersion: context.schemaVersion,
          zone: context.time.zone,
          width,
          height,
          queries,
        }}
      />
    );
  }
  const title = titleOf(json, scope);
  const description = displayed(text(json['description']), scope).slice(0, MAX_DESCRIPTION_LENGTH).trim();
  const isLoading = isInSight && !isCurrent && !missing && plan.error === undefined;
  useAwaited(isLoading && !data);
  const isOutdated = isLoading && !!data && data.intent !== intent;
  return (
    <section
      class={`dash-panel ${isLoading ? 'loading' : ''} ${isOutdated ? 'is-outdated' : ''}`}
      aria-label={title || 'Panel without a title'}
    >
      <header class={title || handle || plan.timeNote ? '' : 'is-empty'}>
        {handle}
        {title && <h3 title={description ? `${title}\n\n${description}` : title}>{title}</h3>}
        {plan.timeNote && <span class="dash-time-note">{plan.timeNote}</span>}
        <Popup class="plain" label={`Menu of ${title || 'the panel'}`} button={<Glyph name="menu" />}>
          {(close) => (
            <div class="dash-menu">
              {description && <p class="dash-text">{description}</p>}
              {menu?.(close)}
              {data && queries.length > 0 && (
                <button
                  type="button"
                  onClick={() => {
                    close();
                    setInspected(true);
                  }}
                >
                  Inspect
                </button>
              )}
              <QueryLinks queries={queries} />
              {data && <ExemplarLinks data={data} zone={context.time.zone} />}
              <Links owner={json} scope={scope} variables={context.variables} />
            </div>
          )}
        </Popup>
      </header>
      <div class="dash-body" ref={body}>
        <div>{content}</div>
      </div>
      {hasPicture && data && <Remarks data={data} panel={json} />}
      {hasPicture && !!overdueMs && queries.length > 0 && (
        <p class="dash-overdue">
          <StatusIcon state="warn" /> {durationText(Math.max(1_000, overdueMs))} old
        </p>
      )}
      {isInspected && data && panel && drawnScope && (
        <InspectDialog
          {...{ title, panel, data, queries, context }}
          scope={drawnScope}
          onClose={() => setInspected(false)}
        />
      )}
    </section>
  );
}
