// The details of the selected row of a waterfall.

import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { Icon, StatusIcon } from '../../components';
import { logsUrlOfTrace } from '../../logs/links';
import { isLong, LongText } from '../../logs/long_text';
import { shortened } from '../../series';
import { useTimeRange } from '../../time';
import type { CriticalPath } from '../../traces/critical_path';
import { exceptionOf } from '../../traces/exception';
import { traceIdOf } from '../../traces/ids';
import { type Attributed, type Span, unixMs, unixNs, valueText } from '../../traces/otlp';
import { serviceQueries } from '../../traces/span_metrics';
import { lengthOf, type SpanNode } from '../../traces/tree';
import { count, plural } from '../../units';
import { urlOf, urlState } from '../../url_state';
import { Name, nanosText, skewText } from './parts';

/** Longer lists are shown in parts of this size. */
const PART = { attributes: 50, items: 10 };
/** The summary of a failure shortens longer messages. The lists below it have them in full. */
const MAX_SUMMARY_LENGTH = 300;
/** How much of a service's metrics is shown before and after a span that is outside of the time range. */
const AROUND_MS = 30 * 60e3;

interface ListProps<Item> {
  items: Item[] | undefined;
  noun: string;
  part: number;
  dropped: number | undefined;
  render: (items: Item[]) => ComponentChildren;
}

function List<Item>({ items = [], noun, part, dropped = 0, render }: ListProps<Item>) {
  const [shown, setShown] = useState(part);
  return (
    <>
      {items.length > 0 && render(items.slice(0, shown))}
      {items.length > shown && (
        <button type="button" class="link" onClick={() => setShown(shown + part)}>
          and {plural(items.length - shown, `more ${noun}`)}
        </button>
      )}
      {dropped > 0 && (
        <p class="faint">
          <StatusIcon state="warn" /> {plural(dropped, `${noun} was`, `${noun}s were`)} dropped.
        </p>
      )}
    </>
  );
}

function Pairs({ pairs }: { pairs: [string, string | false | undefined][] }) {
  return (
    <dl class="pairs">
      {pairs.map(
        ([name, value], at) =>
          typeof value === 'string' && (
            <div key={at}>
              <dt>
                <Name text={name} />
              </dt>
              <dd>{isLong(value) ? <LongText text={value} /> : <bdi>{value}</bdi>}</dd>
            </div>
          ),
      )}
    </dl>
  );
}

function Attributes({ of }: { of: Attributed }) {
  return (
    <List
      items={of.attributes}
      noun="attribute"
      part={PART.attributes}
      dropped={of.droppedAttributesCount}
      render={(items) => <Pairs pairs={items.map(({ key = '', value }) => [key, valueText(value)])} />}
    />
  );
}

const hasAttributes = (of: Attributed) => !!(of.attributes?.length || of.droppedAttributesCount);

function Events({ span: { otlp, startUnixNs } }: { span: Span }) {
  if (!otlp.events?.length && !otlp.droppedEventsCount) return null;
  return (
    <>
      <h3>Events</h3>
      <List
        items={otlp.events}
        noun="event"
        part={PART.items}
        dropped={otlp.droppedEventsCount}
        render={(events) =>
          events.map((event, at) => (
            <div key={at} class="item">
              <Name text={event.name ?? ''} />{' '}
              <span class="faint">after {nanosText(Number(unixNs(event.timeUnixNano) - startUnixNs))}</span>
              <Attributes of={event} />
            </div>
          ))
        }
      />
    </>
  );
}

function Links({ span: { otlp } }: { span: Span }) {
  if (!otlp.links?.length && !otlp.droppedLinksCount) return null;
  return (
    <>
      <h3>Links</h3>
      <List
        items={otlp.links}
        noun="link"
        part={PART.items}
        dropped={otlp.droppedLinksCount}
        render={(links) =>
          links.map((link, at) => (
            <div key={at} class="item">
              <a href={urlOf('traces', { trace: link.traceId, span: link.spanId })}>Trace {link.traceId}</a>
              <Attributes of={link} />
            </div>
          ))
        }
      />
    </>
  );
}

function MetricsLink({ span }: { span: Span }) {
  const { fromMs, toMs } = useTimeRange();
  const atMs = unixMs(span.startUnixNs);
  const iso = (ms: number) => new Date(ms).toISOString();
  const range =
    atMs >= fromMs && atMs <= toMs ? {} : { from: iso(atMs - AROUND_MS), to: iso(atMs + AROUND_MS) };
  return (
    <a href={urlOf('explore', { q: serviceQueries(span.service), ...range })}>
      <Icon name="chart" /> Metrics of <bdi>{shortened(span.service, 60)}</bdi>
    </a>
  );
}

