// One trace: its summary, its waterfall, and the details of the selected span.

import { useLayoutEffect, useMemo, useState } from 'preact/hooks';
import { styleColourOf } from '../../colours';
import { Empty, ErrorMessage, Icon, Notes, Placeholder, StatusIcon } from '../../components';
import { isReadLocally } from '../../local_reads';
import { logsUrlOfTrace } from '../../logs/links';
import { useRequest } from '../../query';
import { saveFile } from '../../save_file';
import { shortened } from '../../series';
import { clockText, dayText, useTimeRange } from '../../time';
import { criticalPathOf } from '../../traces/critical_path';
import { matchesOf } from '../../traces/find';
import { traceIdOf } from '../../traces/ids';
import { unixMs } from '../../traces/otlp';
import { getTrace } from '../../traces/requests';
import { type Row, revealing, rowsOf, type Toggled } from '../../traces/rows';
import type { SpanNode, Tree } from '../../traces/tree';
import { count, plural } from '../../units';
import { useDebouncedParam } from '../../url_state';
import { Find } from './find';
import { Name, nanosText, skewText, withSearch } from './parts';
import { FoldDetails, SpanDetails } from './span_details';
import { Waterfall } from './waterfall';
import { useZoom, ZoomButtons } from './zoom';

/** The series colours, without the one that resembles the colour of errors. */
const COLOURS = [0, 2, 1, 7, 5, 4, 3, 8, 9];
const MAX_NAMED_SERVICES = 12;
const MAX_NAMED_SKEWS = 3;

/** The colour of each service, in the order of their first spans. */
function coloursOf({ byKey }: Tree): Map<string, string> {
  const services = new Set([...byKey.values()].map(({ span }) => span.service));
  return new Map([...services].map((name, at) => [name, styleColourOf(COLOURS[at] ?? at + 1)]));
}

function defectsOf({ roots, byKey }: Tree): string[] {
  const orphans = roots.filter(({ detached }) => detached === 'missing parent').length;
  const cycles = roots.filter(({ detached }) => detached === 'cycle').length;
  const ids = [...byKey.values()].flatMap(({ span, isShared }) => (isShared ? [] : [span.id]));
  const repeats = ids.length - new Set(ids).size;
  return [
    orphans > 0 &&
      `The parent of ${plural(orphans, 'span')} is missing. It may still be running, or its service may not send spans.`,
    cycles > 0 &&
      `The parents of some spans form ${plural(cycles, 'cycle')}. A cycle is shown from its earliest span.`,
    repeats > 0 &&
      `${plural(repeats, 'span has', 'spans have')} the id of an earlier span. Children are shown below the earliest.`,
  ].filter((note) => note !== false);
}

/** Names the pairs of services with the largest skew. */
function skewNotes({ byKey }: Tree): string[] {
  const skewed = [...byKey.values()].filter(({ skewNs }) => skewNs);
  skewed.sort((a, b) => Math.abs(b.skewNs ?? 0) - Math.abs(a.skewNs ?? 0));
  const notes = new Map<string, string>();
  for (const { span, parent, skewNs = 0 } of skewed) {
    const [own, other] = [span, parent?.span].map((one) => shortened(one?.service ?? '', 60));
    const pair = JSON.stringify([own, other].sort());
    if (notes.size === MAX_NAMED_SKEWS || notes.has(pair)) continue;
    notes.set(pair, `The clock of ${own} seems to be ${skewText(skewNs)} that of its caller ${other}.`);
  }
  const effect =
    'Times are shown as they were sent, so the trace’s duration, own times and critical path may be wrong. Synchronize the clocks of these hosts.';
  return skewed.length > 0 ? [...notes.values(), effect] : [];
}

function Legend({ colours }: { colours: Map<string, string> }) {
  return (
    <ul class="legend">
      {[...colours].slice(0, MAX_NAMED_SERVICES).map(([name, background]) => (
        <li key={name}>
          <i class="swatch" style={{ background }} />
          <Name text={name} />
        </li>
      ))}
      {colours.size > MAX_NAMED_SERVICES && <li>and {count(colours.size - MAX_NAMED_SERVICES)} more</li>}
      <li class="faint marks">
        <i class="mark own" /> own time <i class="mark whole" /> in children <i class="mark critical" />{' '}
        critical path
      </li>
    </ul>
  );
}

/** Tracks which rows are open, and which row is selected. The selection is stored in the URL. */
function useRows(tree: Tree) {
  const [selected, select] = useDebouncedParam('span');
  const [toggled, setToggled] = useState<Toggled>(new Set());
  const rows = useMemo(() => rowsOf(tree.roots, toggled), [tree, toggled]);
  const index = useMemo(() => rows.findIndex(({ key }) => key === selected), [rows, selected]);
  useLayoutEffect(() => {
    const hidden = index < 0 && tree.byKey.get(selected.replace('fold-', ''));
    if (hidden) setToggled(revealing(tree.roots, hidden, toggled));
  }, [tree, selected]);
  const toggle = ({ key }: Row) => {
    const next = new Set(toggled);
    if (!next.delete(key)) next.add(key);
    setToggled(next);
    // Select the toggled row, because closing it could otherwise hide the selected row.
    select(key);
  };
  return { rows, index, selected: tree.byKey.get(selected), select, toggle };
}

