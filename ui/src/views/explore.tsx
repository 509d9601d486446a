// The Explore view: runs any PromQL query, or a TraceQL metrics query.

import { useRef } from 'preact/hooks';
import { nodeNow } from '../clock';
import { Icon, IconButton } from '../components';
import { Expression } from '../expression';
import { addToHistory } from '../query_history';
import '../styles/explore.css';
import { type TimeRange, useTimeRange } from '../time';
import { now, setParams, useUrlState } from '../url_state';
import { CHOICES, paramOf } from './explore/choices';
import { Result } from './explore/result';
import { Suggestions } from './explore/suggestions';

/** The choices that don't depend on a query's series, and so outlast an edit. */
const KEPT = ['shape', 'expected', 'odd', 'at', 'style', 'unit', 'step'];

/** The name of a query in a chart of several. */
const tagOf = (index: number) => `#${index + 1}`;

interface QueryEditorProps {
  index: number;
  of: number;
  executed: string;
  /** The result is shown below the last query, together with those of the others. */
  isTogether: boolean;
  time: TimeRange;
  onExecute: (text: string) => void;
  onRemove: () => void;
}

function QueryEditor({ index, of, executed, isTogether, time, onExecute, onRemove }: QueryEditorProps) {
  const text = useRef(executed);
  const run = () => {
    const query = text.current.trim();
    if (query) addToHistory(query);
    now.set(nodeNow());
    onExecute(query);
  };
  const label = of > 1 ? `Query ${index + 1}` : 'Query';
  return (
    <section class="query" aria-label={label}>
      <div class="query-bar">
        {isTogether && <b class="tag">{tagOf(index)}</b>}
        <Expression
          value={executed}
          label={label}
          onChange={(typed) => (text.current = typed)}
          onRun={run}
          focused={!executed && index === 0}
        />
        <button type="button" class="main" onClick={run}>
          Execute
        </button>
        {of > 1 && <IconButton icon="close" label={`Remove query ${index + 1}`} onClick={onRemove} />}
      </div>
      {executed && !isTogether && (
        <Result key={executed} queries={[{ text: executed }]} index={index} time={time} />
      )}
    </section>
  );
}

export default function Explore() {
  const { params } = useUrlState();
  const time = useTimeRange();
  const executed = params.getAll('q');
  const shown = executed.length > 0 ? executed : [''];
  const isTogether = params.has('together') && shown.length > 1;
  const queries = executed.flatMap((text, index) => (text ? [{ text, tag: tagOf(index) }] : []));
  // Reset the series selection, because a shared chart adds a label to each series, which changes their ids.
  const toggleTogether = () => setParams({ together: isTogether ? undefined : '1', only: [], without: [] });
  const set = (index: number, text: string | undefined) => {
    const next = shown.flatMap((old, at) => (at !== index ? [old] : text === undefined ? [] : [text]));
    const changes: Record<string, string[]> = { q: next.some(Boolean) ? next : [] };
    for (const choice of CHOICES) {
      // When a query is removed, the options of later queries move up with them. When it is edited, its series
      // selection is reset.
      if (isTogether) {
        // The chart of all queries has the options of the first.
        if (text !== shown[index] && !KEPT.includes(choice)) changes[choice] = [];
      } else if (text === undefined) {
        for (let at = index; at < shown.length; at++)
          changes[paramOf(choice, at)] = params.getAll(paramOf(choice, at + 1));
      } else if (text !== shown[index] && !KEPT.includes(choice)) changes[paramOf(choice, index)] = [];
    }
    setParams(changes);
  };
  return (
    <>
      <h1 class="unseen">Explore</h1>
      {shown.map((text, index) => (
        <QueryEditor
          key={index}
          {...{ index, time, isTogether }}
          of={shown.length}
          executed={text}
          onExecute={(next) => set(index, next)}
          onRemove={() => set(index, undefined)}
        />
      ))}
      {executed.some(Boolean) ? (
        <div class="controls">
          <button type="button" onClick={() => setParams({ q: [...executed, ''] })}>
            <Icon name="plus" /> Add query
          </button>
          {shown.length > 1 && (
            <label class="toggle">
              <input type="checkbox" checked={isTogether} onChange={toggleTogether} />
              All in one chart
            </label>
          )}
        </div>
      ) : (
        <Suggestions />
      )}
      {isTogether && queries.length > 0 && (
        <Result key={JSON.stringify(queries)} queries={queries} index={0} time={time} />
      )}
    </>
  );
}