function LinesLink({ span: { id, service, startUnixNs, durationNs } }: { span: Span }) {
  const trace = traceIdOf(urlState().params.get('trace') ?? '') ?? '';
  const fromMs = unixMs(startUnixNs);
  return (
    <a href={logsUrlOfTrace({ trace, span: id, service }, { fromMs, toMs: fromMs + durationNs / 1e6 })}>
      <Icon name="lines" /> Lines of this span
    </a>
  );
}

function Failure({ span }: { span: Span }) {
  const { type, message } = exceptionOf(span);
  const status = span.otlp.status?.message ?? '';
  // SDKs often derive the status message from the exception. Such a message is not shown twice.
  const isRepeated = status === type || status === message || status === `${type}: ${message}`;
  const messages = [message, isRepeated ? '' : status].filter(Boolean);
  return (
    <div class="note bad failure">
      <StatusIcon state="bad" />
      <div>
        {type && (
          <b>
            <Name text={type} />
          </b>
        )}
        {messages.map((text) => (
          <p key={text}>
            <bdi>{shortened(text, MAX_SUMMARY_LENGTH)}</bdi>
          </p>
        ))}
        {!type && messages.length === 0 && 'The span failed without a message.'}
      </div>
    </div>
  );
}

export function SpanDetails({ node, path }: { node: SpanNode; path: CriticalPath }) {
  const { span, ownNs } = node;
  const { otlp, scope, resource, durationNs } = span;
  const statusMessage = otlp.status?.message ?? '';
  const criticalNs = lengthOf(path.get(node) ?? []);
  return (
    <section class="sheet details" aria-label="Span details">
      <h2>
        <Name text={span.name} />
      </h2>
      <p class="span-links">
        <MetricsLink span={span} />
        <LinesLink span={span} />
      </p>
      {node.isFailed && <Failure span={span} />}
      <Pairs
        pairs={[
          ['Duration', nanosText(durationNs)],
          ['Own time', nanosText(ownNs)],
          ['In children', node.children.length > 0 && nanosText(Math.max(0, durationNs - ownNs))],
          ['On the critical path', criticalNs > 0 && `${nanosText(criticalNs)} of its own time`],
          ['Start', `${nanosText(node.start)} into the trace`],
          ['Clock skew', !!node.skewNs && `${skewText(node.skewNs)} its parent`],
          ['Kind', span.kind],
          ['Status', span.status],
          ['Status message', statusMessage.length > MAX_SUMMARY_LENGTH && statusMessage],
          ['Span id', `${span.id}${node.isShared ? ' (shared with its client)' : ''}`],
          ['Parent id', span.parentId && `${span.parentId}${node.detached ? ` (${node.detached})` : ''}`],
          ['Trace state', otlp.traceState || undefined],
          ['Scope', !!scope.name && `${scope.name} ${scope.version ?? ''}`],
        ]}
      />
      {hasAttributes(otlp) && <h3>Attributes</h3>}
      <Attributes of={otlp} />
      <Events span={span} />
      <Links span={span} />
      {hasAttributes(resource) && <h3>Resource</h3>}
      <Attributes of={resource} />
      {hasAttributes(scope) && <h3>Scope</h3>}
      <Attributes of={scope} />
    </section>
  );
}

export function FoldDetails({ nodes, onJump }: { nodes: SpanNode[]; onJump: (node: SpanNode) => void }) {
  const sorted = [...nodes].sort((a, b) => a.span.durationNs - b.span.durationNs);
  const longest = sorted.at(-1);
  if (!longest) return null;
  const durationAt = (at: number) => nanosText(sorted[at]?.span.durationNs ?? 0);
  return (
    <section class="sheet details" aria-label="Span details">
      <h2>
        {count(nodes.length)} × <Name text={longest.span.name} />
      </h2>
      <MetricsLink span={longest.span} />
      <Pairs
        pairs={[
          ['Sum of durations', nanosText(lengthOf(nodes))],
          ['Shortest', durationAt(0)],
          ['Median', durationAt(nodes.length >> 1)],
          ['Longest', durationAt(nodes.length - 1)],
        ]}
      />
      <button type="button" class="link" onClick={() => onJump(longest)}>
        Show the longest
      </button>
    </section>
  );
}