function Spans({ tree }: { tree: Tree }) {
  const path = useMemo(() => criticalPathOf(tree), [tree]);
  const colours = useMemo(() => coloursOf(tree), [tree]);
  const { rows, index, selected, select, toggle } = useRows(tree);
  const row = rows[Math.max(0, index)];
  const { errors } = tree;
  const zoom = useZoom(tree.durationNs, row);
  const [text, setText] = useDebouncedParam('find');
  const matches = useMemo(() => matchesOf(tree.roots, text), [tree, text]);
  const errorAt = selected ? errors.indexOf(selected) : -1;
  const nextError = errors[errorAt + 1] ?? errors[0];
  // A jump scrolls to its span even if that is selected already.
  const [jumps, setJumps] = useState(0);
  const jump = ({ key, start, end }: SpanNode) => {
    select(key);
    if (end < zoom.view.start || start > zoom.view.end) zoom.showAll();
    setJumps(jumps + 1);
  };
  return (
    <div class="trace">
      <section class="sheet" aria-label="Waterfall">
        <div class="controls">
          <Find {...{ text, matches, selected }} onInput={setText} onJump={jump} />
          <ZoomButtons zoom={zoom} />
        </div>
        <div class="controls">
          <Legend colours={colours} />
          {nextError && (
            <button type="button" onClick={() => jump(nextError)}>
              <StatusIcon state="bad" /> {nextError === errors[0] ? 'First error' : 'Next error'}
            </button>
          )}
        </div>
        <Waterfall
          {...{ rows, index, jumps, path, colours, zoom, matches }}
          onSelect={select}
          onToggle={toggle}
        />
      </section>
      {row?.folded ? (
        <FoldDetails nodes={row.folded} onJump={jump} />
      ) : (
        row && <SpanDetails key={row.key} node={row.node} path={path} />
      )}
    </div>
  );
}

function Facts({ tree }: { tree: Tree }) {
  const { zone } = useTimeRange();
  const startMs = unixMs(tree.startUnixNs);
  const facts = [
    nanosText(tree.durationNs),
    plural(tree.byKey.size, 'span'),
    tree.errors.length > 0 && plural(tree.errors.length, 'error'),
    `${dayText(startMs, zone)} ${clockText(startMs, zone)}`,
  ];
  return <span>{facts.filter(Boolean).join(' · ')}</span>;
}

function LinesLink({ trace, tree: { startUnixNs, durationNs } }: { trace: string; tree: Tree }) {
  const fromMs = unixMs(startUnixNs);
  return (
    <a href={logsUrlOfTrace({ trace }, { fromMs, toMs: fromMs + durationNs / 1e6 })}>
      <Icon name="lines" /> Lines of this trace
    </a>
  );
}

export function Trace({ given }: { given: string }) {
  const id = traceIdOf(given);
  const { data, error, loading } = useRequest(id, (signal) => getTrace(id ?? '', signal));
  const notes = useMemo(
    () => (data ? [...data.warnings, ...defectsOf(data.tree), ...skewNotes(data.tree)] : []),
    [data],
  );
  const root = data?.tree.roots[0]?.span;
  const isUnknown = error ? error.status === 404 && error.kind !== 'proxy' : data && !root;
  const download = () => {
    // The file can't carry the node's warning that spans are missing, but its name can.
    const name = `trace-${id}${data?.warnings.length || isReadLocally('traces') ? '-partial' : ''}.json`;
    saveFile(name, 'application/json', [JSON.stringify({ resourceSpans: data?.resourceSpans })]);
  };
  useLayoutEffect(() => {
    scrollTo(0, 0);
  }, []);
  return (
    <>
      <div class={`trace-title ${loading ? 'loading' : ''}`}>
        <a href={withSearch()}>← Search</a>
        <h1>
          {root ? (
            <>
              <Name text={root.service} />: <Name text={root.name} />
            </>
          ) : (
            'Trace'
          )}
        </h1>
        <p class="faint">
          {root && <Facts tree={data.tree} />} {id && <code>{id}</code>}{' '}
          {root && (
            <button type="button" class="link" onClick={download}>
              Download JSON
            </button>
          )}
          {root && id && <LinesLink trace={id} tree={data.tree} />}
        </p>
      </div>
      {!id && <Empty>This is not a trace id. An id has up to 32 hexadecimal digits.</Empty>}
      {isUnknown ? (
        <Empty>
          {isReadLocally('traces')
            ? 'This node’s copy has no trace with this id. Look again when a majority of the nodes is back.'
            : 'No trace has this id. Its spans may not have arrived yet, may not have been sampled, or may have expired.'}
        </Empty>
      ) : (
        error && <ErrorMessage error={error} />
      )}
      {loading && !data && <Placeholder height={320} />}
      <Notes notes={notes} />
      {root && <Spans tree={data.tree} />}
    </>
  );
}
