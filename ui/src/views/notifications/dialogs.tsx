// The forms for a receiver, a route, a person and a schedule.

import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { nodeNow } from '../../clock';
import type { Json } from '../../dashboard/frame';
import { list, object, objects, text } from '../../dashboard/read';
import { dayText } from '../../time';
import { SelectField, TextField } from '../dashboards/fields';
import { choicesOf, Fields, type FormProps, Items, type Setting } from '../dashboards/form';
import { FormDialog } from '../dashboards/parts';
import { isOn } from '../editors/yaml';
import {
  type Integration,
  integrationsOf,
  matchersOf,
  namesIn,
  withIntegrations,
  withList,
  withPerson,
  withReceiver,
  withRoute,
} from './edit';
import { INTEGRATIONS, settingsOf, titleOf } from './integrations';

export interface DialogProps {
  config: Json;
  /** Makes a configuration the draft. Throws if it has new errors. */
  onApply: (config: Json) => Promise<void>;
  /** Called after each change, with the configuration that would result from applying the dialog. */
  onInput: (config: Json) => void;
  onClose: () => void;
}

interface ItemDialogProps<T> extends Omit<DialogProps, 'config'> {
  what: string;
  isNew: boolean;
  first: T;
  /** The configuration with the edited item. */
  configOf: (item: T) => Json;
  children: (item: T, onChange: (item: T) => void) => ComponentChildren;
}

function ItemDialog<T>(props: ItemDialogProps<T>) {
  const { what, isNew, first, configOf, onApply, onInput, onClose, children } = props;
  const [changed, setChanged] = useState<T>();
  const item = changed ?? first;
  const change = (next: T) => {
    setChanged(next);
    onInput(configOf(next));
  };
  const submit = async () => {
    await onApply(configOf(item));
    onClose();
  };
  return (
    <FormDialog
      title={`${isNew ? 'Add a' : 'Edit the'} ${what}`}
      action={isNew ? 'Add' : 'Apply'}
      hasChanges={changed !== undefined}
      onSubmit={submit}
      onClose={onClose}
    >
      <div class="dash-form">{children(item, change)}</div>
    </FormDialog>
  );
}

/**
 * The fields of a form for YAML values. YAML scalars are read as texts, so the values of switches are
 * converted to booleans.
 */
function YamlFields({ json, onChange, settings }: FormProps & { settings: Setting[] }) {
  const flags = settings
    .filter(({ kind, path }) => kind === 'switch' && typeof json[path] === 'string')
    .map(({ path }) => [path, isOn(json[path])]);
  return <Fields json={{ ...json, ...Object.fromEntries(flags) }} {...{ onChange, settings }} />;
}

const NAME: Setting = { label: 'Name', path: 'name', required: true };

const choice = (label: string, path: string, names: string[], none = 'Choose…'): Setting => ({
  label,
  path,
  choices: { '': none, ...choicesOf(...names) },
});

/**
 * Returns the receivers that are not on-call schedules. Only these can be the receiver of a person or a
 * fallback.
 */
const plainReceivers = (config: Json) =>
  namesIn(objects(config['receivers']).filter((one) => !one['on_call']));

/** Names the keys that a form has no field for. */
function OtherKeys({ json, settings }: { json: Json; settings: Setting[] }) {
  const others = Object.keys(json).filter((key) => !settings.some(({ path }) => path === key));
  return others.length > 0 && <p class="faint">Also set, and kept: {others.join(', ')}.</p>;
}

interface IntegrationProps {
  item: Integration;
  global: Json;
  onChange: (item: Integration) => void;
}

function IntegrationFields({ item, global, onChange }: IntegrationProps) {
  const { kind, json } = item;
  const settings = settingsOf(kind, json, global);
  if (!settings) return <p>The integration “{kind}” has no form. It is kept, and you can edit it as YAML.</p>;
  const hasSecret = settings.some(({ path }) => text(json[path]).includes('<secret>'));
  return (
    <>
      <SelectField
        label="Type"
        value={kind}
        options={[...INTEGRATIONS.keys()].map((one) => [one, titleOf(one)])}
        onInput={(chosen) => onChange({ kind: chosen, json: {} })}
      />
      <YamlFields onChange={(changed) => onChange({ kind, json: changed })} {...{ json, settings }} />
      {hasSecret && <p class="faint">Leave {'<secret>#…'} as it is to keep the stored value.</p>}
      <OtherKeys {...{ json, settings }} />
    </>
  );
}

const newIntegration = (): Integration => ({ kind: 'webhook', json: {} });

export function ReceiverDialog({ config, at, ...dialog }: DialogProps & { at: number }) {
  const old = objects(config['receivers'])[at];
  return (
    <ItemDialog
      what="receiver"
      isNew={!old}
      first={{ json: old ?? {}, integrations: old ? integrationsOf(old) : [newIntegration()] }}
      configOf={({ json, integrations }) => withReceiver(config, at, withIntegrations(json, integrations))}
      {...dialog}
    >
      {(item, onChange) => (
        <>
          <Fields json={item.json} onChange={(json) => onChange({ ...item, json })} settings={[NAME]} />
          <Items
            name="integration"
            items={item.integrations}
            onChange={(integrations) => onChange({ ...item, integrations })}
            create={newIntegration}
          >
            {(one, onOne) => (
              <IntegrationFields item={one} global={object(config['global'])} onChange={onOne} />
            )}
          </Items>
          {!old && (
            <p class="faint">
              {config['route']
                ? 'It gets alerts once a route names it.'
                : 'As the first receiver, it gets all alerts of this tenant.'}
            </p>
          )}
        </>
      )}
    </ItemDialog>
  );
}

