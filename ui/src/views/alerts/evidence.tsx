// The lines and traces that may explain an alert. Each list links to the view that shows all of them.

import type { ComponentChildren } from 'preact';
import { ErrorMessage, Notes, Placeholder, StatusIcon } from '../../components';
import { traceOf } from '../../logs/fields';
import { LineText } from '../../logs/line_text';
import { type Line, msOf } from '../../logs/lines';
import { logsUrl, rangeParams } from '../../logs/links';
import { withMetadataFilter } from '../../logs/logql';
import { searchLines } from '../../logs/requests';
import { useRequest } from '../../query';
import { tracesUrl } from '../../related_links';
import { clockText, type Span } from '../../time';
import { type Summary, searchTraces } from '../../traces/requests';
import { count } from '../../units';
import { urlOf } from '../../url_state';
import type { Zone } from '../../zone';
import { millisText, Name } from '../traces/parts';

const SHOWN_LINES = 5;
const SHOWN_TRACES = 3;
/**
 * The number of newest lines or traces that are fetched. The lines and the slowest traces to show are chosen
 * from these.
 */
const SEARCHED = 200;
const MAX_LINE_LENGTH = 300;
const ERRORS = 'detected_level=~"error|critical|fatal"';

interface EvidenceProps {
  span: Span;
  zone: Zone;
}

interface SectionProps {
  title: string;
  /** The URL of the view that shows all results. */
  all: string;
  /** Says how the rows were selected, so that the reader sees what they belong to. */
  selection?: string;
  notes?: string[];
  children: ComponentChildren;
}

function Section({ title, all, selection, notes = [], children }: SectionProps) {
  return (
    <section class="evidence" aria-label={title}>
      <h4>
        {title}{' '}
        <a href={all} aria-label={`Show all: ${title}`}>
          Show all
        </a>
      </h4>
      {selection && <p class="faint selection">{selection}</p>}
      <Notes notes={notes} />
      <ul>{children}</ul>
    </section>
  );
}

interface Repeated {
  newest: Line;
  times: number;
}

/** Folds the lines that differ only in their numbers, so that one frequent error doesn't hide the others. */
function folded(lines: Line[]): Repeated[] {
  const byShape = new Map<string, Repeated>();
  for (const line of lines) {
    const shape = line.text.slice(0, MAX_LINE_LENGTH).replace(/\w*\d[\w.]*/g, '0');
    const known = byShape.get(shape) ?? { newest: line, times: 0 };
    known.times++;
    byShape.set(shape, known);
  }
  return [...byShape.values()];
}

function LineRow({ newest, times, all, span, zone }: Repeated & EvidenceProps & { all: string }) {
  const traced = traceOf(newest);
  return (
    <li>
      <time>{clockText(msOf(newest.timeNs), zone)}</time>
      <a class="what" href={all}>
        <LineText text={newest.text} max={MAX_LINE_LENGTH} />
      </a>
      {times > 1 && <span class="faint">{count(times)}×</span>}
      {traced && <a href={urlOf('traces', { ...traced, ...rangeParams(span) })}>Trace</a>}
    </li>
  );
}

/**
 * Shows the error lines of a query. If `isOfRule` is set, the alert's rule counts the lines of this query, so
 * lines of every level are shown.
 */
export function LineEvidence(props: EvidenceProps & { query: string; isOfRule: boolean }) {
  const { span, isOfRule } = props;
  const query = isOfRule ? props.query : withMetadataFilter(props.query, ERRORS);
  const { data, error } = useRequest(JSON.stringify([query, span]), (signal) =>
    searchLines({ query, span, limit: SEARCHED }, { signal }),
  );
  if (error) return <ErrorMessage error={error} />;
  if (!data) return <Placeholder height={120} />;
  if (data.lines.length === 0) return <Notes notes={data.warnings} />;
  const all = logsUrl(query, span);
  return (
    <Section
      title={isOfRule ? 'Newest lines' : 'Newest error lines'}
      all={all}
      selection={props.query}
      notes={data.warnings}
    >
      {folded(data.lines)
        .slice(0, SHOWN_LINES)
        .map((repeated) => (
          <LineRow key={repeated.newest.key} {...repeated} {...{ all, span }} zone={props.zone} />
        ))}
    </Section>
  );
}

function TraceRow({ trace, span, zone }: EvidenceProps & { trace: Summary }) {
  const { id, service, name, startMs, durationMs, errors } = trace;
  return (
    <li>
      <time>{clockText(startMs, zone)}</time>
      <a class="what" href={urlOf('traces', { trace: id, ...rangeParams(span) })}>
        {errors > 0 && <StatusIcon state="bad" />}{' '}
        <b>
          <Name text={service} />
        </b>{' '}
        {name && <Name text={name} />}
      </a>
      <span class="faint">{millisText(durationMs)}</span>
    </li>
  );
}

export function TraceEvidence({ conditions, span, zone }: EvidenceProps & { conditions: string }) {
  const ofFailed = `${conditions} && status=error`;
  const { data, error } = useRequest(JSON.stringify([conditions, span]), (signal) =>
    Promise.all([
      searchTraces(`{ ${ofFailed} }`, span, SHOWN_TRACES, signal),
      searchTraces(`{ ${conditions} }`, span, SEARCHED, signal),
    ]),
  );
  if (error) return <ErrorMessage error={error} />;
  if (!data) return <Placeholder height={120} />;
  const [failed, newest] = data;
  const slowest = newest.traces
    .filter(({ id }) => !failed.traces.some((other) => other.id === id))
    .sort((a, b) => b.durationMs - a.durationMs)
    .slice(0, SHOWN_TRACES);
  const rows = (traces: Summary[]) =>
    traces.map((trace) => <TraceRow key={trace.id} {...{ trace, span, zone }} />);
  return (
    <>
      <Notes notes={[...new Set([...failed.warnings, ...newest.warnings])]} />
      {failed.traces.length > 0 && (
        <Section title="Newest failed traces" all={tracesUrl(ofFailed, span)}>
          {rows(failed.traces)}
        </Section>
      )}
      {slowest.length > 0 && (
        <Section title="Slowest recent traces" all={tracesUrl(conditions, span)}>
          {rows(slowest)}
        </Section>
      )}
    </>
  );
}
