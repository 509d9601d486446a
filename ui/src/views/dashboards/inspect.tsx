// The dialog that shows the queries of a panel as they were sent, and its data as a table or a file.

import { useMemo, useState } from 'preact/hooks';
import { ButtonGroup, Notes } from '../../components';
import { csvOf, tablesOf } from '../../dashboard/csv';
import type { Json } from '../../dashboard/frame';
import { displayed, type Scope } from '../../dashboard/interpolate';
import { PanelContent } from '../../dashboard/panels';
import type { Query } from '../../dashboard/queries';
import { messageOf, objects } from '../../dashboard/read';
import { transform } from '../../dashboard/transform';
import { saveFile } from '../../save_file';
import { durationText, timeText } from '../../time';
import { useWidth } from '../../width';
import type { Zone } from '../../zone';
import type { Context } from './context';
import type { Loaded } from './panel_data';
import { FormDialog } from './parts';

const STAGES = ['As shown', 'Before transformations'];
const TABLE: Json = { type: 'table' };

function timesOf(query: Query, zone: Zone): string {
  if ('search' in query) return `at most ${query.search.limit} lines`;
  if (typeof query.at === 'number') return `at ${timeText(query.at, zone)}`;
  const { startMs, stepMs, count } = query.at;
  return `${count} steps of ${durationText(stepMs)} from ${timeText(startMs, zone)}`;
}

interface InspectProps {
  title: string;
  panel: Json;
  data: Loaded;
  queries: Query[];
  scope: Scope;
  context: Context;
  onClose: () => void;
}

export function InspectDialog({ title, panel, data, queries, scope, context, onClose }: InspectProps) {
  const [stage, setStage] = useState(STAGES[0]);
  const [box, width] = useWidth<HTMLDivElement>();
  const { zone } = context.time;
  const steps = objects(panel['transformations']);
  const interpolate = useMemo(() => (text: string) => displayed(text, scope, 'glob'), [scope]);
  const { tables, problems } = useMemo(() => {
    try {
      return {
        tables: tablesOf(
          transform(data.frames, stage === STAGES[0] ? steps : [], interpolate, context.schemaVersion, zone),
        ),
        problems: [],
      };
    } catch (error) {
      return { tables: [], problems: [messageOf(error)] };
    }
  }, [data, stage, interpolate]);
  const download = () =>
    saveFile(
      `${title.replace(/[^\p{L}\d]+/gu, '-').slice(0, 80) || 'panel'}.csv`,
      'text/csv;charset=utf-8',
      csvOf(tables),
    );
  return (
    <FormDialog
      title={`Inspect ${title || 'the panel'}`}
      action="Download CSV"
      dismiss="Close"
      isWide
      onSubmit={download}
      onClose={onClose}
    >
      <dl class="dash-queries">
        {queries.map((query, at) => (
          <div key={at}>
            <dt class="faint">
              Query {query.refId}, {timesOf(query, zone)}
            </dt>
            <dd>
              <code>{query.expr}</code>
            </dd>
          </div>
        ))}
      </dl>
      {steps.length > 0 && <ButtonGroup options={STAGES} chosen={stage} onChoice={setStage} />}
      <Notes notes={[...problems, ...data.errors, ...data.warnings, ...data.cuts]} />
      <div ref={box}>
        <PanelContent
          panel={TABLE}
          frames={tables}
          span={data.span}
          marks={[]}
          height={340}
          {...{ zone, width, interpolate }}
        />
      </div>
    </FormDialog>
  );
}