function RouteFields({ json, onChange, names, isRoot }: FormProps & { names: string[]; isRoot: boolean }) {
  const timing = (label: string, path: string, usual: string): Setting => ({
    label,
    path,
    placeholder: isRoot ? usual : 'inherited',
  });
  const matchers = list(json['matchers']).map((one) => text(one));
  const older = matchersOf(json).slice(matchers.length);
  const routing: Setting[] = [
    choice('Receiver', 'receiver', names, isRoot ? undefined : 'inherited'),
    { ...timing('Group by', 'group_by', 'alertname, cluster'), kind: 'words' },
  ];
  const timings: Setting[] = [
    timing('Group wait', 'group_wait', '30s'),
    timing('Group interval', 'group_interval', '5m'),
    timing('Repeat interval', 'repeat_interval', '4h'),
    timing('Acknowledgement timeout', 'acknowledgement_timeout', 'none'),
  ];
  const goesOn: Setting = { label: 'Continue with the following routes', path: 'continue', kind: 'switch' };
  const step: Setting[] = [
    { label: 'If unacknowledged for', path: 'after', required: true },
    choice('Also notify', 'receiver', names),
  ];
  return (
    <>
      {!isRoot && (
        <Items
          name="matcher"
          items={matchers}
          onChange={(changed) => onChange(withList(json, 'matchers', changed))}
          create={() => ''}
        >
          {(value, onInput) => (
            <TextField label="Matcher" required placeholder='severity="critical"' {...{ value, onInput }} />
          )}
        </Items>
      )}
      {older.length > 0 && <p class="faint">Also set, and kept: {older.join(', ')}.</p>}
      <Fields {...{ json, onChange }} settings={routing} />
      <YamlFields {...{ json, onChange }} settings={isRoot ? timings : [...timings, goesOn]} />
      <Items
        name="escalation"
        items={objects(json['escalations'])}
        onChange={(changed) => onChange(withList(json, 'escalations', changed))}
        create={(): Json => ({ after: '15m' })}
      >
        {(one, onOne) => <Fields json={one} onChange={onOne} settings={step} />}
      </Items>
    </>
  );
}

/** The dialog that edits a route. If `route` is absent, the dialog adds a route at `path`. */
export function RouteDialog({
  config,
  path,
  route,
  ...dialog
}: DialogProps & { path: number[]; route?: Json }) {
  return (
    <ItemDialog
      what={path.length > 0 ? 'route' : 'root route'}
      isNew={!route}
      first={route ?? { matchers: [''] }}
      configOf={(json) => withRoute(config, path, () => json)}
      {...dialog}
    >
      {(json, onChange) => (
        <RouteFields
          names={namesIn(config['receivers'])}
          isRoot={path.length === 0}
          {...{ json, onChange }}
        />
      )}
    </ItemDialog>
  );
}

export function PersonDialog({ config, at, ...dialog }: DialogProps & { at: number }) {
  const old = objects(config['people'])[at];
  const settings = [NAME, choice('Receiver', 'receiver', plainReceivers(config))];
  return (
    <ItemDialog
      what="person"
      isNew={!old}
      first={old ?? {}}
      configOf={(json) => withPerson(config, at, json)}
      {...dialog}
    >
      {(json, onChange) => <Fields {...{ json, onChange, settings }} />}
    </ItemDialog>
  );
}

export function ScheduleDialog({ config, at, ...dialog }: DialogProps & { at: number }) {
  const old = objects(config['receivers'])[at];
  const location = Intl.DateTimeFormat().resolvedOptions().timeZone;
  const people = namesIn(config['people']);
  const newLayer = (name: string): Json => ({
    name,
    people,
    start: `${dayText(nodeNow(), location)} 09:00`,
    shift: '1w',
  });
  const settings: Setting[] = [
    NAME,
    { label: 'Time zone', path: 'on_call.location', suggestions: Intl.supportedValuesOf('timeZone') },
    choice('If nobody is on call', 'on_call.fallback', plainReceivers(config)),
  ];
  const layer: Setting[] = [
    { label: 'Layer', path: 'name' },
    { label: 'People, in turn', path: 'people', kind: 'words', isWide: true },
    { label: 'First hand-over', path: 'start', required: true },
    { label: 'Shift', path: 'shift', suggestions: ['12h', '1d', '1w'] },
    { label: 'End', path: 'end', placeholder: 'never' },
  ];
  return (
    <ItemDialog
      what="schedule"
      isNew={!old}
      first={old ?? { name: '', on_call: { location, layers: [newLayer('weekly')] } }}
      configOf={(json) => withReceiver(config, at, json)}
      {...dialog}
    >
      {(json, onChange) => (
        <>
          <Fields {...{ json, onChange, settings }} />
          <Items
            name="layer"
            items={objects(object(json['on_call'])['layers'])}
            onChange={(layers) => onChange({ ...json, on_call: { ...object(json['on_call']), layers } })}
            create={() => newLayer('')}
          >
            {(one, onOne) => (
              <>
                <Fields json={one} onChange={onOne} settings={layer} />
                <OtherKeys json={one} settings={layer} />
              </>
            )}
          </Items>
          <p class="faint">
            A later layer beats an earlier one. Routes and escalations name a schedule like a receiver.
          </p>
        </>
      )}
    </ItemDialog>
  );
}
