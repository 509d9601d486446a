// The form for the annotations of a dashboard.

import { isPosted, OWN_SOURCE, targetOf } from '../../dashboard/annotations';
import { withValue } from '../../dashboard/edit';
import type { Json } from '../../dashboard/frame';
import { object, objects, text } from '../../dashboard/read';
import { referenceTo, type Sources, sourcesOf, typeOf } from '../../dashboard/sources';
import { COLOURS } from './field_settings';
import { SelectField } from './fields';
import { Fields, type FormProps, Items, type Setting } from './form';

const KINDS = {
  tags: 'Posted markers, by tags',
  alerts: 'Firing alerts',
  prometheus: 'A query in PromQL',
  loki: 'A query in LogQL',
};
const FIRING = 'ALERTS{alertstate="firing"}';

const COMMON: Setting[] = [
  { label: 'Name', path: 'name', required: true },
  { label: 'Colour', path: 'iconColor', choices: COLOURS },
  { label: 'On at first', path: 'enable', kind: 'switch' },
];
const OF_TAGS: Setting[] = [
  { label: 'Tags', path: 'target.tags', kind: 'words', placeholder: 'deploy, $service' },
  { label: 'One tag is enough', path: 'target.matchAny', kind: 'switch' },
];
const OF_QUERY: Setting[] = [
  {
    label: 'Query',
    path: 'target.expr',
    isWide: true,
    placeholder: 'changes(process_start_time_seconds[2m])',
  },
  { label: 'Title', path: 'titleFormat', placeholder: '{{job}} restarted' },
  { label: 'Text', path: 'textFormat' },
  { label: 'Labels as tags', path: 'tagKeys', placeholder: 'job,instance' },
];

function kindOf(layer: Json, sources: Sources): string {
  if (isPosted(layer)) return 'tags';
  if (typeOf(layer['datasource'], sources) === 'loki') return 'loki';
  return text(targetOf(layer)['expr']).startsWith('ALERTS{') ? 'alerts' : 'prometheus';
}

/** The keys that Grafana has for a kind of annotations. */
function ofKind(kind: string, sources: Sources): Json {
  if (kind === 'tags')
    return {
      datasource: OWN_SOURCE,
      target: { type: 'tags', tags: ['deploy'], limit: 100, matchAny: false },
    };
  const datasource = referenceTo(kind === 'loki' ? 'loki' : 'prometheus', sources);
  if (kind !== 'alerts') return { datasource, target: { refId: 'Anno', expr: '' } };
  return {
    datasource,
    target: { refId: 'Anno', expr: FIRING },
    titleFormat: '{{alertname}}',
    tagKeys: 'severity,instance',
  };
}

/** Returns a name that no layer has yet. The switches of two layers with the same name would act together. */
function freeName(layers: Json[]): string {
  const taken = new Set(layers.map(({ name }) => name));
  let name = 'Deploys';
  for (let number = 2; taken.has(name); number++) name = `Annotations ${number}`;
  return name;
}

export function AnnotationsForm({ json: dashboard, onChange }: FormProps) {
  const sources = sourcesOf(dashboard);
  const all = objects(object(dashboard['annotations'])['list']);
  const set = (layers: Json[]) =>
    onChange(
      withValue(dashboard, ['annotations', 'list'], [...all.filter(({ builtIn }) => builtIn), ...layers]),
    );
  const create = () => ({
    name: freeName(all),
    enable: true,
    iconColor: 'purple',
    ...ofKind('tags', sources),
  });
  return (
    <Items<Json>
      name="annotation"
      items={all.filter(({ builtIn }) => !builtIn)}
      onChange={set}
      create={create}
    >
      {(layer, change) => {
        const kind = kindOf(layer, sources);
        const { name, enable, iconColor, hide, filter } = layer;
        // Older files have these keys on the layer itself, and not in `target`.
        const { expr: _, ...rest } = layer;
        const { expr, tags, type } = targetOf(layer);
        const form = {
          json: {
            ...rest,
            target: { ...object(layer['target']), ...(kind === 'tags' ? { tags, type } : { expr }) },
          },
          onChange: change,
        };
        return (
          <>
            <div class="dash-fields">
              <SelectField
                label="Source"
                options={Object.entries(KINDS)}
                value={kind}
                onInput={(chosen) =>
                  change({ name, enable, iconColor, hide, filter, ...ofKind(chosen, sources) })
                }
              />
            </div>
            <Fields settings={COMMON} {...form} />
            <Fields settings={kind === 'tags' ? OF_TAGS : OF_QUERY} {...form} />
          </>
        );
      }}
    </Items>
  );
}
